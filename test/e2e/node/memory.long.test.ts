import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const MiB = 2 ** 20;
const memory = 256 * MiB;
const large = { size: 8 * MiB, count: 12 };

/** The peak resident memory of a process, in bytes. */
function peakOf(pid: number): number {
  return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024;
}

/** The peak resident memory, once it has stopped growing. */
async function settledPeakOf(pid: number): Promise<number> {
  let peak = 0;
  for (let polls = 0; polls < 20; polls += 1) {
    const now = peakOf(pid);
    if (polls > 3 && now === peak) return now;
    peak = now;
    await sleep(250);
  }
  return peak;
}

const many = <T>(count: number, make: (index: number) => T): readonly T[] =>
  Array.from({ length: count }, (_, index) => make(index));

/** Produces with retries, as an SDK would, because the flood exceeds the connection's in-flight limit. */
async function produceWithRetries(client: Client, topic: string, batch: Uint8Array, partition: number): Promise<void> {
  for (;;) {
    const reply = await client.request({ produce: { entries: [{ topic, partition, batch }] } });
    if (reply.body === 'produce') return;
    if (reply.body !== 'error' || reply.error.retryAfterMs === 0) throw new Error(JSON.stringify(reply));
    await sleep(reply.error.retryAfterMs);
  }
}

/**
 * Sends 32 batches and reconnects if needed. On a busy machine, this process takes seconds to mask its frames and stalls
 * mid-frame. The node closes such a connection if others are waiting for its memory.
 */
async function floodBy(port: number, topic: string, batch: Uint8Array, partition: number): Promise<void> {
  for (let left = 32; left > 0;) {
    const client = await Client.open(port);
    const produce = async () => {
      await produceWithRetries(client, topic, batch, partition);
      left -= 1;
    };
    await Promise.race([Promise.all(many(left, produce)), client.until(() => client.closed !== undefined)]);
    client.close();
  }
}

async function produceFlood(port: number, topic: string): Promise<void> {
  const batch = batchOf(['x'.repeat(MiB - 200)]);
  await Promise.all(many(8, (index) => floodBy(port, topic, batch, index % 4)));
}

/** Subscribers that request everything and read nothing. */
async function stalledSubscribers(port: number, topic: string): Promise<readonly Client[]> {
  const clients = await Promise.all(many(100, () => Client.open(port)));
  for (const client of clients) {
    client.stall();
    client.send({ subscribe: { subscriptionId: 1, topic, start: { beginning: {} }, credit: 64 * MiB }, requestId: 1 });
  }
  return clients;
}

/** Fetchers that read nothing. Each response is a batch from a file, larger than the requested size. */
async function stalledFetchers(port: number, topic: string): Promise<readonly Client[]> {
  const clients = await Promise.all(many(12, () => Client.open(port)));
  for (const client of clients) {
    client.stall();
    for (let count = 0; count < 16; count += 1) {
      client.send({ fetch: { topic, partition: 0, offset: count % large.count, maxBytes: 1 }, requestId: count + 1 });
    }
  }
  return clients;
}

test('memory stays within --memory under a produce flood, stalled subscribers and large fetches', async () => {
  const node = await startNode(await newDirectory(), ['--memory', `${memory / MiB}MiB`]);
  const port = Number(node.gateway.split(':')[1]);
  const sdk = await connect(node.gateway);
  await sdk.admin.createTopic('flood', { partitions: 4, configs: { durability: 'buffered' } });
  await sdk.admin.createTopic('large', { partitions: 1, configs: { 'max.message.bytes': String(2 * large.size) } });
  await sdk.close();
  // The baseline: Node, its threads, their heaps and the code. Rings count against --memory once they are touched.
  const idle = peakOf(node.pid);
  const writer = await Client.open(port);
  const batch = batchOf(['y'.repeat(large.size - 200)]);
  for (let count = 0; count < large.count; count += 1)
    expect(await writer.produce('large', batch)).toMatchObject({ baseOffset: count });
  writer.close();
  const growth = async () => ((await settledPeakOf(node.pid)) - idle) / MiB;
  const subscribers = await stalledSubscribers(port, 'flood');
  await produceFlood(port, 'flood');
  const withProduce = await growth();
  const fetchers = await stalledFetchers(port, 'large');
  const withFetches = await growth();
  for (const client of [...subscribers, ...fetchers]) client.close();
  expect(withProduce, 'MiB above idle under produce and subscribers').toBeLessThanOrEqual(memory / MiB);
  expect(withFetches, 'MiB above idle under fetches').toBeLessThanOrEqual(memory / MiB);
  // The node still serves requests.
  const reader = await Client.open(port);
  expect(await reader.request({ fetch: { topic: 'large', partition: 0, offset: 0, maxBytes: 1 } })).toMatchObject({
    body: 'fetch',
  });
  reader.close();
});
