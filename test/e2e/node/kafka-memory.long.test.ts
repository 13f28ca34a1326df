import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf, valuesBy } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const MiB = 2 ** 20;

/** A large Metadata request. Its response is even larger, because it repeats every topic name. */
function longRequest(number: number): Uint8Array {
  const names = Array.from({ length: 4000 }, (_, index) => ({ name: `no-such-topic-${index}-${'x'.repeat(200)}` }));
  const request = { topics: names, allowAutoTopicCreation: false };
  return encodeRequest(metadata, 9, { correlationId: number, clientId: 'flood' }, request).bytes;
}

test('clients that send many requests without reading use bounded memory, are disconnected, and do not block others', async () => {
  // One shard, because each thread has its own budget and these clients must compete for the same one.
  const node = await startNode(await newDirectory(), ['--memory', '64MiB', '--shards', '1']);
  const requestMemory = async () => totalOf('millrace_gateway_kafka_request_memory_bytes', await metricsOf(node.url));
  const wellBehaved = await KafkaSocket.open(node.kafka);
  const frame = longRequest(1);
  const greedy = await Promise.all(Array.from({ length: 6 }, () => KafkaSocket.open(node.kafka)));
  for (const { socket } of greedy) {
    socket.pause();
    for (let count = 0; count < 30; count++) socket.write(frame);
  }
  // The 4 MiB budget, plus the memory of one request that started just below it.
  const limit = 4 * MiB + 4 * MiB;
  let peak = 0;
  const hasClosedAny = async () => {
    const ends = valuesBy('reason', 'millrace_gateway_kafka_connections_closed_total', await metricsOf(node.url));
    return (ends['stalled'] ?? 0) + (ends['memory'] ?? 0) > 0;
  };
  // The first client may be disconnected between two polls. The remaining ones then fill the budget again.
  for (let polls = 0; polls < 300 && !(peak >= 2 * MiB && (await hasClosedAny())); polls++) {
    peak = Math.max(peak, await requestMemory());
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  expect(await hasClosedAny()).toBe(true);
  expect(peak).toBeGreaterThanOrEqual(2 * MiB);
  expect(peak).toBeLessThan(limit);
  const small = { topics: [{ name: 'one' }], allowAutoTopicCreation: false };
  for (let count = 0; count < 5; count++) expect((await wellBehaved.request(metadata, 9, small)).topics).toHaveLength(1);
  for (const client of greedy) client.close();
  expect((await wellBehaved.request(metadata, 9, small)).topics).toHaveLength(1);
  await expect.poll(requestMemory, { timeout: 20_000 }).toBeLessThan(MiB);
});

test('requests held back by the memory limit complete once the client reads', async () => {
  const node = await startNode(await newDirectory(), ['--memory', '192MiB']);
  const client = await KafkaSocket.open(node.kafka);
  client.socket.pause();
  const names = Array.from({ length: 3000 }, (_, index) => ({ name: `no-such-topic-${index}-${'x'.repeat(200)}` }));
  const responses = Array.from({ length: 20 }, () =>
    client.request(metadata, 9, { topics: names, allowAutoTopicCreation: false }),
  );
  await new Promise((resolve) => setTimeout(resolve, 300));
  client.socket.resume();
  for (const { topics } of await Promise.all(responses)) expect(topics).toHaveLength(3000);
});
