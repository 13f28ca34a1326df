import { join } from 'node:path';
import { connect } from '@millrace/client';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { onPath } from '../../support/request-path.js';
import { batchOf, count, produceTo, totalsOf } from './copy-counters.js';

// Counts the copies of a batch on the slow path.

removeDirectoriesAfterwards();
afterEach(killAll);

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

test('on the slow path, a produced batch is copied with one call, and fetched batches are copied out of ring memory', async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--shards', '2'], onPath('slow'));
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
