// The cluster that the tests of queues share, and the ways to fill and read a queue on it.

import { type Client, connect, type QueueOptions, type QueueRecord, text } from '@millrace/client';
import { afterAll, beforeAll, expect } from 'vitest';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { KafkaCluster } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';
import { sharedCluster, sharedClusterOptions } from '../../support/shared-nodes.js';

export let kafka: KafkaCluster;
export let cluster: ProcessCluster;
export let client: Client;
const clients: Client[] = [];
export const patience = { timeout: 20_000, interval: 10 };

export type Job = QueueRecord<Uint8Array | null, string | null>;

export async function connectTo(...nodeIds: number[]): Promise<Client> {
  const connected = await connect(nodeIds.map((nodeId) => cluster.addressesOf(nodeId).gateway));
  clients.push(connected);
  return connected;
}

/** Gets three nodes for the test file, and closes their clients at its end. With `options`, they are not the shared ones. */
export function shareCluster(options?: readonly string[]): void {
  beforeAll(async () => {
    kafka = await (options === undefined
      ? KafkaCluster.connect(await sharedCluster())
      : KafkaCluster.start([...sharedClusterOptions, ...options]));
    cluster = kafka.processes;
    client = await connectTo(1);
  }, 60_000);

  afterAll(async () => {
    await Promise.all(clients.map((each) => each.destroy()));
    killAll();
  });
}

export const numbers = (count: number) => Array.from({ length: count }, (_, index) => String(index));

export async function fill(topic: string, values: readonly string[], partitions = 1): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions });
  const producer = client.producer();
  for (const [index, value] of values.entries()) void producer.write({ topic, partition: index % partitions, value });
  await producer.close();
}

export function queueOf(member: Client, name: string, options: Partial<QueueOptions<Uint8Array | null, string | null>> = {}) {
  return member.queue({ group: name, topics: [name], from: 'beginning', valueDeserializer: text.deserialize, ...options });
}

export async function next(queue: AsyncIterable<Job>): Promise<Job> {
  return (await queue[Symbol.asyncIterator]().next()).value ?? expect.unreachable();
}

/** Consumes a queue as a member of its share group until the group has no lag. Returns the values of the consumed records. */
export async function drain(name: string, prefetch: number): Promise<readonly unknown[]> {
  const seen: unknown[] = [];
  const queue = queueOf(client, name, { prefetch, onError: (error) => seen.push(error) });
  const running = queue.run({ eachMessage: ({ value }) => seen.push(value) });
  await queue.ready();
  await expect.poll(() => lagsOf(name), patience).toEqual([0]);
  await Promise.all([queue.close(), running]);
  return seen;
}

export async function lagsOf(groupId: string) {
  return (await client.admin.describeGroup(groupId)).partitions.map(({ lag }) => lag);
}
