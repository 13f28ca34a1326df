import type { Client } from '@millrace/client';
import type { SecuredCluster } from './cluster.js';

const topic = 'soak-filler';
/** One partition for each shard of the cluster. */
const partitions = [0, 1, 2, 3, 4, 5];
/** The kernel picks the gateway thread of each connection, so it takes several connections to reach both. */
const connectionsCount = 8;
const value = new Uint8Array(32 << 10);
/** Half of a batch ring. */
const recordsCount = 128;

/**
 * Sends enough data through the rings between each node's threads to touch their pages. They hold 48 MiB, which the default load
 * would take most of an hour to make resident, and that would look like a leak.
 */
export async function fillRings(cluster: SecuredCluster, { admin }: Client): Promise<void> {
  await admin.ensureTopic(topic, { partitions: partitions.length, replicationFactor: 1 });
  for (let rotation = 0; rotation < connectionsCount; rotation++) {
    const client = await cluster.connect('admin', rotation);
    await writeAndRead(client).finally(() => client.close());
  }
  await admin.deleteTopic(topic);
}

async function writeAndRead(client: Client): Promise<void> {
  const [producer, consumer] = [client.producer(), client.consumer({ topics: [topic] })];
  await consumer.ready();
  for (let count = 0; count < recordsCount; count++)
    for (const partition of partitions) await producer.write({ topic, partition, value });
  await producer.flush();
  let unreadCount = recordsCount * partitions.length;
  for await (const _record of consumer) if (--unreadCount === 0) break;
}
