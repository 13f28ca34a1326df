import { join } from 'node:path';
import { connect } from '@millrace/client';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf, count, produceTo, totalsOf } from './copy-counters.js';

// Uses the node's own copy counters to check that the broker copies a batch once on the way in, and at most once on the way
// out to WebSocket clients.

removeDirectoriesAfterwards();
afterEach(killAll);

test('each batch is copied once to its shard, and is sent without another copy', async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--shards', '2']);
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
  expect(copied('frame')).toBeLessThan(size / 10);
  expect(copied('library')).toBe(0);
  expect(metric('gateway_kafka_received_bytes_total')).toBeGreaterThan(size);
  // A frame split at the end of a receive chunk is copied to the next buffer, at most once.
  expect(copied('kafka-receive')).toBeLessThan(size);
  expect(metric('gateway_kafka_native_calls_total')).toBeGreaterThan(0);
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
