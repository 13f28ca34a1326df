import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { NumberedTopics } from '../../support/numbered-topics.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('after a clean stop of all three nodes, the two that stopped first serve every topic', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const topics = await NumberedTopics.create(cluster, {
    migrated: { 'min.insync.replicas': '1' },
    buffered: { durability: 'buffered' },
  });
  await topics.write(3);
  for (const nodeId of cluster.nodeIds) expect(await cluster.node(nodeId).kill('SIGTERM')).toBe(0);
  await Promise.all([1, 2].map((nodeId) => cluster.start(nodeId)));
  await topics.expectComplete();
});
