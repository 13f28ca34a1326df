import { readdirSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { block, expectFailedStart, flip, journal, writeIntactData } from './damaged-metadata.js';

// Tests rare kinds of metadata corruption. damaged-metadata.test.ts has the common ones.

removeDirectoriesAfterwards();
afterAll(killAll);

let intactData: string;

beforeAll(async () => {
  intactData = await writeIntactData();
});

/** Corrupts both copies of an A/B file. */
function flipBothCopies(directory: string, pattern: RegExp): void {
  const names = readdirSync(directory).filter((name) => pattern.test(name));
  expect(names.length).toBeGreaterThan(0);
  for (const name of names) flip(join(directory, name), 40);
}

test.each<[string, (data: string) => void]>([
  ['corrupt in its second block', (data) => flip(join(data, journal), block + 100)],
  ['truncated after its snapshot', (data) => truncateSync(join(data, journal), block)],
  ['intact, but both checkpoints are corrupt,', (data) => flipBothCopies(join(data, 'checkpoint'), /\.[ab]$/)],
  ['intact, but both superblocks are corrupt,', (data) => flipBothCopies(data, /^superblock/)],
])('anomaly 19: a node whose metadata log is %s fails to start and deletes nothing', (_, corrupt) =>
  expectFailedStart(intactData, corrupt),
);
