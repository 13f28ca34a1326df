import type { StartPosition } from '@millrace/client/internal/core/consumer/positions';
import type { BatchMetadata } from '@millrace/client/internal/core/producer/open-batch';
import { rawBatches } from '@millrace/client/low-level';
import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import type { CompressionName } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { connectToModel } from './model-client.js';
import { ModelServer } from './model-server.js';

function batchOf(texts: readonly string[]): BatchWriter {
  const batch = new BatchWriter();
  for (const text of texts) batch.append(1_700_000_000_000, null, new TextEncoder().encode(text));
  return batch;
}

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, index) => String(from + index));

async function setUp(compression: CompressionName = 'none') {
  const server = new ModelServer();
  server.create('t', 2);
  const { client } = await connectToModel(server);
  const delivered: BatchMetadata[] = [];
  const producer = client.producer({ compression, lingerMs: 1000, onDelivery: (delivery) => delivered.push(delivery) });
  /** Reads the values of partition 0 through `rawBatches`. */
  const read = async (from: StartPosition, count: number) => {
    const consumer = client.consumer({ topics: [{ topic: 't', partitions: [0], from }] });
    const values: string[] = [];
    let nextOffset = 0;
    for await (const batch of rawBatches(consumer)) {
      for (let scan = batch.next(); scan !== undefined; scan = batch.next()) {
        values.push(Buffer.from(scan.bytes.subarray(scan.valueFrom, scan.valueEnd)).toString());
      }
      nextOffset = batch.nextOffset;
      if (values.length >= count) break;
    }
    expect(consumer.position('t', 0)?.offset).toBe(nextOffset);
    await consumer.close();
    return values;
  };
  return { server, client, producer, delivered, read };
}

test.each(['none', 'gzip'] as const)('sends caller-built batches in order with single records, compression %s', async (name) => {
  const { producer, delivered, read } = await setUp(name);
  expect(await producer.partitionCount('t')).toBe(2);
  producer.write({ topic: 't', partition: 0, value: '0' });
  producer.writeBatch('t', 0, batchOf(numbers(1, 50)));
  producer.write({ topic: 't', partition: 0, value: '51' });
  producer.writeBatch('t', 0, batchOf(numbers(52, 8)));
  await producer.flush();
  expect(delivered.map(({ baseOffset, count }) => [baseOffset, count])).toEqual([
    [0, 1],
    [1, 50],
    [51, 1],
    [52, 8],
  ]);
  expect(producer.bufferedBytes).toBe(0);
  expect(await read('beginning', 60)).toEqual(numbers(0, 60));
  // Starting inside a batch skips the records before the offset.
  expect(await read({ offset: 30 }, 30)).toEqual(numbers(30, 30));
});

test('writeBatch returns a promise when the buffer is full', async () => {
  const { client } = await setUp();
  const producer = client.producer({ maxBufferedBytes: 1000 });
  await producer.partitionCount('t');
  const backpressure = producer.writeBatch('t', 0, batchOf(numbers(0, 500)));
  expect(backpressure).toBeInstanceOf(Promise);
  await backpressure;
  expect(producer.bufferedBytes).toBe(0);
});

test('a batch does not overtake records that are waiting for buffer space', async () => {
  const { client, read } = await setUp();
  const producer = client.producer({ maxBufferedBytes: 1000, maxBatchSize: 500 });
  await producer.partitionCount('t');
  for (const value of numbers(0, 200)) producer.write({ topic: 't', partition: 0, value });
  producer.writeBatch('t', 0, batchOf(numbers(200, 50)));
  producer.write({ topic: 't', partition: 0, value: '250' });
  await producer.flush();
  expect(await read('beginning', 251)).toEqual(numbers(0, 251));
});

test('writeBatch throws immediately for a batch that cannot be sent', async () => {
  const { producer } = await setUp();
  expect(() => producer.writeBatch('t', 0, batchOf(['x']))).toThrow('no partition 0');
  await producer.partitionCount('t');
  expect(() => producer.writeBatch('t', 2, batchOf(['x']))).toThrow("topic 't' has no partition 2");
  expect(() => producer.writeBatch('t', 0, batchOf(['x'.repeat(20_000_000)]))).toThrow('a record of 20000');
  expect(() => producer.writeBatch('t', 0, new BatchWriter())).toThrow('cannot send an empty batch');
  await producer.close();
  expect(() => producer.writeBatch('t', 0, batchOf(['x']))).toThrow('closed');
});
