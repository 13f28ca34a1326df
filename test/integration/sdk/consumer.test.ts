import { getEventListeners } from 'node:events';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import type { Consumer } from '@millrace/client/internal/core/consumer/consumer';
import type { ConsumerEvent } from '@millrace/client/internal/core/consumer/events';
import type { ConsumerOptions } from '@millrace/client/internal/core/consumer/options';
import type { Position, StartPosition } from '@millrace/client/internal/core/consumer/positions';
import type { RecordError } from '@millrace/client/internal/core/errors';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { json, text } from '@millrace/client/internal/core/serde';
import * as lowLevel from '@millrace/client/low-level';
import { systemClock } from '@millrace/common/clock';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { connectToModel, sleep, until } from './model-client.js';
import { ModelServer } from './model-server.js';

const numbers = (count: number, from = 0) => Array.from({ length: count }, (_, index) => String(index + from));
const asText = { valueDeserializer: text.deserialize } as const;

type TextOptions = Omit<ConsumerOptions<Uint8Array | null, string | null>, 'value'>;

async function setUp(topics: Readonly<Record<string, number>> = { t: 1 }) {
  const server = new ModelServer();
  for (const [name, partitions] of Object.entries(topics)) server.create(name, partitions);
  const { client, observed } = await connectToModel(server);
  const producer = client.producer({ lingerMs: 0, maxBatchSize: 400 });
  const produce = async (values: readonly string[], topic = 't', partition = 0) => {
    for (const value of values) await producer.write({ topic, partition, value });
    await producer.flush();
  };
  const consume = (options: TextOptions) => client.consumer({ ...asText, ...options });
  return { server, client, observed, produce, consume };
}

async function take(consumer: Consumer<unknown, string | null>, count: number): Promise<string[]> {
  const values: string[] = [];
  if (count === 0) return values;
  for await (const { value } of consumer) {
    values.push(value ?? 'null');
    if (values.length === count) break;
  }
  return values;
}

test('starts from an offset inside a batch or from a time', async () => {
  const { client, produce } = await setUp();
  await produce(numbers(100));
  const other = client.consumer({ ...asText, topics: [{ topic: 't', partitions: [{ partition: 0, from: { offset: 41 } }] }] });
  expect(await take(other, 3)).toEqual(['41', '42', '43']);
  await other.close();
  const later = client.consumer({ ...asText, topics: ['t'], from: { time: Date.now() + 1e6 } });
  await later.ready();
  await produce(['later']);
  expect(await take(later, 1)).toEqual(['later']);
  expect(() => client.consumer({ topics: ['t'], from: { offset: -1 } })).toThrow('invalid start position');
});

test('a consumed record has all the fields that were sent', async () => {
  const { client } = await setUp();
  await client.producer().send({ topic: 't', key: 'k', value: '{"a":1}', headers: { h: 'v', none: null }, timestamp: 77 });
  const consumer = client.consumer({
    topics: ['t'],
    from: 'beginning',
    keyDeserializer: text.deserialize,
    valueDeserializer: json.deserialize,
  });
  const record = await consumer[Symbol.asyncIterator]().next();
  const headers = [
    { name: 'h', value: new TextEncoder().encode('v') },
    { name: 'none', value: null },
  ];
  expect(record.value).toEqual({ topic: 't', partition: 0, offset: 0, timestamp: 77, key: 'k', value: { a: 1 }, headers });
});

test('batches() yields whole batches, omitting records before the start offset', async () => {
  const { produce, consume } = await setUp();
  await produce(numbers(100));
  const consumer = consume({ topics: [{ topic: 't', from: { offset: 10 } }] });
  const values: (string | null)[] = [];
  for await (const batch of consumer.batches()) {
    values.push(...Array.from(batch.records, ({ value }) => value));
    expect(consumer.position('t', 0)?.offset).toBe(batch.nextOffset);
    if (batch.nextOffset === 100) break;
  }
  expect(values).toEqual(numbers(90, 10));
});

test('reads a log larger than its buffer by returning credit', async () => {
  const { server, produce, consume } = await setUp();
  const many = numbers(40_000);
  await produce(many);
  const consumer = consume({ topics: ['t'], from: 'beginning', maxBufferedBytes: 64 * 1024 });
  await consumer.ready();
  const size = () => server.topic('t').partitions[0]?.batches.reduce((sum, { bytes }) => sum + bytes.length, 0) ?? 0;
  expect(size()).toBeGreaterThan(5 * 64 * 1024);
  expect(await take(consumer, 40_000)).toEqual(many);
});

test("keeps reading when its buffer exceeds the server's credit limit", async () => {
  const { produce, consume } = await setUp();
  const many = numbers(1500).map((each) => each.padEnd(1000));
  await produce(many);
  expect(await take(consume({ topics: ['t'], from: 'beginning', maxBufferedBytes: 8 << 20 }), 1500)).toEqual(many);
});

test('unsubscribes and resubscribes after a subscribe request times out', async () => {
  const { server, produce } = await setUp();
  await produce(['x']);
  const { client, observed } = await connectToModel(server, { requestTimeoutMs: 200 });
  server.isMute = true;
  const taken = take(client.consumer({ ...asText, topics: ['t'], from: 'beginning' }), 1);
  const opened = () => observed.filter(([name]) => name === 'connection.open').length;
  await sleep(300);
  server.isMute = false;
  expect(await taken).toEqual(['x']);
  expect([opened(), server.subscriptionsCount]).toEqual([1, 1]);
});

test('retries a batch after its codec failed to load', async () => {
  const { server, client } = await setUp();
  const producer = client.producer({ compression: 'gzip' });
  for (const value of ['a', 'b']) await producer.send({ topic: 't', partition: 0, value });
  let isOffline = true;
  const gzip = () => (isOffline ? Promise.reject(new TypeError('offline')) : codecLoaders.gzip());
  const other = await connectToModel(server, {}, systemClock, { ...codecLoaders, gzip });
  const consumer = other.client.consumer({ ...asText, topics: ['t'], from: 'beginning' });
  await expect(take(consumer, 1)).rejects.toThrow('offline');
  isOffline = false;
  expect(await take(consumer, 2)).toEqual(['a', 'b']);
});

test('resumes with the next record after every lost connection', async () => {
  const { server, produce, consume } = await setUp({ t: 3 });
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  const byPartition: string[][] = [[], [], []];
  let count = 0;
  const reading = (async () => {
    for await (const { value, partition } of consumer) {
      byPartition[partition]?.push(value ?? '');
      if (++count % 100 === 0) server.dropAllConnections();
      if (count === 1500) break;
    }
  })();
  await Promise.all([0, 1, 2].map((partition) => produce(numbers(500), 't', partition)));
  await reading;
  for (const values of byPartition) expect(values).toEqual(numbers(500));
});

test('a consumer at the end misses no records while disconnected', async () => {
  const { server, produce, consume } = await setUp();
  await produce(['old']);
  const consumer = consume({ topics: ['t'] });
  await consumer.ready();
  server.isUp = false;
  server.dropAllConnections();
  server.isUp = true;
  await produce(['while away']);
  expect(await take(consumer, 1)).toEqual(['while away']);
});

test('a new consumer with a token resumes after the last returned record', async () => {
  const { client, produce, consume } = await setUp({ t: 2, u: 1 });
  await produce(numbers(50), 't', 0);
  await produce(numbers(50), 'u', 0);
  const first = consume({ topics: ['t', 'u'], from: 'beginning' });
  const seen = await take(first, 33);
  const token = first.resumeToken();
  await first.close();
  const second = client.consumer({ ...asText, topics: ['t', 'u'], resumeToken: token });
  const rest = await take(second, 67);
  expect([...seen, ...rest].sort()).toEqual([...numbers(50), ...numbers(50)].sort());
  expect(() => consume({ topics: ['t'], resumeToken: 'x' })).toThrow('invalid resume token');
});

test('a token taken right after a seek resumes at the seek target', async () => {
  const { produce, consume } = await setUp();
  await produce(numbers(100));
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  const nextOf = async (token: string) => {
    const later = consume({ topics: ['t'], resumeToken: token });
    // This also holds for a token taken before that consumer has read anything.
    const again = consume({ topics: ['t'], resumeToken: later.resumeToken() });
    const first = await Promise.all([take(later, 1), take(again, 1)]);
    await Promise.all([later.close(), again.close()]);
    return first.flat();
  };
  expect(await take(consumer, 50)).toEqual(numbers(50));
  consumer.seek('t', 0, { offset: 7 });
  expect(await nextOf(consumer.resumeToken())).toEqual(['7', '7']);
  consumer.pause('t');
  consumer.seek('t', 0, 'beginning');
  await sleep(20);
  expect(await nextOf(consumer.resumeToken())).toEqual(['0', '0']);
});

test('seek discards buffered records and continues at the new position', async () => {
  const { produce, consume } = await setUp();
  await produce(numbers(100));
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  expect(await take(consumer, 5)).toEqual(numbers(5));
  consumer.seek('t', 0, { offset: 90 });
  expect(await take(consumer, 2)).toEqual(['90', '91']);
  consumer.seek('t', 0, 'beginning');
  expect(await take(consumer, 2)).toEqual(['0', '1']);
  expect(() => consumer.seek('other', 0, 'end')).toThrow("topic 'other' is not assigned");
});

test('a seek takes effect while a subscribe request is in flight', async () => {
  const { server, produce, consume } = await setUp();
  await produce(numbers(100));
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  const seekAtMessage = (number: number, from: StartPosition | Position) => {
    let left = number;
    server.onMessage = () => {
      if (--left === 0) consumer.seek('t', 0, from);
    };
  };
  seekAtMessage(1, { offset: 90 });
  expect(await take(consumer, 1)).toEqual(['90']);
  // The first message unsubscribes, and the second subscribes.
  consumer.seek('t', 0, 'beginning');
  seekAtMessage(2, { offset: 50 });
  expect(await take(consumer, 1)).toEqual(['50']);
  consumer.seek('t', 0, 'beginning');
  seekAtMessage(2, { topicId: server.topic('t').topicId, offset: 70, leaderEpoch: 1 });
  expect(await take(consumer, 1)).toEqual(['70']);
});

test('a seek before the first subscription affects only its own partition', async () => {
  const { server, produce, consume } = await setUp({ t: 2 });
  await produce(numbers(5), 't', 0);
  await produce(['old'], 't', 1);
  const consumer = consume({ topics: ['t'] });
  consumer.seek('t', 0, { topicId: server.topic('t').topicId, offset: 4, leaderEpoch: 1 });
  await consumer.ready();
  await produce(['new'], 't', 1);
  expect((await take(consumer, 2)).sort()).toEqual(['4', 'new']);
});

test('a partition paused before the first subscription keeps its start position', async () => {
  const { produce, consume } = await setUp({ t: 2 });
  const [all, one] = [consume({ topics: ['t'] }), consume({ topics: ['t'] })];
  all.pause('t');
  one.pause('t', [0]);
  await Promise.all([all.ready(), one.ready()]);
  await produce(['paused'], 't', 0);
  await produce(['other'], 't', 1);
  expect(await take(one, 1)).toEqual(['other']);
  await sleep(20);
  expect(all.positions().get('t')?.get(1)?.offset).toBe(0);
  all.resume('t', [1]);
  expect(await take(all, 1)).toEqual(['other']);
  for (const consumer of [all, one]) {
    consumer.resume('t');
    expect(await take(consumer, 1)).toEqual(['paused']);
  }
});

test('a paused partition is held back while the others continue', async () => {
  const { produce, consume } = await setUp({ t: 2 });
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  await consumer.ready();
  consumer.pause('t', [0]);
  await sleep(20);
  await produce(['paused'], 't', 0);
  await produce(['other'], 't', 1);
  expect(await take(consumer, 1)).toEqual(['other']);
  consumer.resume('t');
  expect(await take(consumer, 1)).toEqual(['paused']);
});

test('a seek right after assign takes effect', async () => {
  const { produce, consume } = await setUp({ t: 1 });
  await produce(numbers(10));
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  consumer.assign(['t'], { from: 'beginning' });
  consumer.seek('t', 0, { offset: 5 });
  expect(await take(consumer, 1)).toEqual(['5']);
});

test('ready rejects with the name of a missing topic, and succeeds on a later call once the topic exists', async () => {
  const { server, produce } = await setUp();
  let aheadMs = 0;
  const { client } = await connectToModel(server, {}, { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs });
  // Every request seems to take 4 s, so that a few attempts end the wait of 15 s for the topic.
  server.onMessage = () => {
    aheadMs += 4_000;
  };
  const consumer = client.consumer({ ...asText, topics: ['t', 'late'] });
  await expect(consumer.ready()).rejects.toMatchObject({ code: 'unknown-topic', message: expect.stringContaining("'late'") });
  server.onMessage = () => undefined;
  server.create('late', 1);
  await consumer.ready();
  await produce(['x'], 'late');
  expect(await take(consumer, 1)).toEqual(['x']);
});

test('resubscribes when the application keeps reading after a subscription error', async () => {
  const { server, produce } = await setUp();
  let aheadMs = 0;
  const { client } = await connectToModel(server, {}, { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs });
  const consumer = client.consumer({ ...asText, topics: ['late'], from: 'beginning' });
  const rejection = expect(take(consumer, 1)).rejects.toMatchObject({ code: 'unknown-topic' });
  await sleep(50);
  aheadMs = 16_000;
  await rejection;
  server.create('late', 1);
  await produce(['x'], 'late');
  expect(await take(consumer, 1)).toEqual(['x']);
});

test('abort and close end the loop without an error', async () => {
  const { produce, consume } = await setUp();
  await produce(numbers(3));
  const stop = new AbortController();
  const values: (string | null)[] = [];
  for await (const { value } of consume({ topics: ['t'], from: 'beginning', signal: stop.signal })) {
    values.push(value);
    if (values.length === 3) setTimeout(() => stop.abort(), 1);
  }
  expect(values).toEqual(numbers(3));
  expect(await take(consume({ topics: ['t'], signal: AbortSignal.abort() }), 1)).toEqual([]);
  // A signal may outlive many consumers, so close must remove its listener.
  const { signal } = new AbortController();
  await consume({ topics: ['t'], signal }).close();
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

test('a consumer aborted before it starts, or while it subscribes, leaves no subscription', async () => {
  const { server, client, observed, consume } = await setUp();
  const requests = () => observed.flatMap(([, detail]) => (detail as { readonly body?: string }).body ?? []);
  expect(await take(consume({ topics: ['t'], signal: AbortSignal.abort() }), 1)).toEqual([]);
  await client.admin.ping();
  expect(requests()).not.toContain('subscribe');

  const controller = new AbortController();
  // This runs when the subscribe request reaches the server.
  server.breaksBefore = () => {
    controller.abort();
    return false;
  };
  expect(await take(consume({ topics: ['t'], signal: controller.signal }), 1)).toEqual([]);
  await until(() => requests().includes('unsubscribe'));
  expect(server.subscriptionsCount).toBe(0);
});

test('abandon does not wait for the server, and loops end without an error', async () => {
  const server = new ModelServer();
  server.create('t', 1);
  const { client } = await connectToModel(server, { requestTimeoutMs: 2 ** 29 });
  const consumer = client.consumer({ ...asText, topics: ['t'] });
  await consumer.ready();
  const reading = take(consumer, 1);
  server.isMute = true;
  await client.destroy();
  expect(await reading).toEqual([]);
});

test('delivers offset-out-of-range, truncation, recreation and deletion events in order with the records', async () => {
  const { server, produce } = await setUp();
  const { client } = await connectToModel(server);
  await produce(numbers(300));
  const partition = server.topic('t').partitions[0];
  if (partition === undefined) throw new Error();
  const events: (ConsumerEvent | string)[] = [];
  const consumer = client.consumer({ ...asText, topics: ['t'], from: 'beginning', onEvent: (event) => events.push(event) });
  await take(consumer, 300);

  server.isUp = false;
  server.dropAllConnections();
  partition.truncate(partition.batches[1]?.next ?? 0);
  const cutAt = partition.end;
  server.isUp = true;
  await produce(['after the cut']);
  expect(await take(consumer, 1)).toEqual(['after the cut']);
  expect(events).toEqual([{ type: 'truncated', topic: 't', partition: 0, requestedOffset: 300, offset: cutAt }]);

  server.isUp = false;
  server.dropAllConnections();
  produceDirectly(server);
  partition.trim(partition.end - 1);
  server.isUp = true;
  expect(await take(consumer, 1)).toEqual(['direct 9']);
  expect(events.at(-1)).toMatchObject({ type: 'offset-out-of-range', requestedOffset: cutAt + 1 });

  server.replace('t', 1);
  await produce(['of the new one']);
  expect(await take(consumer, 1)).toEqual(['of the new one']);
  expect(events.at(-1)).toMatchObject({ type: 'topic-recreated', offset: 0, topicId: server.topic('t').topicId });

  server.replace('t');
  expect(await take(consumer, 1)).toEqual([]);
  expect(events.at(-1)).toMatchObject({ type: 'topic-deleted' });
});

/** Appends ten single-record batches directly to the log, bypassing the client. */
function produceDirectly(server: ModelServer): void {
  for (let index = 0; index < 10; index++) {
    const writer = new BatchWriter();
    writer.append(1, null, new TextEncoder().encode(`direct ${index}`));
    const batch = writer.finish();
    stampBatch(batch, crc32c);
    server.topic('t').partitions[0]?.append(batch);
  }
}

test('reports new partitions and reads them from the beginning, even if added while disconnected', async () => {
  const { server, produce, consume } = await setUp();
  const events: ConsumerEvent[] = [];
  const consumer = consume({ topics: ['t'], onEvent: (event) => events.push(event) });
  await consumer.ready();
  server.grow('t', 2);
  await produce(['second'], 't', 1);
  expect(await take(consumer, 1)).toEqual(['second']);
  server.isUp = false;
  server.dropAllConnections();
  server.grow('t', 3);
  server.isUp = true;
  await produce(['third'], 't', 2);
  expect(await take(consumer, 1)).toEqual(['third']);
  expect(events).toEqual([1, 2].map((partition) => ({ type: 'partition-added', topic: 't', partition, offset: 0 })));
});

test('keeps reading a topic that was recreated with fewer partitions', async () => {
  const { server, produce, client } = await setUp({ t: 3 });
  const events: ConsumerEvent[] = [];
  const consumer = client.consumer({ ...asText, topics: ['t'], onEvent: (event) => events.push(event) });
  await consumer.ready();
  server.isUp = false;
  server.dropAllConnections();
  server.replace('t', 1);
  server.isUp = true;
  await produce(['of the new one']);
  expect(await take(consumer, 1)).toEqual(['of the new one']);
  expect(events.map(({ type, partition }) => [type, partition])).toEqual([
    ['partition-removed', 1],
    ['partition-removed', 2],
    ['topic-recreated', 0],
  ]);
  server.grow('t', 2);
  await produce(['again'], 't', 1);
  expect(await take(consumer, 1)).toEqual(['again']);
});

test('throws on a corrupt batch and can read the following ones', async () => {
  const { server, produce, consume } = await setUp();
  await produce(['good']);
  await produce(['bad']);
  await produce(['good again']);
  const bytes = server.topic('t').partitions[0]?.batches[1]?.bytes;
  bytes?.set([0x7a], bytes.length - 2);
  const consumer = consume({ topics: ['t'], from: 'beginning' });
  await expect(take(consumer, 2)).rejects.toMatchObject({
    code: 'corrupt-data',
    message: expect.stringContaining('t-0 at offset 1'),
  });
  expect(await take(consumer, 1)).toEqual(['good again']);
});

test.each(['key', 'value'] as const)('a %s that cannot be deserialized gives an error with the record', async (part) => {
  const { client, produce } = await setUp();
  await produce(['skipped']);
  await client.producer().send({ topic: 't', partition: 0, key: 'k', value: 'v', headers: { h: 'x' } });
  const cause = new Error('no such field');
  const deserializer = {
    [`${part}Deserializer`]: () => {
      throw cause;
    },
    onError: rethrow,
  };
  const bytes = (value: string) => new TextEncoder().encode(value);
  const expectRecordError = async (read: () => Promise<unknown>) => {
    const error = (await read().catch((thrown: unknown) => thrown)) as RecordError;
    expect(error).toMatchObject({ name: 'RecordError', code: 'corrupt-data', topic: 't', partition: 0, offset: 1, cause });
    expect(error.reason).toBe(`t-0 at offset 1: the ${part} could not be deserialized: no such field`);
    const { key, value, headers } = error;
    expect([key, value, headers[0]?.value].map((field) => Uint8Array.from(field ?? []))).toEqual(['k', 'v', 'x'].map(bytes));
  };
  const [from, source] = [{ offset: 1 }, { topic: 't', partition: 0, ...deserializer }];
  const consume = () => client.consumer({ topics: [{ topic: 't', partitions: [0] }], from, ...deserializer });
  await expectRecordError(() => consume()[Symbol.asyncIterator]().next());
  await expectRecordError(async () => [...(await consume().batches().next()).value.records]);
  await expectRecordError(async () => [...(await lowLevel.fetch(client, { ...source, offset: 1 })).records]);
  await expectRecordError(() =>
    lowLevel
      .read(client, { ...source, from })
      [Symbol.asyncIterator]()
      .next(),
  );
});

test('stays at an invalid record while onError throws, and then skips only that record', async () => {
  const { client, produce } = await setUp();
  await produce(['1', 'x', '3']);
  let isStrict = true;
  const onError = (error: RecordError) => isStrict && rethrow(error);
  const consumer = client.consumer({ topics: ['t'], from: 'beginning', valueDeserializer: json.deserialize, onError });
  const records = consumer[Symbol.asyncIterator]();
  expect((await records.next()).value).toMatchObject({ value: 1 });
  for (const _ of [1, 2]) await expect(records.next()).rejects.toMatchObject({ code: 'corrupt-data', offset: 1 });
  expect(consumer.position('t', 0)?.offset).toBe(1);
  isStrict = false;
  expect((await records.next()).value).toMatchObject({ value: 3, offset: 2 });
});

test('a batch loop continues where a record loop stopped', async () => {
  const { client, produce } = await setUp();
  await produce(numbers(100));
  const consumer = client.consumer({ ...asText, topics: ['t'], from: 'beginning' });
  expect(await take(consumer, 7)).toEqual(numbers(7));
  const values: (string | null)[] = [];
  for await (const { records } of consumer.batches()) {
    values.push(...Array.from(records, ({ value }) => value));
    if (values.length === 93) break;
  }
  expect(values).toEqual(numbers(93, 7));
});

test('skips a batch with a malformed record when switching from records to batches', async () => {
  const { server, client } = await setUp();
  server.topic('t').partitions[0]?.append(batchWithMalformedRecord(['0', '1', '2'], 2));
  await client.producer().send({ topic: 't', partition: 0, value: 'next' });
  const consumer = client.consumer({ ...asText, topics: ['t'], from: 'beginning' });
  expect(await take(consumer, 2)).toEqual(['0', '1']);
  const batches = consumer.batches();
  await expect(batches.next()).rejects.toMatchObject({ code: 'corrupt-data' });
  for await (const { records } of batches) {
    expect(Array.from(records, ({ value }) => value)).toEqual(['next']);
    break;
  }
});

/** Builds a batch with a valid CRC in which one record has a wrong length. */
function batchWithMalformedRecord(values: readonly string[], index: number): Uint8Array {
  const writer = new BatchWriter();
  for (const value of values) writer.append(1, null, new TextEncoder().encode(value));
  const batch = writer.finish();
  // All records have the same size.
  const recordSize = (batch.length - 61) / values.length;
  batch[61 + index * recordSize] = 0x7e;
  stampBatch(batch, crc32c);
  return batch;
}

test('waits for a topic that is created later, while another consumer shares the connection', async () => {
  const { server, produce, consume } = await setUp();
  const consumer = consume({ topics: ['late'], from: 'beginning' });
  const other = consume({ topics: ['t'], from: 'beginning' });
  await sleep(5);
  server.create('late', 1);
  await produce(['x'], 'late');
  await produce(['y'], 't');
  expect([await take(consumer, 1), await take(other, 1)]).toEqual([['x'], ['y']]);
});

test('consumers of one client can read the same topic independently', async () => {
  const { server, client, produce, consume } = await setUp({ t: 1, u: 1 });
  await produce(numbers(100));
  await produce(numbers(10), 'u');
  const first = consume({ topics: ['t'], from: 'beginning' });
  const second = consume({ topics: ['t', 'u'], from: 'beginning' });
  const third = consume({ topics: ['u'], from: 'beginning' });
  expect(await take(first, 30)).toEqual(numbers(30));
  expect((await take(second, 110)).sort()).toEqual([...numbers(100), ...numbers(10)].sort());
  expect(await take(third, 10)).toEqual(numbers(10));
  expect(server.connectionsCount).toBe(1);
  server.dropAllConnections();
  await produce(['after']);
  expect(await take(first, 71)).toEqual([...numbers(70, 30), 'after']);
  expect(await take(second, 1)).toEqual(['after']);
  await second.close();
  expect(await take(consume({ topics: [{ topic: 't', from: { offset: 99 } }] }), 1)).toEqual(['99']);
  await client.close();
  await until(() => server.connectionsCount === 0);
});

test("assign moves to another consumer's topic and back, on the same connection", async () => {
  const { server, produce, consume } = await setUp({ t: 1, u: 1 });
  await produce(numbers(3), 't');
  await produce(numbers(3), 'u');
  const other = consume({ topics: ['u'], from: 'beginning' });
  const moving = consume({ topics: ['t'], from: 'beginning' });
  expect(await take(moving, 1)).toEqual(['0']);
  moving.assign(['u'], { from: 'beginning' });
  expect(await take(moving, 3)).toEqual(numbers(3));
  expect(await take(other, 3)).toEqual(numbers(3));
  moving.assign(['t'], { from: 'beginning' });
  expect(await take(moving, 3)).toEqual(numbers(3));
  moving.assign(['t'], { from: 'beginning' });
  expect(await take(moving, 3)).toEqual(numbers(3));
  expect(server.connectionsCount).toBe(1);
});

test('more consumers of one topic than the node allows requests in flight share one connection', async () => {
  const { server, produce, consume } = await setUp();
  const consumers = Array.from({ length: 90 }, () => consume({ topics: ['t'], from: 'beginning' }));
  await produce(numbers(3));
  for (const consumer of consumers) expect(await take(consumer, 3)).toEqual(numbers(3));
  expect(server.connectionsCount).toBe(1);
});

test('fails all operations when a different cluster appears at the same address', async () => {
  const { server, client, consume } = await setUp();
  const consumer = consume({ topics: ['t'] });
  await consumer.ready();
  const reading = take(consumer, 1);
  server.clusterId = 'another';
  server.dropAllConnections();
  await expect(reading).rejects.toMatchObject({ code: 'cluster-changed' });
  await expect(client.admin.ping()).rejects.toMatchObject({ code: 'cluster-changed' });
  // Consumers created afterwards fail too.
  await expect(take(consume({ topics: ['u'] }), 1)).rejects.toMatchObject({ code: 'cluster-changed' });
});

test('reconnects without waiting for its backoff when the network comes back', async () => {
  const server = new ModelServer();
  const { client, wake } = await connectToModel(server, { reconnect: { initialMs: 2 ** 29, maxMs: 2 ** 29 } });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  await sleep(20);
  server.isUp = true;
  wake();
  await until(() => client.isConnected);
});
