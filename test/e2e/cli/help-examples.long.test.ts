import { join } from 'node:path';
import { test } from 'vitest';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { runHelpExample } from '../../support/cli/help-example.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

test('the example in tune --help runs successfully', { timeout: 120_000 }, async () => {
  const directory = await newDirectory();
  installCommandWrapper(join(directory, 'bin'), await freePort());
  await runHelpExample('tune', directory);
});
