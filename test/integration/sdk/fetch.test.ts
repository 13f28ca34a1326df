import type { ConsumerEvent } from '@millrace/client/internal/core/consumer/events';
import type { FetchResult } from '@millrace/client/internal/core/consumer/fetch';
import type { Position } from '@millrace/client/internal/core/consumer/positions';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { json, text } from '@millrace/client/internal/core/serde';
import { fetch, read } from '@millrace/client/low-level';
import type { CompressionName } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { connectToModel, sleep } from './model-client.js';
import { ModelServer } from './model-server.js';

const numbers = (count: number, from = 0) => Array.from({ length: count }, (_, index) => String(index + from));
const asText = { topic: 't', partition: 0, valueDeserializer: text.deserialize } as const;

async function setUp(count: number, compression: CompressionName = 'none') {
  const server = new ModelServer();
  server.create('t', 1);
  const { client } = await connectToModel(server);
  const producer = client.producer({ lingerMs: 0, maxBatchSize: 400, compression });
  for (const value of numbers(count)) await producer.write({ topic: 't', partition: 0, value });
  await producer.flush();
  const [partition] = server.topic('t').partitions;
  if (partition === undefined) throw new Error();
  return { server, client, producer, partition };
}

async function all(records: AsyncIterable<{ readonly value: string | null }>): Promise<(string | null)[]> {
  const values: (string | null)[] = [];
  for await (const { value } of records) values.push(value);
  return values;
}

for (const compression of ['none', 'gzip'] as const) {
  test(`a fetch starts at the requested offset, even inside a batch, and returns the next position: ${compression}`, async () => {
    const { client } = await setUp(100, compression);
    const values: (string | null)[] = [];
    let fetches = 0;
    for (let at: number | Position = 37; ; fetches++) {
      const fetched: FetchResult<unknown, string | null> = await fetch(client, { ...asText, offset: at, maxBytes: 300 });
      const got = Array.from(fetched.records, ({ value }) => value);
      expect([...fetched.records].length).toBe(got.length);
      expect(fetched).toMatchObject({ logStartOffset: 0, highWatermark: 100, event: undefined });
      values.push(...got);
      at = fetched.next;
      if (got.length === 0) break;
    }
    expect(values).toEqual(numbers(63, 37));
    expect(fetches).toBeGreaterThan(1);
  });
}

test('rejects invalid fetches, and reports positions that are no longer in the log as events', async () => {
  const { server, client, partition } = await setUp(50);
  await expect(fetch(client, { ...asText, offset: -1 })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(fetch(client, { ...asText, offset: 0, maxBytes: 0 })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(fetch(client, { ...asText, offset: 99 })).rejects.toMatchObject({ code: 'offset-out-of-range' });
  await expect(fetch(client, { ...asText, topic: 'no', offset: 0 })).rejects.toMatchObject({
    code: 'unknown-topic',
    retriable: false,
  });

  const end = (await fetch(client, { ...asText, offset: 0 })).next;
  partition.trim(20);
  const lost = await fetch(client, { ...asText, offset: 3 });
  expect(lost).toMatchObject({
    event: { type: 'offset-out-of-range', requestedOffset: 3 },
    next: { offset: partition.logStart },
  });
  partition.truncate(partition.batches.at(-1)?.base ?? 0);
  const cutAt = partition.end;
  expect((await fetch(client, { ...asText, offset: end })).event).toMatchObject({
    type: 'truncated',
    requestedOffset: 50,
    offset: cutAt,
  });
  server.replace('t', 1);
  const { topicId } = server.topic('t');
  const recreated = await fetch(client, { ...asText, offset: end });
  expect(recreated).toMatchObject({ event: { type: 'topic-recreated', topicId }, next: { topicId, offset: 0 } });
  expect([...recreated.records]).toEqual([]);
});

test('retries a fetch after reconnecting, and rejects it when aborted', async () => {
  const { server, client } = await setUp(3);
  let messages = 0;
  server.breaksAfter = () => ++messages === 1;
  expect(Array.from((await fetch(client, { ...asText, offset: 0 })).records, ({ value }) => value)).toEqual(numbers(3));
  server.isUp = false;
  server.dropAllConnections();
  const stop = new AbortController();
  const waiting = fetch(client, { ...asText, offset: 0, signal: stop.signal });
  stop.abort(new Error('enough'));
  await expect(waiting).rejects.toThrow('enough');
  await expect(fetch(client, { ...asText, offset: 0, signal: stop.signal })).rejects.toThrow('enough');
});

for (const from of ['beginning', { offset: 0 }] as const) {
  test(`an abort ends a range read while the node is down, from ${JSON.stringify(from)}`, async () => {
    const { server, client } = await setUp(1);
    server.isUp = false;
    server.dropAllConnections();
    const stop = new AbortController();
    const reading = all(read(client, { ...asText, from, signal: stop.signal }));
    await sleep(5);
    stop.abort();
    expect(await reading).toEqual([]);
  });
}

test('returns the batches before a corrupt one', async () => {
  const { client, partition, producer } = await setUp(1);
  await producer.send({ topic: 't', partition: 0, value: 'bad' });
  const bytes = partition.batches[1]?.bytes;
  bytes?.set([0x7a], bytes.length - 2);
  const { records, next } = await fetch(client, { ...asText, offset: 0 });
  expect([Array.from(records, ({ value }) => value), next.offset]).toEqual([['0'], 1]);
  await expect(fetch(client, { ...asText, offset: next })).rejects.toMatchObject({ code: 'corrupt-data' });
});

test('reads a range up to the initial end of the log or to a given offset', async () => {
  const { server, client, producer, partition } = await setUp(100);
  const values: (string | null)[] = [];
  for await (const { value } of read(client, { ...asText, maxBytes: 500 })) {
    // Records produced during the read are outside the range.
    if (values.length === 0) await producer.send({ topic: 't', partition: 0, value: 'later' });
    values.push(value);
  }
  expect(values).toEqual(numbers(100));
  expect(await all(read(client, { ...asText, from: { offset: 41 }, endOffset: 44 }))).toEqual(['41', '42', '43']);
  expect(await all(read(client, { ...asText, from: { offset: 99 }, endOffset: 5000 }))).toEqual(['99', 'later']);
  expect(await all(read(client, { ...asText, from: 'end' }))).toEqual([]);
  expect(await all(read(client, { ...asText, from: { offset: 7 }, endOffset: 7 }))).toEqual([]);

  const events: ConsumerEvent[] = [];
  const onEvent = (event: ConsumerEvent) => events.push(event);
  partition.trim(90);
  const kept = await all(read(client, { ...asText, from: { offset: 0 }, endOffset: 95, onEvent }));
  expect(kept).toEqual(numbers(95 - partition.logStart, partition.logStart));
  expect(events).toMatchObject([{ type: 'offset-out-of-range', requestedOffset: 0, offset: partition.logStart }]);

  const position = (await fetch(client, { ...asText, offset: 95 })).next;
  server.replace('t', 1);
  await expect(all(read(client, { ...asText, from: position, endOffset: 5000 }))).rejects.toMatchObject({
    code: 'stale-topic-id',
  });
});

test('an abort ends a range read without an error, and an onError that throws fails it', async () => {
  const { client } = await setUp(10);
  const stop = new AbortController();
  const values: (string | null)[] = [];
  for await (const { value } of read(client, { ...asText, signal: stop.signal })) {
    values.push(value);
    if (values.length === 3) stop.abort();
  }
  expect(values).toEqual(numbers(3));
  expect(await all(read(client, { ...asText, signal: stop.signal }))).toEqual([]);
  await client.producer().send({ topic: 't', partition: 0, value: '{' });
  const reading = read(client, {
    topic: 't',
    partition: 0,
    from: { offset: 10 },
    valueDeserializer: json.deserialize,
    onError: rethrow,
  });
  await expect(reading.next()).rejects.toMatchObject({ code: 'corrupt-data' });
});
