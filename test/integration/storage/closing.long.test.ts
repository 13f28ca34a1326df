import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { runScript } from '../../support/storage-script.js';

removeDirectoriesAfterwards();

// Opens a directory about fifty times, each with its syncs, which takes minutes on a busy machine.
test('directories, stores and workers can close in any order, even with I/O in flight', { timeout: 240_000 }, async () => {
  expect(await runScript('closing.mjs', await newDirectory())).toBe('done\n');
});
