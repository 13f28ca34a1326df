import { symlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, test } from 'vitest';
import { flipBit, journalWrites } from '../../support/bit-rot.mjs';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';
import { NumberedTopics } from '../../support/numbered-topics.js';

// All three nodes crash, and the disk of node 2 loses records that it had synced.

removeDirectoriesAfterwards();

const configs = { usual: {}, migrated: { 'min.insync.replicas': '1' } };
let disk: FaultyDisk;
let cluster: ProcessCluster;

beforeEach(async () => {
  disk = new FaultyDisk(256);
  cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB'] });
  symlinkSync(disk.path, cluster.dataOf(2));
  await startNodes(1, 2, 3);
});

afterEach(async () => {
  killAll();
  await disk.remove();
});

const startNodes = (...nodes: readonly number[]) => Promise.all(nodes.map((nodeId) => cluster.start(nodeId)));

async function crashAll(): Promise<void> {
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await disk.cutPower();
}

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

test('a disk that forgets its last seconds loses no acknowledged record, even if a third node stays down', async () => {
  const topics = await NumberedTopics.create(cluster, configs);
  await topics.write(17);
  await disk.snapshot();
  await topics.write(67);
  await crashAll();
  await disk.rollBack();
  await startNodes(1, 2);
  await topics.expectComplete();
});

test('a topic whose creation only the faulty disk and one other had stored survives', async () => {
  await disk.snapshot();
  await cluster.node(3).kill('SIGKILL');
  const topics = await NumberedTopics.create(cluster, configs);
  await topics.write(17);
  await crashAll();
  await disk.rollBack();
  const majority = startNodes(2, 3);
  // These two could elect a controller that has never heard of the topics.
  await Promise.race([majority, sleep(4000)]);
  await Promise.all([majority, startNodes(1)]);
  await topics.expectComplete();
});
