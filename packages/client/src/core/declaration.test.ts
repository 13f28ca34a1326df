import { expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import * as lowLevel from '../low-level/index.js';
import { useKey, useStream, useTable } from '../react/index.js';
import { serializeDeclared, withDeserializers } from './declaration.js';
import { bytes, type Client, type ConsumerRecord, type Deserializer, defineTopic, json, type Table, text } from './index.js';
import { deserializersOf } from './serde.js';
import { type DeclaredTopic, withNames } from './topic.js';

const stock = defineTopic('stock', { kind: 'state', schema: z.object({ count: z.number() }) });
const orders = defineTopic('orders', {
  schema: z.object({
    items: z.array(z.object({ price: z.number().transform((euros) => euros * 100) })),
    note: z.string().default(''),
  }),
});
const notes = defineTopic<{ text: string }>('notes', { kind: 'jobs' });
const quotes = defineTopic('quotes', { schema: z.string(), reply: z.number().transform(String) });
const files = defineTopic('files', { valueSerializer: bytes.serialize, valueDeserializer: bytes.deserialize });

const read = (topic: DeclaredTopic, stored: Uint8Array | null) =>
  deserializersOf(withDeserializers({}, [topic])).value(stored, topic.name);

test('a topic stores the input, and a reader gets the output', () => {
  const stored = serializeDeclared(orders, { items: [{ price: 2 }] });
  expect(json.deserialize(stored)).toEqual({ items: [{ price: 2 }] });
  expect(read(orders, stored)).toEqual({ items: [{ price: 200 }], note: '' });
  expect(read(files, serializeDeclared(files, Uint8Array.of(255)))).toEqual(Uint8Array.of(255));
});

test('an invalid value is rejected with its path, and so is one that is valid only until it is JSON', () => {
  expect(() => serializeDeclared(orders, { items: [{ price: '2' }] })).toThrow(/schema of topic 'orders': items\.0\.price: /);
  expect(() => serializeDeclared(defineTopic('t', { schema: z.date() }), new Date())).toThrow('received string');
  expect(() => serializeDeclared(notes, () => 1)).toThrow('must be JSON, not a function');
  const dates = defineTopic('t', { schema: z.coerce.date() });
  expect(read(dates, serializeDeclared(dates, new Date(5)))).toEqual(new Date(5));
});

test('null passes as a tombstone on a compacted topic, and is left to the schema elsewhere', () => {
  const compacted = defineTopic('t', { schema: z.string(), configs: { 'cleanup.policy': 'compact' } });
  for (const topic of [stock, compacted, notes, defineTopic('t', { schema: z.string().nullable() })])
    expect([serializeDeclared(topic, null), read(topic, null)]).toEqual([null, null]);
  expect(() => serializeDeclared(orders, null)).toThrow('null deletes a key only on a state topic');
  expect(() => read(orders, null)).toThrow('does not match');
  expect(() => read(stock, text.serialize('null', ''))).toThrow('does not match');
});

test('an asynchronous schema gives a clear error and no unhandled rejection', () => {
  const schema = { '~standard': { validate: () => Promise.reject(new Error('late')) } };
  expect(() => serializeDeclared(defineTopic('t', { schema }), 1)).toThrow('use a synchronous schema');
});

test('a declaration is plain data, and its options are checked', () => {
  expect(withNames({ topics: [{ topic: structuredClone(notes) }, 'a'], keys: undefined })).toStrictEqual({
    topics: [{ topic: 'notes' }, 'a'],
    keys: undefined,
  });
  // @ts-expect-error
  expect(() => defineTopic('t', { kind: 'table' })).toThrow("kind must be one of 'events', 'state', 'jobs'");
  // @ts-expect-error
  expect(() => defineTopic('t', { schema: { type: 'object' } })).toThrow('must be a Standard Schema');
});

test("each topic's records are prepared by its own deserializer", async () => {
  const prepared: string[] = [];
  const preparing = (name: string): Deserializer<string> =>
    Object.assign(() => name, { prepare: async () => void prepared.push(name) });
  const topic = defineTopic('t', { valueDeserializer: preparing('declared') });
  const { key, value } = deserializersOf(withDeserializers({ valueDeserializer: preparing('option') }, [topic, notes, 'other']));
  for (const name of ['t', 'notes', 'other'])
    await value.prepare?.([{ topic: name, key: null, value: null, headers: [] }], 'value');
  expect([prepared, key.prepare]).toEqual([['declared', 'option'], undefined]);
});

type Stock = { count: number };
type Order = { items: { price: number }[]; note: string };
type RecordOf<Reader> = Reader extends AsyncIterable<ConsumerRecord<infer Key, infer Value>> ? [Key, Value] : never;
const recordOf = <Reader>(_: Reader) => expectTypeOf<RecordOf<Reader>>();

// The type checker runs this test.
test('every call infers the types of a declaration', () => {
  const check = async (client: Client) => {
    const producer = client.producer();
    await producer.send({ topic: orders, value: { items: [] } });
    await producer.send({ topic: stock, key: 'lamp', value: null });
    await producer.send({ topic: 'name', value: 'text' });
    // @ts-expect-error
    await producer.send({ topic: stock, key: 'lamp', value: { count: '1' } });
    // @ts-expect-error
    await producer.write({ topic: notes, value: 'text' });
    // @ts-expect-error
    await producer.send({ topic: 'name', value: { count: 1 } });
    await client.producer({ transactionalId: 'id' }).transaction(async (tx) => {
      await tx.send({ topic: notes, value: { text: '' } });
      // @ts-expect-error
      await tx.send({ topic: notes, value: {} });
    });

    expectTypeOf(await client.get(stock, 'lamp')).toEqualTypeOf<ConsumerRecord<string, Stock> | undefined>();
    expectTypeOf(await client.get('name', 'lamp')).toEqualTypeOf<ConsumerRecord<Uint8Array, Uint8Array> | undefined>();
    expectTypeOf(client.table(stock)).toEqualTypeOf<Table<string, Stock>>();
    expectTypeOf(await client.update(stock, 'lamp', (old) => ({ count: (old?.count ?? 0) + 1 }))).toEqualTypeOf<
      ConsumerRecord<string, Stock> | undefined
    >();
    // @ts-expect-error
    await client.update(stock, 'lamp', () => ({ count: '1' }));
    await producer.send({ topic: stock, key: 'lamp', value: { count: 1 }, ifOffset: null });
    expectTypeOf(client.table(files)).toEqualTypeOf<Table<string, Uint8Array>>();
    expectTypeOf(client.table('name')).toEqualTypeOf<Table<string, Uint8Array>>();
    expectTypeOf(useTable(stock).data).toEqualTypeOf<ReadonlyMap<string, Stock>>();
    expectTypeOf(useStream(orders).records).toEqualTypeOf<readonly ConsumerRecord<string | null, Order>[]>();
    expectTypeOf(useKey(stock, 'lamp').value).toEqualTypeOf<Stock | undefined>();

    recordOf(client.consumer({ topics: [orders] })).toEqualTypeOf<[string | null, Order]>();
    recordOf(client.consumer({ topics: [{ topic: stock, from: 'end' }] })).toEqualTypeOf<[string, Stock | null]>();
    recordOf(client.consumer({ topics: [orders, notes] })).toEqualTypeOf<[string | null, Order | { text: string }]>();
    recordOf(client.consumer({ group: 'g', topics: [stock, orders] })).toEqualTypeOf<[string | null, Order | Stock | null]>();
    recordOf(client.consumer({ group: 'g', topics: [/a/] })).toEqualTypeOf<[Uint8Array | null, Uint8Array | null]>();
    recordOf(client.consumer({ topics: [orders, 'name'], valueDeserializer: json.deserialize<number> })).toEqualTypeOf<
      [string | Uint8Array | null, Order | number]
    >();
    recordOf(client.queue({ group: 'g', topics: [notes] })).toEqualTypeOf<[string | null, { text: string }]>();
    recordOf(lowLevel.read(client, { topic: orders, partition: 0 })).toEqualTypeOf<[string | null, Order]>();
    expectTypeOf((await client.history(orders)).records).toEqualTypeOf<ConsumerRecord<string | null, Order>[]>();
    const { records } = await lowLevel.fetch(client, { topic: orders, partition: 0, offset: 0 });
    expectTypeOf(records).toEqualTypeOf<Iterable<ConsumerRecord<string | null, Order>>>();

    client.serve({ topic: quotes, group: 'g' }, ({ value }) => value.length);
    // @ts-expect-error
    client.serve({ topic: quotes, group: 'g' }, ({ value }) => value);
    expectTypeOf((await client.request({ topic: quotes, value: 'lamp' })).value).toEqualTypeOf<string>();
    // @ts-expect-error
    await client.request({ topic: quotes, value: 1 });
  };
  expect(check).toBeDefined();
});

// The type checker runs this test.
test('a record that would always be rejected is a type error', () => {
  const check = async (client: Client, either: typeof stock | typeof notes) => {
    const producer = client.producer();
    const keyless = { topic: stock, value: { count: 1 } };
    const keyed = { ...keyless, key: 'lamp' };
    await client.send(keyed);
    await client.schedule(keyed, { delayMs: 1 });
    await client.send({ topic: either, value: null });
    // @ts-expect-error A state record needs a key.
    await client.send(keyless);
    // @ts-expect-error
    await client.send({ ...keyless, key: null });
    // @ts-expect-error
    await client.send({ ...keyless, ifOffset: 7 });
    // @ts-expect-error
    await producer.send(keyless);
    // @ts-expect-error
    await producer.write(keyless);
    // @ts-expect-error
    await client.schedule(keyless, { delayMs: 1 });
    // @ts-expect-error
    await client.request(keyless);
    // @ts-expect-error Only `send` reports a conflict.
    await producer.write({ ...keyed, ifOffset: 7 });
    await client.producer({ transactionalId: 'id' }).transaction(async (tx) => {
      await tx.send(keyed);
      // @ts-expect-error
      await tx.send(keyless);
      // @ts-expect-error
      await tx.write(keyless);
      // @ts-expect-error A transaction has no conditional writes.
      await tx.send({ ...keyed, ifOffset: 7 });
      // @ts-expect-error
      await tx.write({ ...keyed, ifOffset: 7 });
    });
  };
  expect(check).toBeDefined();
});
