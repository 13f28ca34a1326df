import { join } from 'node:path';
import { connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { library } from '../../support/gateway/transports.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Uses the node's own copy counters to check that the broker copies a batch once on the way in, and at most once on the way
// out to WebSocket clients.

removeDirectoriesAfterwards();
afterEach(killAll);

const count = 20;
const valueSize = 10_000;

function batchOf(number: number, size = valueSize): Uint8Array {
  const plan = new BatchPlan([{ timestamp: number, key: null, value: new Uint8Array(size) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

async function totalsOf(url: string): Promise<(name: string, label?: string) => number> {
  const metrics = await currentMetricsOf(url);
  return (name, label) => totalOf(`millrace_${name}`, metrics, label);
}

async function produceTo(socket: KafkaSocket, topic: string, batches: readonly Uint8Array[]): Promise<void> {
  for (const records of batches) {
    const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
    await socket.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  }
}

async function fetchedSize(socket: KafkaSocket, topic: string, fetchOffset: number, partitionMaxBytes: number): Promise<number> {
  const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes }] }];
  const { responses } = await socket.request(fetchApi, 4, {
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 8 << 20,
    topics,
  });
  return responses[0]?.partitions[0]?.records?.length ?? 0;
}

test.each([
  ['native', 'and is sent without another copy'],
  ...(library === undefined ? [] : [['library', 'once into the subscriber frame, and once by the library']]),
])('with %s sockets, each batch is copied once to its shard, %s', async (implementation) => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--websocket-implementation', implementation]);
  const client = await connect(node.url);
  await client.admin.createTopic('copied', { partitions: 1 });
  const consumer = client.consumer({ topics: ['copied'], from: 'beginning' });
  const socket = await KafkaSocket.open(node.kafka);
  const batches = Array.from({ length: count }, (_, number) => batchOf(number));
  const size = batches.reduce((sum, { length }) => sum + length, 0);
  await produceTo(socket, 'copied', batches);
  let seen = 0;
  for await (const _ of consumer) if (++seen === count) break;
  const metric = await totalsOf(node.url);
  const copied = (where: string) => metric('gateway_copied_bytes_total', `where="${where}"`);
  expect(copied('shard')).toBe(size);
  expect(copied('waiting')).toBe(0);
  if (implementation === 'native') {
    expect(copied('frame')).toBeLessThan(size / 10);
    expect(copied('library')).toBe(0);
  } else {
    expect(copied('frame')).toBeGreaterThanOrEqual(size);
    // The library copies everything that it sends, including headers and responses.
    expect(copied('library')).toBeGreaterThan(size);
    expect(copied('library')).toBeLessThan(size * 1.1);
  }
  expect(metric('gateway_kafka_received_bytes_total')).toBeGreaterThan(size);
  // A frame split at the end of a receive chunk is copied to the next buffer, at most once.
  expect(copied('kafka-receive')).toBeLessThan(size);
  expect(metric('gateway_kafka_native_calls_total')).toBeGreaterThan(0);
  await client.close();
});

test('on the slow path, a produced batch is copied with one call, and fetched batches are copied out of ring memory', async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--fast-path', 'false']);
  const client = await connect(node.url);
  await client.admin.createTopic('large', { partitions: 1 });
  await client.admin.createTopic('small', { partitions: 1 });
  const socket = await KafkaSocket.open(node.kafka);
  const before = await totalsOf(node.url);
  await produceTo(
    socket,
    'large',
    Array.from({ length: count }, (_, number) => batchOf(number)),
  );
  const produced = await totalsOf(node.url);
  expect(produced('thread_copy_calls_total') - before('thread_copy_calls_total')).toBe(count);
  expect(produced('thread_wakeups_total') - before('thread_wakeups_total')).toBeGreaterThan(0);
  const copied = (metric: typeof before) => metric('gateway_copied_bytes_total', 'where="kafka-send"');
  const size = batchOf(0).length;
  for (let offset = 0; offset < count; offset++) expect(await fetchedSize(socket, 'large', offset, size)).toBe(size);
  expect(copied(await totalsOf(node.url))).toBe(count * size);
  const small = batchOf(0, 100);
  await produceTo(socket, 'small', [small]);
  expect(await fetchedSize(socket, 'small', 0, 1 << 20)).toBe(small.length);
  expect(copied(await totalsOf(node.url))).toBe(count * size + small.length);
  await client.close();
});

test('on the fast path, produced batches are copied once and fetched batches not at all, without JavaScript', async () => {
  // One shard, because the fast path serves a fetch only from the shard on the connection's own thread.
  const node = await startNode(join(await newDirectory(), 'data'), ['--shards', '1']);
  const client = await connect(node.url);
  await client.admin.createTopic('fast-path', { partitions: 1 });
  const socket = await KafkaSocket.open(node.kafka);
  const batches = Array.from({ length: count }, (_, number) => batchOf(number));
  await produceTo(socket, 'fast-path', batches);
  const size = batches[0]?.length ?? 0;
  const topics = [{ topic: 'fast-path', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 8 << 20 }] }];
  const { responses } = await socket.request(fetchApi, 11, { maxWaitMs: 0, minBytes: 1, topics, forgottenTopicsData: [] });
  expect(responses[0]?.partitions[0]?.records?.length).toBe(size * count);
  const metric = await totalsOf(node.url);
  expect(metric('gateway_copied_bytes_total', 'where="shard"')).toBe(size * count);
  expect(metric('gateway_copied_bytes_total', 'where="kafka-send"')).toBe(0);
  expect(metric('thread_copy_calls_total')).toBe(0);
  expect(metric('gateway_kafka_fast_path_requests_total')).toBe(count + 1);
  await client.close();
});
