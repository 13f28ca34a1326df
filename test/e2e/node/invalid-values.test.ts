import { type Client, connect, defineTopic, RecordError } from '@millrace/client';
import { StreamSource } from '@millrace/client/internal/react/stream';
import * as lowLevel from '@millrace/client/low-level';
import { schemaRegistry } from '@millrace/client/registry';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { patience } from '../../support/history.js';
import { sharedNode } from '../../support/shared-nodes.js';

// Every reader, on topics in which some values are invalid. test/integration/sdk/group-consumer.test.ts has a group's commits.

let gateway: string;
let client: Client;

beforeAll(async () => {
  ({ gateway } = await sharedNode());
  client = await connect(gateway);
});
afterAll(() => client.close());

const from = 'beginning';
const stop = new Error('stop');

/** A topic of numbers with these values, each under its offset as the key. `invalid` has the offsets that `onError` got. */
async function setUp(name: string, values: readonly (string | Uint8Array)[], schema: z.ZodType<number> = z.number()) {
  const topic = defineTopic(name, { kind: 'state', partitions: 1, schema });
  await client.admin.ensureTopic(topic);
  const producer = client.producer();
  await Promise.all(values.map((value, offset) => producer.send({ topic: name, key: `${offset}`, value })));
  const invalid: number[] = [];
  const onError = (error: unknown) => void (error instanceof RecordError && invalid.push(error.offset));
  return { topic, producer, invalid, onError };
}

function watchWarnings() {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.map(([line]) => String(line));
}

type Values = Iterable<{ readonly value: unknown }> | AsyncIterable<{ readonly value: unknown }>;
type Options = { readonly onError?: (error: unknown) => void };

async function take(records: Values, count = 2): Promise<unknown[]> {
  const values: unknown[] = [];
  for await (const { value } of records) if (values.push(value) === count) break;
  return values;
}

async function* flattened(batches: AsyncIterable<{ readonly records: Values }>) {
  for await (const { records } of batches) yield* records;
}

function openStream(name: string, options: ConstructorParameters<typeof StreamSource>[2]) {
  const valueDeserializer = (bytes: Uint8Array | null) => z.number().parse(JSON.parse(Buffer.from(bytes ?? []).toString()));
  const source = new StreamSource(client, name, { ...options, valueDeserializer }, () => undefined);
  onTestFinished(() => source.close());
  return source;
}

type Numbers = Awaited<ReturnType<typeof setUp>>['topic'];

const readers: Record<string, (topic: Numbers, options: Options) => Promise<unknown[]>> = {
  consumer: (topic, options) => take(client.consumer({ topics: [topic], from, ...options })),
  batches: (topic, options) => take(flattened(client.consumer({ topics: [topic], from, ...options }).batches())),
  last: (topic, options) => take(client.consumer({ topics: [topic], from: { last: 3 }, ...options })),
  sampled: (topic, options) => take(client.consumer({ topics: [topic], from, sampleMs: 1000, ...options })),
  group: (topic, options) => take(client.consumer({ group: topic.name, topics: [topic], from, ...options })),
  groupBatches: (topic, options) =>
    take(flattened(client.consumer({ group: topic.name, topics: [topic], from, ...options }).batches())),
  async run(topic, options) {
    const consumer = client.consumer({ group: topic.name, topics: [topic], from, ...options });
    const values: unknown[] = [];
    await consumer.run({ eachMessage: ({ value }) => void (values.push(value) === 2 && consumer.close()) });
    return values;
  },
  queue: (topic, options) => take(client.queue({ group: topic.name, topics: [topic], from, ...options })),
  fetch: async (topic, options) => take((await lowLevel.fetch(client, { topic, partition: 0, offset: 0, ...options })).records),
  read: (topic, options) => take(lowLevel.read(client, { topic, partition: 0, ...options })),
  history: async (topic, options) => take((await client.history(topic, options)).records),
  async table(topic, options) {
    const table = client.table(topic, options);
    await table.ready();
    return [...table.values()].sort();
  },
  async useStream({ name }, options) {
    const source = openStream(name, { from, ...options });
    await expect.poll(() => source.read().status, patience).not.toBe('loading');
    if (source.read().status === 'closed') throw source.read().error;
    return take(source.read().records);
  },
};

test.for(Object.entries(readers))('%s reports an invalid value and goes on, unless onError throws', async ([name, read]) => {
  const values = ['1', '{', '3'];
  const warnings = watchWarnings();
  const { topic, invalid, onError } = await setUp(`${name}-reported`, values);
  expect([await read(topic, { onError }), invalid, warnings()]).toEqual([[1, 3], [1], []]);
  expect(await read((await setUp(`${name}-logged`, values)).topic, {})).toEqual([1, 3]);
  expect(warnings()).toEqual([expect.stringContaining(`${name}-logged-0 at offset 1: the value could not be deserialized`)]);
  const throwing = () => {
    throw stop;
  };
  await expect(read((await setUp(`${name}-stopped`, values)).topic, { onError: throwing })).rejects.toBe(stop);
});

test('a server replies to an invalid request and goes on, unless onError throws', async () => {
  const warnings = watchWarnings();
  const topic = defineTopic('doubling', { schema: z.number() });
  const request = (value: string) => client.request({ topic: topic.name, value });
  const server = client.serve({ topic, group: 'doubling' }, ({ value }) => 2 * value);
  await server.ready();
  await expect(request('{')).rejects.toThrow('the value could not be deserialized');
  expect([String.fromCharCode(...((await request('2')).value ?? [])), warnings().length]).toEqual(['4', 1]);
  await server.close();
  const onError = () => {
    throw stop;
  };
  const strict = client.serve({ topic, group: 'doubling', onError }, ({ value }) => value);
  await expect(request('{')).rejects.toThrow('the value could not be deserialized');
  await expect(strict.closed).rejects.toBe(stop);
});

test('a flood of invalid values is counted in the log, in short lines, and does not hold up a queue', async () => {
  const count = 2500;
  const { topic } = await setUp('flood', [...Array(count).fill('0'), '1'], z.number().min(1, `\n${'x'.repeat(2000)}`));
  const warnings = watchWarnings();
  const reader = await connect(gateway);
  expect(await take(reader.consumer({ topics: [topic], from }), 1)).toEqual([1]);
  await reader.close();
  const counts = warnings().map((line) => Number(/^millrace: (\d+) more errors .*'flood'/.exec(line)?.[1] ?? 1));
  expect(counts.reduce((sum, each) => sum + each)).toBe(count);
  expect(counts.length).toBeLessThan(count / 10);
  expect(warnings().filter((line) => line.length > 1100 || line.includes('\n'))).toEqual([]);
  const options = { from, prefetch: 500, retryDelayMs: 3_600_000, onError: () => undefined } as const;
  expect(await take(client.queue({ group: 'flood', topics: [topic], ...options }), 1)).toEqual([1]);
});

test('history and loadOlder get past whole pages of invalid values, and report each once', async () => {
  const { topic, invalid, onError } = await setUp('pages', ['0', '{', '{', '{', '4', '{', '{', '{']);
  const pages = [];
  let before: string | undefined;
  do {
    const page = await client.history(topic, { limit: 2, before, onError });
    pages.push(await take(page.records));
    before = page.before;
  } while (before !== undefined);
  expect(pages).toEqual([[], [4], [], [0]]);
  expect(invalid.splice(0)).toEqual([6, 7, 5, 2, 3, 1]);

  const source = openStream(topic.name, { from: { last: 2 }, onError });
  await expect.poll(() => source.read(), patience).toMatchObject({ status: 'live', hasOlder: true, error: { offset: 7 } });
  while (source.read().hasOlder) await source.read().loadOlder();
  expect(await take(source.read().records, 8)).toEqual([0, 4]);
  expect(invalid).toEqual([6, 7, 5, 2, 3, 1]);
});

test('a record is reported once if its batch is iterated twice, and not at all if it follows the range of a read', async () => {
  const { topic, invalid, onError } = await setUp('twice', ['1', '{']);
  const { value: batch } = await client
    .consumer({ topics: [topic], from, onError })
    .batches()
    .next();
  expect([await take(batch.records), await take(batch.records), invalid.splice(0)]).toEqual([[1], [1], [1]]);
  expect([await take(lowLevel.read(client, { topic, partition: 0, endOffset: 1, onError })), invalid]).toEqual([[1], []]);
});

test("an invalid value removes its key's row from a table, and a key that is not UTF-8 is left out", async () => {
  const { topic, producer, invalid, onError } = await setUp('rows', ['0', '1']);
  const table = client.table(topic, { onError });
  await table.ready();
  await producer.send({ topic: topic.name, key: '0', value: '"text"' });
  await producer.send({ topic: topic.name, key: Uint8Array.of(0xff), value: '3' });
  await table.ready();
  expect([[...table], invalid]).toEqual([[['1', 1]], [2, 3]]);
});

test('get and update reject an invalid value, and with onError treat its key as having none', async () => {
  const { topic, producer, invalid, onError } = await setUp('keys', ['{', '{', '{']);
  const rejection = { name: 'RecordError', offset: 0, hint: expect.stringContaining('onError') };
  await expect(client.get(topic, '0')).rejects.toMatchObject(rejection);
  await expect(client.update(topic, '0', () => 1)).rejects.toMatchObject(rejection);
  expect(await client.get(topic, '0', { onError })).toBeUndefined();
  expect(await client.update(topic, '0', () => undefined, { onError })).toBeUndefined();
  expect(await client.update(topic, '0', (old = 10) => old + 1, { onError })).toMatchObject({ value: 11 });
  await client.update(topic, '1', () => null, { onError });
  expect([await client.get(topic, '1'), invalid]).toEqual([undefined, [0, 0, 0, 1]]);

  const interrupted = async (old: number | undefined) => {
    if (old === undefined) await producer.send({ topic, key: '2', value: 20 });
    return (old ?? 0) + 1;
  };
  expect(await client.update(topic, '2', interrupted, { onError })).toMatchObject({ value: 21 });
});

test('update replaces or deletes a valid value that could not be written back', async () => {
  const producer = client.producer();
  const nested = defineTopic('nested', { kind: 'state', schema: z.unknown() });
  await client.admin.ensureTopic(nested);
  await producer.send({ topic: nested.name, key: 'a', value: '['.repeat(100_000) + ']'.repeat(100_000) });
  expect(await client.update(nested, 'a', () => 1)).toMatchObject({ value: 1 });

  const parsed = defineTopic('parsed', { kind: 'state', schema: z.string().transform((text) => JSON.parse(text)) });
  await producer.send({ topic: parsed, key: 'throws-again', value: '"{"' });
  await producer.send({ topic: parsed, key: 'changes-again', value: '"1"' });
  for (const key of ['throws-again', 'changes-again']) {
    await client.update(parsed, key, () => null);
    expect(await client.get(parsed, key)).toBeUndefined();
  }
});

test('a made-up schema ID affects only its record, but an unreachable registry skips nothing', async () => {
  const registry = schemaRegistry(gateway);
  const valid = (await registry.serializer({ topic: 'ids', schema: { type: 'AVRO', schema: '"int"' } }))(7) as Uint8Array;
  const madeUp = [Uint8Array.of(0, 127, 255, 255, 255, 2), Uint8Array.of(0, 255, 0, 0, 0, 2), new Uint8Array(18).fill(1)];
  const { invalid, onError } = await setUp('ids', [...madeUp, valid]);
  const read = (valueDeserializer: ReturnType<typeof registry.deserializer>) =>
    take(client.consumer({ topics: ['ids'], from, valueDeserializer, onError }), 1);
  const unreachable = schemaRegistry('127.0.0.1:1', { requestTimeoutMs: 50 });
  await expect(read(unreachable.deserializer())).rejects.toMatchObject({ retriable: true });
  expect([await read(registry.deserializer()), invalid]).toEqual([[7], [0, 1, 2]]);
});
