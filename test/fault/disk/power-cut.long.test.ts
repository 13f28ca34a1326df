import { test } from 'vitest';
import { flipBit, journalWrites } from '../../support/bit-rot.mjs';
import { NumberedTopics } from '../../support/numbered-topics.js';
import { cluster, configs, crashAll, disk, startNodes, useClusterWithFaultyDisk } from './power-cut.js';

useClusterWithFaultyDisk();

test('a flipped bit in the last journal write of one node loses no acknowledged record', async () => {
  const topics = await NumberedTopics.create(cluster, configs);
  await topics.write(17);
  await crashAll();
  for (const last of journalWrites(disk.path).flatMap((writes) => writes.slice(-1))) {
    flipBit(last);
    // The commit marker that follows would reveal the damage, unless the power fails before it is written.
    flipBit({ ...last, position: last.position + last.size });
  }
  await startNodes(1, 2, 3);
  await topics.expectComplete();
});
