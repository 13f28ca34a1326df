import type { Consumer } from '@millrace/client/internal/core/consumer/consumer';
import type { ConsumerOptions } from '@millrace/client/internal/core/consumer/options';
import { text } from '@millrace/client/internal/core/serde';
import { expect, test } from 'vitest';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';

type Text = string | null;
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

/** The node's clock starts at 100 s, far from the client's. */
async function setUp(partitions = 1) {
  const server = new ModelServer();
  const startedMs = Date.now();
  server.nowMs = () => 100_000 + Date.now() - startedMs;
  server.create('t', partitions);
  const { client, observed } = await connectToModel(server);
  const producer = client.producer();
  /** Writes records of the form "key@timestamp" in one batch. */
  const write = (records: string, partition = 0) =>
    Promise.all(
      records.split(' ').map((value) => {
        const [key, timestamp] = value.split('@');
        return producer.send({ topic: 't', partition, key: key || null, value, timestamp: Number(timestamp) });
      }),
    );
  const consume = (options: Partial<ConsumerOptions<Text, Text>> = {}) =>
    client.consumer({ topics: ['t'], from: 'beginning', sampleMs: 10, ...asText, ...options });
  const reconnect = async () => {
    observed.length = 0;
    server.dropAllConnections();
    await until(() => observed.some(([name]) => name === 'consumer.subscribe'));
  };
  return { server, write, consume, reconnect };
}

async function take(consumer: Consumer<Text, Text>, count: number): Promise<string> {
  const values: Text[] = [];
  for await (const { value } of consumer) if (values.push(value) === count) break;
  return values.join(' ');
}

test('history has the first record of each key and interval, in any order of timestamps, and live records all arrive', async () => {
  const { write, consume } = await setUp();
  await write('a@19 a@10 b@15 a@20 @21 @22');
  await write('a@11 b@16');
  await write('a@9 a@29 b@20');
  const [byRecord, byBatch] = [consume(), consume()];
  await Promise.all([byRecord.ready(), byBatch.ready()]);
  await write('a@21 a@22');
  const expected = 'a@19 b@15 a@20 @21 a@9 b@20 a@21 a@22';
  expect(await take(byRecord, 8)).toBe(expected);
  // The records of a batch may be read late.
  const batches = [];
  for await (const { records, nextOffset } of byBatch.batches()) if (batches.push(records) && nextOffset === 13) break;
  expect(batches.flatMap((records) => [...records].map(({ value }) => value)).join(' ')).toBe(expected);
});

test('after a reconnect within the history, the node samples the rest of it and no live record is lost', async () => {
  const { server, write, consume, reconnect } = await setUp(2);
  // The history is larger than the consumer's buffer.
  const long = 'k'.repeat(40_000);
  for (const records of ['a@10', `${long}@1`, `${long}@11`, 'a@11', 'a@20', 'a@21']) await write(records);
  const consumer = consume({ maxBufferedBytes: 1 });
  expect(await take(consumer, 1)).toBe('a@10');
  for (const record of ['a@22', 'a@23']) await write(record);
  for (const record of ['b@1', 'b@2']) await write(record, 1);
  await reconnect();
  const rest = (await take(consumer, 7)).replaceAll(long, 'k');
  expect(rest).toBe('k@1 k@11 a@20 a@22 a@23 b@1 b@2');
  await reconnect();
  expect(server.subscribeRequests.map(({ sampleMs }) => sampleMs)).toEqual([10, 10, 0, 0]);
});

test('setFilter continues the history, and a seek or a recreated topic starts a new one', async () => {
  const { server, write, consume } = await setUp();
  await write('a@10 a@11 a@20 a@21');
  const consumer = consume();
  expect(await take(consumer, 1)).toBe('a@10');
  await write('a@22');
  consumer.setFilter({ keys: ['a'] });
  expect(await take(consumer, 2)).toBe('a@20 a@22');
  await write('a@30');
  consumer.seek('t', 0, { offset: 1 });
  expect(await take(consumer, 3)).toBe('a@11 a@20 a@30');
  server.replace('t', 1);
  await until(() => server.subscribeRequests.length === 5);
  await write('a@12 a@13');
  expect(await take(consumer, 2)).toBe('a@12 a@13');
});

test('sampleMs must be a positive 32-bit integer, without a group', async () => {
  const { consume } = await setUp();
  for (const sampleMs of [0, -1, 1.5, 2 ** 32, Number.NaN]) expect(() => consume({ sampleMs })).toThrow('sampleMs must be');
  expect(() => consume({ group: 'g', filter: undefined } as object)).toThrow('sampleMs cannot be combined with group');
});
