import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { blocksOf, runInShell } from '../../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { sharedNode } from '../../support/shared-nodes.js';

// The README's page is in example-page.test.ts.

removeDirectoriesAfterwards();

test("the README's service answers its request, and the program exits", async () => {
  const directory = await newDirectory();
  const node = await sharedNode();
  const [program = ''] = blocksOf('A service', 'README.md', 'js');
  writeFileSync(join(directory, 'quotes.mjs'), program.replaceAll('127.0.0.1:9080', node.gateway));
  expect(await runInShell(directory, ['node quotes.mjs'])).toEqual({ code: 0, stdout: '{ cents: 750 }\n', stderr: '' });
});
