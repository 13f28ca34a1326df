import { type Client, type ConsumerRecord, connect, type HistoryOptions, type RecordFilter } from '@millrace/client';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { eagerCleaner, eagerCompaction } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { asText, consumeToEnd, merged, openStream, patience, placesOf, type Text } from '../../support/history.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { randomRuns } from '../../support/random-runs.js';

let client: Client;
let cli: ReturnType<typeof commandsAt>;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const { gateway } = await startNode(await newDirectory(), eagerCleaner);
  client = await connect(gateway);
  cli = commandsAt(gateway, [], runInProcess);
});
afterAll(async () => {
  await client.destroy();
  await killAll();
});

const startMs = Date.now() - 3_600_000;
const valuesOf = (records: readonly ConsumerRecord<Text, Text>[]) => records.map(({ value }) => value?.trim()).join(' ');

const contentOf = (record: ConsumerRecord<Text, Text>) => ({
  ...record,
  headers: record.headers.map(({ value }) => value?.join()),
});

/** Creates a topic, and returns a function that writes the numbers of a range. They go round the partitions, and two keys. */
async function create(topic: string, partitions: number, size = 0) {
  await client.admin.createTopic(topic, { partitions });
  const producer = client.producer();
  return (from: number, until: number) =>
    Promise.all(
      Array.from({ length: until - from }, (_, index) => {
        const n = from + index;
        const key = n % 2 === 0 ? 'even' : 'odd';
        return producer.send({ topic, partition: n % partitions, key, value: `${n}`.padEnd(size), timestamp: startMs + n });
      }),
    );
}

const aRecord = fc.record({
  partition: fc.nat(3),
  key: fc.constantFrom('a1', 'a2', 'a3', 'b1', 'b2', 'c'),
  delayMs: fc.oneof({ arbitrary: fc.constant(0), weight: 4 }, fc.nat(40)),
  size: fc.oneof({ arbitrary: fc.nat(50), weight: 20 }, fc.constantFrom(70_000, 400_000)),
  color: fc.constantFrom('red', 'green', 'green', 'green'),
});
const aWrite = fc.record({
  records: fc.array(aRecord, { minLength: 1, maxLength: 30, size: 'max' }),
  end: fc.constantFrom('plain', 'gzip', 'commit', 'abort'),
});
const filters: readonly (RecordFilter | undefined)[] = [
  undefined,
  { keys: ['c'] },
  { keyPrefixes: ['a'] },
  { headers: { color: 'red' } },
  { keyPrefixes: ['b'], headers: { color: 'green' } },
  { keys: ['none'] },
];

test('pages, consumers and streams agree with a plain consumer, with any timestamps, transactions, compaction and filters', async () => {
  const writes = fc.array(aWrite, { minLength: 4, maxLength: 12 });
  const transactional = client.producer({ transactionalId: 'model' });
  const producers = { plain: client.producer(), gzip: client.producer({ compression: 'gzip' }) };
  let topicsCount = 0;
  const property = fc.property(writes, fc.integer({ min: 1, max: 40 }), async (writes, limit) => {
    const topic = `model-${topicsCount++}`;
    const isCompacted = topicsCount % 3 === 0;
    await client.admin.createTopic(topic, { partitions: 4, configs: isCompacted ? eagerCompaction : {} });
    let count = 0;
    for (const { records, end } of writes) {
      const sent = records.map(({ partition, key, delayMs, size, color }) => {
        const timestamp = startMs + Math.floor(count++ / 3) - delayMs;
        return { topic, partition, key, value: `${count}`.padEnd(size), timestamp, headers: { color } };
      });
      if (end === 'plain' || end === 'gzip') await Promise.all(sent.map((record) => producers[end].send(record)));
      else {
        const ending = transactional.transaction(async (transaction) => {
          await Promise.all(sent.map((record) => transaction.send(record)));
          if (end === 'abort') throw new Error('aborted');
        });
        await (end === 'abort' ? expect(ending).rejects.toThrow('aborted') : ending);
      }
    }
    const endsOf = async (isolation: 'read_committed' | 'read_uncommitted') =>
      (await client.admin.listOffsets(topic, 'end', [], { isolation })).map(({ offset }) => offset).join();
    await expect.poll(async () => (await endsOf('read_committed')) === (await endsOf('read_uncommitted')), patience).toBe(true);
    const cleanedOffsets = async () =>
      (await client.admin.describeTopic(topic)).usage
        .toSorted((a, b) => a.partition - b.partition)
        .map(({ compaction }) => compaction?.cleanedOffset ?? 0)
        .join();
    if (isCompacted) await expect.poll(cleanedOffsets, patience).toBe(await endsOf('read_committed'));
    else if (topicsCount % 3 === 1)
      await client.admin.deleteRecords(topic, 0, Number.parseInt(await endsOf('read_committed'), 10) >> 1);
    for (const filter of filters) {
      const all = merged(await consumeToEnd(client, topic, { from: 'beginning', filter }));
      const options: HistoryOptions<Text, Text> = { ...asText, filter, limit };
      for (let before: string | undefined, end = all.length; end === all.length || end > 0; end -= limit) {
        const page = await client.history(topic, { ...options, before });
        expect(page.records.map(contentOf)).toEqual(all.slice(Math.max(0, end - limit), end).map(contentOf));
        expect(page.before !== undefined).toBe(end > limit);
        before = page.before;
      }
      const newest = placesOf(all.slice(-limit));
      expect(placesOf(merged(await consumeToEnd(client, topic, { from: { last: limit }, filter })))).toEqual(newest);
      const stream = await openStream(client, topic, { from: 'beginning', limit, filter });
      expect(placesOf(stream.read().records)).toEqual(newest);
      await stream.read().loadOlder();
      expect(placesOf(stream.read().records)).toEqual(placesOf(all.slice(-2 * limit)));
      expect(stream.read().hasOlder).toBe(all.length > 2 * limit);
      stream.close();
    }
  });
  await fc.assert(property, { numRuns: randomRuns(3), endOnFailure: true });
});

test('older pages ignore later records and partitions, and a token fails on another topic', async () => {
  const write = await create('paged', 3);
  await write(0, 10);
  const first = await client.history('paged', { ...asText, limit: 4 });
  await write(10, 20);
  await client.admin.createPartitions('paged', 5);
  await client.producer().send({ topic: 'paged', partition: 4, value: 'new', timestamp: startMs });
  const second = await client.history('paged', { ...asText, before: first.before });
  expect([valuesOf(first.records), valuesOf(second.records), second.before]).toEqual(['6 7 8 9', '0 1 2 3 4 5', undefined]);
  await create('other', 3);
  expect(await client.history('other')).toEqual({ records: [], before: undefined });
  await expect(client.history('other', { before: first.before })).rejects.toMatchObject({ code: 'stale-topic-id' });
  await expect(client.history('missing')).rejects.toMatchObject({ code: 'unknown-topic', retriable: false });
  await expect(client.history('paged', { before: 'x' })).rejects.toThrow('before must be');
  await expect(client.history('paged', { limit: -1 })).rejects.toThrow('limit must be');
});

test('a consumer counts in each topic and among its partitions, continues with new records, and resumes', async () => {
  const [write, writeOther] = await Promise.all([create('counted', 3), create('second', 1)]);
  await Promise.all([write(0, 12), writeOther(100, 110)]);
  const read = async (options: object) => valuesOf(await consumeToEnd(client, 'counted', options));
  expect(await read({ from: { last: 0 } })).toBe('');
  expect(await read({ topics: [{ topic: 'counted', partitions: [0, 1] }], from: { last: 3 } })).toBe('7 9 10');
  const each = [0, 1].map((partition) => ({ partition, from: { last: 2 } }));
  expect(await read({ topics: [{ topic: 'counted', partitions: each }] })).toBe('6 9 7 10');
  const consumer = client.consumer({ topics: ['counted', 'second'], from: { last: 3 }, ...asText });
  const take = async (count: number) => {
    const records = [];
    for await (const record of consumer) if (records.push(record) === count) break;
    return valuesOf(records.sort((a, b) => a.timestamp - b.timestamp));
  };
  expect(await take(6)).toBe('9 10 11 107 108 109');
  const resumeToken = consumer.resumeToken();
  await write(12, 14);
  expect(await take(2)).toBe('12 13');
  expect((await read({ resumeToken, from: { last: 3 } })).split(' ').sort()).toEqual(['12', '13']);
  consumer.seek('counted', 2, { last: 2 });
  expect(await take(2)).toBe('8 11');
  await consumer.close();
  expect(() => client.consumer({ group: 'g', topics: ['counted'], from: { last: 1 } } as never)).toThrow('without a group');
  expect(() => client.consumer({ topics: ['counted'], from: { last: 1.5 } })).toThrow('last must be');
});

test('records that exceed a page, or the buffer of a consumer, all arrive', async () => {
  await (await create('large', 3, 100_000))(0, 40);
  const expected = Array.from({ length: 35 }, (_, index) => 5 + index).join(' ');
  expect(valuesOf((await client.history('large', { ...asText, limit: 35 })).records)).toBe(expected);
  for (const maxBufferedBytes of [1, 8 << 20])
    expect(valuesOf(merged(await consumeToEnd(client, 'large', { from: { last: 35 }, maxBufferedBytes })))).toBe(expected);
});

test('a stream keeps the newest records by timestamp, and loads those that its limit has removed', async () => {
  const write = await create('streamed', 4);
  await write(0, 40);
  const stream = await openStream(client, 'streamed', { from: 'beginning', limit: 3 });
  const fromEnd = await openStream(client, 'streamed', { limit: 2 });
  expect(valuesOf(stream.read().records)).toBe('37 38 39');
  await write(40, 80);
  await expect.poll(() => valuesOf(stream.read().records), patience).toBe('77 78 79');
  await Promise.all([stream.read().loadOlder(), stream.read().loadOlder()]);
  await write(80, 81);
  await expect.poll(() => valuesOf(stream.read().records), patience).toBe('75 76 77 78 79 80');
  await expect.poll(() => valuesOf(fromEnd.read().records), patience).toBe('79 80');
  await fromEnd.read().loadOlder();
  expect(valuesOf(fromEnd.read().records)).toBe('77 78 79 80');
});

test('--from -N counts the records that match, in the whole topic', async () => {
  await (await create('printed', 3))(0, 20);
  const print = async (...options: string[]) => linesOf(await cli.out(['consume', 'printed', '--from', '-3', ...options]));
  expect(await Promise.all([print('--key', 'even', '--until', 'end'), print('--search', 'key=odd')])).toEqual([
    ['14', '16', '18'],
    ['15', '17', '19'],
  ]);
});
