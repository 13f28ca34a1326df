import { randomBytes } from 'node:crypto';
import { connect } from '@millrace/client';
import { ProcessCluster } from './cluster-process.mjs';
import { newDirectory } from './directory.js';

export const recordsPerPartition = 32;

/** Three nodes in three racks. The topic `orders` has six partitions of 2 MiB on nodes 1 and 2, and node 3 is empty. */
export async function startLopsidedCluster(): Promise<ProcessCluster> {
  const optionsOf = (nodeId: number) => ['--shards', '1', '--rack', `rack-${nodeId}`];
  const cluster = await ProcessCluster.plan(await newDirectory(), { votersCount: 1, optionsOf });
  await Promise.all([cluster.start(1), cluster.start(2)]);
  const client = await connect(cluster.gateways.slice(0, 2));
  await client.admin.createTopic('orders', { partitions: 6, replicationFactor: 2 });
  const producer = client.producer();
  for (let round = 0; round < recordsPerPartition; round++) {
    const value = randomBytes(2 ** 21 / recordsPerPartition);
    await Promise.all([0, 1, 2, 3, 4, 5].map((partition) => producer.send({ topic: 'orders', partition, value })));
  }
  await client.close();
  await cluster.start(3);
  return cluster;
}
