import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience, updates } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('tombstones wait for a replica that is down, and a wiped replica is refilled from compacted logs and can lead', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: eagerCleaner });
  const client = await connect(cluster.gateways);
  const created = await client.admin.createTopic('t', { configs: { ...eagerCompaction, 'delete.retention.ms': '0' } });
  const status = async () => (await client.admin.describeTopic('t')).partitions[0];
  const preferred = created.partitions[0]?.replicas[0] ?? 0;
  const partition = new CompactedPartition('t');
  await partition.write(client, updates(300, 40, 'first'), { compression: 'gzip', maxBatchSize: 2048 });
  await partition.untilCompacted(client);

  await cluster.node(preferred).kill('SIGTERM');
  await partition.write(client, [{ key: 'key-39', value: null }, ...updates(300, 20, 'second')], { maxBatchSize: 2048 });
  await partition.untilCompacted(client);
  // This pass would remove the tombstone, whose horizon has passed.
  await partition.write(client, updates(10, 10, 'third'));
  await partition.untilCompacted(client);
  expect(await partition.read(client)).toEqual(partition.latest);

  cluster.wipe(preferred);
  await cluster.start(preferred);
  await expect.poll(async () => (await status())?.inSyncReplicas.length, patience).toBe(3);
  await expect.poll(() => partition.read(client), patience).toEqual(partition.live);
  await client.admin.electLeaders();
  await expect.poll(async () => (await status())?.leaderId, patience).toBe(preferred);
  await partition.write(client, updates(5, 5, 'fourth'));
  await expect.poll(() => partition.read(client), patience).toEqual(partition.live);
  await client.close();
});
