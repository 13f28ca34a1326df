import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience, updates } from '../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { holdOpen, smallInternalTopics } from '../support/transactions.js';
import { headerOf, kcat, kcatRead, newNode, webSocketBatches } from './kafka-clients.js';

// librdkafka reads what the cleaner writes: recompressed batches with offset gaps, delete horizons and empty batches.

removeDirectoriesAfterwards();

let node: RunningNode;
let client: Client;

beforeAll(async () => {
  node = await newNode([...eagerCleaner, ...smallInternalTopics]);
  client = await connect(node.gateway);
});

afterAll(async () => {
  await client?.destroy();
  killAll();
});

test.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const)('%s: librdkafka reads a compacted log', async (compression) => {
  const topic = `compacted-${compression}`;
  await client.admin.createTopic(topic, { configs: eagerCompaction });
  const partition = new CompactedPartition(topic);
  // Nothing remains of this producer but its last, empty batch.
  await partition.write(client, updates(10, 10, 'old'), { compression });
  // Batches of several snappy and lz4 blocks.
  const written = [...updates(900, 600, 'new', 300), { key: 'key-3', value: null }, ...updates(2, 1, 'last')];
  await partition.write(client, written, { compression, maxBatchSize: 200_000 });
  await partition.untilCompacted(client);

  const headers = (await webSocketBatches(node.gateway, topic)).map(headerOf);
  expect(headers[0]?.recordsCount).toBe(0);
  const deleteHorizon = 1 << 6;
  expect(headers.at(-1)).toMatchObject({ compression, attributes: expect.toSatisfy((bits) => (bits & deleteHorizon) !== 0) });
  const read = async (from?: string) =>
    (await kcatRead(node.kafka, topic, from)).map(({ key, payload, offset, ts }) => ({
      key,
      value: payload,
      offset,
      timestamp: ts,
    }));
  const { latest } = partition;
  expect(await read()).toEqual(latest);
  expect(await read('5')).toEqual(latest);
  const { timestamp = 0 } = latest[100] ?? {};
  expect(await read(`s@${timestamp}`)).toEqual(latest.slice(100));
});

test('aborted records are removed and replace nothing, and a marker stays as long as its records', async () => {
  const topic = 'transactional';
  await client.admin.createTopic(topic, { configs: { ...eagerCompaction, 'delete.retention.ms': '0' } });
  const producer = client.producer({ transactionalId: 'compacting' });
  const read = async (isolation: string) => {
    const options = ['-X', `isolation.level=${isolation}`, '-X', 'fetch.wait.max.ms=10'];
    return kcat(node.kafka, ['-C', '-t', topic, '-e', '-q', '-f', '%k=%s ', ...options]);
  };
  await producer.transaction(async (tx) => {
    await Promise.all(['a', 'b'].map((key) => tx.send({ topic, key, value: 'first' })));
  });
  const aborted = producer.transaction(async (tx) => {
    await tx.send({ topic, key: 'a', value: 'aborted' });
    throw new Error('abort');
  });
  await expect(aborted).rejects.toThrow('abort');
  const open = await holdOpen(producer, [{ topic, key: 'b', value: 'second' }]);
  expect(await read('read_committed')).toBe('a=first b=first ');
  await open.commit();
  await expect.poll(() => read('read_uncommitted'), patience).toBe('a=first b=second ');
  // Of the three markers, only that of the aborted transaction has no records left to commit.
  const markersCount = async () =>
    (await webSocketBatches(node.gateway, topic)).map(headerOf).filter((header) => header.isControl && header.recordsCount > 0)
      .length;
  await expect.poll(markersCount, patience).toBe(2);
  expect(await read('read_committed')).toBe('a=first b=second ');
});
