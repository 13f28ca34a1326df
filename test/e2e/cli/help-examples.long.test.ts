import { join } from 'node:path';
import { afterAll, test } from 'vitest';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { runHelpExample } from '../../support/cli/help-example.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { runHelpExamples } from './help-examples.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('the example in every --help runs successfully in a shell', { timeout: 300_000 }, () => runHelpExamples(runHelpExample));

test('the example in tune --help runs successfully', { timeout: 120_000 }, async () => {
  const directory = await newDirectory();
  installCommandWrapper(join(directory, 'bin'), await freePort());
  await runHelpExample('tune', directory);
});
