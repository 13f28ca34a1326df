// What short-lived clients leave behind in a cluster.

import type { Client } from '@millrace/client';

const topic = 'departed';
const partitions = Array.from({ length: 64 }, (_, partition) => partition);
const concurrency = 50;

async function repeat(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const loop = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, loop));
}

/** Each idempotent producer writes a record to each of 64 partitions. Each group commits an offset in all of them. */
export async function comeAndGo(client: Client, producersCount: number, groupsCount: number): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions: partitions.length });
  await repeat(producersCount, async () => {
    const producer = client.producer();
    await Promise.all(partitions.map((partition) => producer.send({ topic, partition, value: 'x' })));
    await producer.close();
  });
  const offsets = partitions.map((partition) => ({ topic, partition, offset: 1 }));
  await repeat(groupsCount, (index) => client.admin.commitOffsets(`departed-${index}`, offsets));
}
