import { setTimeout as sleep } from 'node:timers/promises';
import { test } from 'vitest';
import { NumberedTopics } from '../../support/numbered-topics.js';
import { cluster, configs, crashAll, disk, startNodes, useClusterWithFaultyDisk } from './power-cut.js';

useClusterWithFaultyDisk();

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
