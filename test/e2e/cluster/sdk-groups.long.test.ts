import { type Client, connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

/** Reads a group's first record, and commits `commitOffset` if it is given. */
async function firstOffset(client: Client, group: string, topic: string, commitOffset?: number): Promise<number | undefined> {
  const consumer = client.consumer({ group, topics: [topic], from: 'beginning', autoCommit: false });
  try {
    for await (const { offset } of consumer) {
      if (commitOffset !== undefined) await consumer.commit([{ topic, partition: 0, offset: commitOffset }]);
      return offset;
    }
    return undefined;
  } finally {
    await consumer.close();
  }
}

async function createWithRecords(client: Client, topic: string): Promise<void> {
  await client.admin.createTopic(topic, { partitions: 1 });
  const producer = client.producer();
  await Promise.all(Array.from({ length: 10 }, () => producer.send({ topic, value: 'x' })));
}

// A killed process keeps its page cache. That acknowledged writes to a synced topic also survive a power cut is anomaly 15.
test('anomaly 24: offsets that were deleted or reset do not return when every node is killed right afterwards', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: smallInternalTopics });
  const client = await connect(cluster.gateways);
  await Promise.all(['lasting', 'recreated'].map((topic) => createWithRecords(client, topic)));
  const readers = { kept: 'lasting', deleted: 'lasting', reset: 'lasting', orphaned: 'recreated' };
  const firstOffsets = (commitOffset?: number) =>
    Promise.all(Object.entries(readers).map(([group, topic]) => firstOffset(client, group, topic, commitOffset)));
  expect(await firstOffsets(7)).toEqual([0, 0, 0, 0]);
  expect(await client.admin.listTopics(['__consumer_offsets'])).toMatchObject([{ durability: 'fsync' }]);

  await client.admin.deleteTopic('recreated');
  await createWithRecords(client, 'recreated');
  await Promise.all([client.admin.deleteGroup('deleted'), client.admin.resetGroupOffsets('reset', { to: { offset: 2 } })]);
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
  expect(await firstOffsets()).toEqual([7, 0, 2, 0]);
  await client.close();
});
