import { cpSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { NumberedTopics } from '../../support/numbered-topics.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a disk that returns to the clean stop before its last run loses no acknowledged record', { timeout: 180_000 }, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--journal', '8MiB', '--shards', '1'] });
  const startNodes = (...nodes: readonly number[]) => Promise.all(nodes.map((nodeId) => cluster.start(nodeId)));
  const topics = await NumberedTopics.create(cluster, { usual: {} });
  await topics.write(3);
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGTERM')));
  const snapshot = await newDirectory();
  cpSync(cluster.dataOf(1), snapshot, { recursive: true });

  await startNodes(1, 2);
  await topics.write(3);
  await Promise.all([1, 2].map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  cluster.wipe(1);
  cpSync(snapshot, cluster.dataOf(1), { recursive: true });

  // These two agree with each other, and neither knows of the last run.
  const majority = startNodes(1, 3);
  await Promise.race([majority, sleep(4000)]);
  await Promise.all([majority, startNodes(2)]);
  await topics.expectComplete();
});
