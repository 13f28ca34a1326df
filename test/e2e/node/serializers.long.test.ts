import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Client, connect } from '@millrace/client';
import { schemaTypes } from '@millrace/client/internal/registry/schema';
import { fetch } from '@millrace/client/low-level';
import { type SchemaRegistry, schemaRegistry } from '@millrace/client/registry';
import { start, Topology } from '@millrace/streams';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { commandsAt, jsonLinesOf } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { countersSchema, order, orderSchema } from '../../support/order-schemas.js';
import { smallInternalTopics } from '../../support/transactions.js';

const patiently = { timeout: 50_000 };
let node: RunningNode;
let client: Client;
let registry: SchemaRegistry;

removeDirectoriesAfterwards();
beforeAll(async () => {
  node = await startNode(await newDirectory(), [...smallInternalTopics]);
  client = await connect(node.gateway);
  registry = schemaRegistry(node.gateway);
});
afterAll(async () => {
  await client?.close();
  killAll();
});

/** Writes a record with a schema that has exactly the value's fields. */
async function send(topic: string, value: Record<string, number>, key = 'key'): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions: 1 });
  const valueSerializer = await registry.serializer({ topic, schema: countersSchema(...Object.keys(value)) });
  await client.producer({ valueSerializer }).send({ topic, key, value });
}

test.each(schemaTypes)('%s: keys, values and tombstones round-trip', async (type) => {
  const [topic, schema] = [type, await orderSchema(registry, type)];
  await client.admin.createTopic(topic, { partitions: 1 });
  const keySerializer = await registry.serializer({ topic, isKey: true, schema });
  const valueSerializer = await registry.serializer({ topic, subjectNameStrategy: 'topic-record', schema });
  expect([keySerializer.subject, valueSerializer.subject]).toEqual([
    `${type}-key`,
    type === 'JSON' ? 'JSON-Order' : `${type}-shop.Order`,
  ]);
  for (const value of [order, null]) await client.producer({ keySerializer, valueSerializer }).send({ topic, key: order, value });
  const keyDeserializer = registry.deserializer({ longs: 'number' });
  const valueDeserializer = registry.deserializer({ longs: 'number', readerSchema: schema });
  const { records } = await fetch(client, { topic, partition: 0, offset: 0, keyDeserializer, valueDeserializer });
  expect([...records]).toMatchObject([
    { key: order, value: order },
    { key: order, value: null },
  ]);
  await expect(registry.serializer({ topic, schema, autoRegister: false })).rejects.toMatchObject({ errorCode: 40401 });
});

test('an unknown ID fails only its own record, and is looked up again for a later one', async () => {
  const topic = 'unknown';
  await client.admin.createTopic(topic, { partitions: 1 });
  const nextId = (await registry.register('unknown-value', countersSchema('before'))) + 1;
  await client.producer().send({ topic, value: Uint8Array.of(0, 0, 0, 0, nextId, 0) });
  const onError = vi.fn();
  const consumer = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: registry.deserializer(), onError });
  const next = consumer[Symbol.asyncIterator]().next();
  await expect.poll(() => String(onError.mock.calls), { timeout: 60_000 }).toContain(`schema ${nextId} is not in the registry`);
  await send(topic, { after: 1 });
  expect((await registry.getVersion('unknown-value')).id).toBe(nextId);
  expect((await next).value).toMatchObject({ value: { after: 1 } });
});

test('a batch with thousands of unknown IDs costs a bounded number of lookups, and its valid record is read', async () => {
  const valid = (await registry.serializer({ subject: 'among-junk', schema: countersSchema('valid') }))({ valid: 1 });
  const junk = Array.from({ length: 5_000 }, (_, index) => Uint8Array.of(0, 1, 0, index >> 8, index));
  const counted = schemaRegistry(node.gateway);
  const [lookups, deserialize] = [vi.spyOn(counted, 'getSchema'), counted.deserializer()];
  await deserialize.prepare(
    [...junk, valid].map((value) => ({ topic: 'junk', key: null, value, headers: [] })),
    'value',
  );
  expect(deserialize(valid)).toEqual({ valid: 1 });
  expect(lookups).toHaveBeenCalledTimes(101);
});

test('a URL that is not a registry, or an invalid reader schema, stops a consumer at its position', async () => {
  await send('stopped', { a: 1 });
  const wrongUrl = schemaRegistry(new URL('/elsewhere', node.url).href).deserializer();
  for (const valueDeserializer of [wrongUrl, registry.deserializer({ readerSchema: { type: 'AVRO', schema: '"nope"' } })]) {
    const consumer = client.consumer({ topics: ['stopped'], from: 'beginning', valueDeserializer });
    await expect(consumer[Symbol.asyncIterator]().next()).rejects.toMatchObject({ retriable: false });
    expect(consumer.position('stopped', 0)?.offset).toBe(0);
    await consumer.close();
  }
});

describe('when a new schema appears while the registry is unreachable', () => {
  /** A registry client behind a proxy that can drop its connections. */
  async function unreliableRegistry(requestTimeoutMs: number) {
    const link = { isDown: false, dropped: 0 };
    const proxy = createServer((incoming, response) => {
      if (link.isDown) {
        link.dropped++;
        incoming.socket.destroy();
        return;
      }
      const options = { method: incoming.method, headers: { 'content-type': 'application/json' } };
      const forwarded = request(new URL(incoming.url ?? '', node.url), options, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode ?? 500)),
      );
      incoming.pipe(forwarded.on('error', () => response.destroy()));
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    return { link, unreliable: schemaRegistry(`127.0.0.1:${(proxy.address() as AddressInfo).port}`, { requestTimeoutMs }) };
  }

  test('consumers, groups, queues, tables and Streams skip nothing', async () => {
    const topic = 'outage';
    await send(topic, { a: 1 }, 'first');
    const { link, unreliable } = await unreliableRegistry(1_000);
    const failed = new Set<string>();
    const deserializerOf = (name: string) => {
      const deserialize = unreliable.deserializer<{ a: number }>();
      const { prepare } = deserialize;
      const noteFailure = (error: unknown) => {
        if (link.isDown) failed.add(name);
        throw error;
      };
      return Object.assign(deserialize, {
        prepare: (...args: Parameters<typeof prepare>) => prepare(...args).catch(noteFailure),
      });
    };
    const seen: Record<string, unknown[]> = { consumer: [], group: [], queue: [], table: [], streams: [] };
    const optionsOf = (name: string) =>
      ({ topics: [topic], from: 'beginning', valueDeserializer: deserializerOf(name) }) as const;

    const consumer = client.consumer(optionsOf('consumer'));
    const consume = async (): Promise<void> => {
      try {
        for await (const { value } of consumer) seen['consumer']?.push(value.a);
      } catch (error) {
        expect(error).toMatchObject({ retriable: true });
        await consume();
      }
    };
    void consume();
    void client
      .consumer({ ...optionsOf('group'), group: 'group' })
      .run({ eachMessage: ({ value }) => void seen['group']?.push(value.a) });
    void client
      .queue({ ...optionsOf('queue'), group: 'queue' })
      .run({ eachMessage: ({ value }) => void seen['queue']?.push(value.a) });
    client
      .table(topic, { valueDeserializer: deserializerOf('table') })
      .on('change', ({ value }) => seen['table']?.push(value?.a));
    const topology = new Topology({ onError: 'skip' });
    const value = { serialize: await registry.serializer({ topic }), deserialize: deserializerOf('streams') };
    topology.stream<string, { a: number }>(topic, { value }).peek(({ a }) => void seen['streams']?.push(a));
    await run(topology, 'outage');

    await expect.poll(() => Object.values(seen), patiently).toEqual(Array(5).fill([1]));
    link.isDown = true;
    await send(topic, { a: 2, b: 0 }, 'second');
    await send(topic, { a: 3 }, 'third');
    await expect.poll(() => failed, patiently).toEqual(new Set(Object.keys(seen)));
    expect(Object.values(seen)).toEqual(Array(5).fill([1]));
    link.isDown = false;
    await expect.poll(() => Object.values(seen), patiently).toEqual(Array(5).fill([1, 2, 3]));
  });

  test('a fetch waits for it, and closing a consumer does not', async () => {
    const topic = 'waiting';
    await send(topic, { a: 1 });
    const { link, unreliable } = await unreliableRegistry(3_600_000);
    link.isDown = true;
    const consumer = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: unreliable.deserializer() });
    const next = consumer[Symbol.asyncIterator]().next();
    await expect.poll(() => link.dropped, patiently).toBeGreaterThan(0);
    await consumer.close();
    expect((await next).done).toBe(true);
    link.dropped = 0;
    const fetching = fetch(client, { topic, partition: 0, offset: 0, valueDeserializer: unreliable.deserializer() });
    await expect.poll(() => link.dropped, patiently).toBeGreaterThan(1);
    link.isDown = false;
    expect([...(await fetching).records]).toMatchObject([{ value: { a: 1 } }]);
  });
});

async function run(topology: Topology, applicationId: string, directory?: string) {
  const options = {
    applicationId,
    bootstrap: node.gateway,
    stateDirectory: directory ?? (await newDirectory()),
    onEvent: () => undefined,
  };
  const application = await start(topology, options);
  onTestFinished(() => application.close());
  return application;
}

test('Streams reads state of an older schema from its disk, and of a newer one from the changelog', async () => {
  const [topic, directory] = ['sums', await newDirectory()];
  const serdeOf = (...fields: string[]) => registry.serde<{ a: number }>({ topic, schema: countersSchema(...fields) });
  const addOne = async (value: Awaited<ReturnType<typeof serdeOf>>, expected: number, stateDirectory?: string) => {
    await send(topic, { a: 1 });
    const [topology, sums] = [new Topology(), [] as unknown[]];
    const table = topology
      .stream(topic, { value })
      .groupByKey()
      .reduce((sum, { a }) => ({ a: sum.a + a }), { name: 'sums', value });
    table.toStream().peek((sum) => void sums.push(sum?.a));
    const application = await run(topology, 'sums', stateDirectory);
    await expect.poll(() => sums, patiently).toEqual([expected]);
    await application.close();
  };
  const older = await serdeOf('a', 'older');
  await addOne(older, 1, directory);
  await addOne(await serdeOf('a', 'newer'), 2, directory);
  await addOne(older, 3);
});

test('Streams does not forward the ID header of a value that it serializes anew', async () => {
  const topic = 'headers';
  for (const name of [topic, 'forwarded']) await client.admin.createTopic(name, { partitions: 1 });
  const value = await registry.serde({ topic, schema: countersSchema('a') });
  const bytes = value.serialize({ a: 7 }) as Uint8Array;
  await client
    .producer()
    .send({ topic, value: bytes.subarray(5), headers: { __value_schema_id: bytes.subarray(0, 5), trace: '1' } });
  const topology = new Topology();
  topology.stream(topic, { value }).to('forwarded');
  await run(topology, 'headers');
  const output = client.consumer({ topics: ['forwarded'], from: 'beginning', valueDeserializer: registry.deserializer() });
  expect((await output[Symbol.asyncIterator]().next()).value).toMatchObject({ value: { a: 7 }, headers: [{ name: 'trace' }] });
});

test('produce encodes and consume decodes, while other binary data and copies keep their bytes', async () => {
  const { out } = commandsAt(node.gateway);
  for (const name of ['cli', 'copy']) await client.admin.createTopic(name, { partitions: 1 });
  const id = await registry.register('cli-value', await orderSchema(registry, 'AVRO'));
  const large = { ...order, price: { cents: '9007199254740993' } };
  await out(['produce', 'cli', '--subject', 'cli-value'], `${JSON.stringify(large)}\n`);
  const lookalikes = ['\0\0\0\0\0\0\0\x07', '\0abcdefg', `\0\0\0\0${String.fromCharCode(id)}junk`];
  for (const value of lookalikes) await client.producer().send({ topic: 'cli', value });
  const consume = ['consume', 'cli', '--from', 'beginning', '--max', '4'];
  expect(await out(consume)).toBe(`${[JSON.stringify(large), ...lookalikes].join('\n')}\n`);
  const printed = await out([...consume, '--json']);
  expect(jsonLinesOf(printed).map((line) => line['decodedValue'])).toEqual([large, undefined, undefined, undefined]);
  await out(['produce', 'copy', '--json'], printed);
  const valuesOf = async (topic: string) =>
    [...(await fetch(client, { topic, partition: 0, offset: 0 })).records].map(({ value }) => value);
  expect(await valuesOf('copy')).toEqual(await valuesOf('cli'));
});
