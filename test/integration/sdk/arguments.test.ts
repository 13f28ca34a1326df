import { connect, InvalidArgumentError, json } from '@millrace/client';
import { fetch, read } from '@millrace/client/low-level';
import { expect, expectTypeOf, test } from 'vitest';
import { connectToModel } from './model-client.js';
import { ModelServer } from './model-server.js';

// Calls the SDK as plain JavaScript can: with options and argument shapes that its types forbid.

// biome-ignore lint/suspicious/noExplicitAny: these calls must get past the type checker
type Untyped = any;
type Call = (client: Untyped) => unknown;

const untypedConnect: Untyped = connect;
const untyped: Untyped = { fetch, read };
const send = (record: unknown) => (client: Untyped) => client.producer().send(record);
const consumer = (client: Untyped) => client.consumer({ topics: ['t'] });
const partition = { topic: 't', partition: 0 };

test.each<readonly [string, Call]>([
  ['connect: brokers is not supported; pass the gateway address', () => untypedConnect({ brokers: ['a:9092'] })],
  ['connect: the address must be a string or an array of strings', () => untypedConnect([9080])],
  ['connect: the list of addresses is empty', () => untypedConnect([])],
  ["connect: unknown option 'clientID'; did you mean 'clientId'?", () => untypedConnect('a:1', { clientID: 'x' })],
  ["unknown option 'connectionTimeout'; did you mean 'connectTimeoutMs'?", () => untypedConnect('a:1', { connectionTimeout: 1 })],
  ["unknown option 'retries'; the options are initialMs, maxMs", () => untypedConnect('a:1', { reconnect: { retries: 1 } })],
  ['connect: reconnect must be an object, not false', () => untypedConnect('a:1', { reconnect: false })],

  ["producer: unknown option 'batchSize'; did you mean 'maxBatchSize'?", (client) => client.producer({ batchSize: 1000 })],
  ["unknown option 'linger.ms'; did you mean 'lingerMs'?", (client) => client.producer({ 'linger.ms': 1 })],
  ["unknown option 'value'; did you mean 'valueSerializer'?", (client) => client.producer({ value: json.serialize })],
  ["unknown option 'transactionId'; did you mean 'transactionalId'?", (client) => client.producer({ transactionId: 'x' })],
  ['transactionalId must be a non-empty string', (client) => client.producer({ transactionalId: '' })],
  ["did you mean 'isolation'?", (client) => client.consumer({ topics: ['t'], isolationLevel: 'read_committed' })],
  ["compression must be one of 'none', 'gzip', 'snappy', 'lz4', 'zstd', not 1", (client) => client.producer({ compression: 1 })],
  ['acks must be one of', (client) => client.producer({ acks: 2 })],
  ["idempotent must be true or false, not 'false'", (client) => client.producer({ idempotent: 'false' })],
  ['valueSerializer must be a function, not an object', (client) => client.producer({ valueSerializer: json })],

  ['messages is not supported; pass one record per call', send({ topic: 't', messages: [{ value: 'x' }] })],
  ['messages is not supported', (client) => client.producer().write({ topic: 't', messages: [] })],
  ["unknown field 'vaule'; did you mean 'value'?", send({ topic: 't', vaule: 'x' })],
  ['value is required; pass value: null for a tombstone', send({ topic: 't', key: 'k' })],
  ['value is required', send({ topic: 't', value: undefined })],
  ['topic must be a string, not undefined', send({ value: 'x' })],
  ["a record must be an object such as { topic, value }, not 't'", send('t')],
  ['a record must be an object such as { topic, value }, not an array', send([{ topic: 't', value: 'x' }])],
  ['headers must be', send({ topic: 't', value: 'x', headers: new Map([['a', 'b']]) })],
  ['headers must be', send({ topic: 't', value: 'x', headers: [{ key: 'a', value: 'b' }] })],
  ['headers must be', send({ topic: 't', value: 'x', headers: ['ab'] })],
  [
    'keys must be strings or bytes, but got number; for other types, set the option keySerializer',
    send({ topic: 't', key: 1, value: 'x' }),
  ],
  ['set the option valueSerializer', send({ topic: 't', value: {} })],
  ['headers must be strings or bytes, but got number', send({ topic: 't', value: 'x', headers: { a: 1 } })],
  ['invalid timestamp null', send({ topic: 't', value: 'x', timestamp: null })],
  [
    "a serializer must return a Uint8Array or null, not '1'",
    (client) => client.producer({ valueSerializer: JSON.stringify }).send({ topic: 't', value: 1 }),
  ],
  ['writeBatch: records must be a BatchWriter, not an array', (client) => client.producer().writeBatch('t', 0, [])],
  ['partitionCount: the topic must be a string', (client) => client.producer().partitionCount({ topic: 't' })],

  ["unknown option 'groupId'; did you mean 'group'?", (client) => client.consumer({ groupId: 'g' })],
  ['group must be a non-empty string, not undefined', (client) => client.consumer({ topics: ['t'], autoCommit: false })],
  ["unknown option 'resumeToken'", (client) => client.consumer({ group: 'g', topics: ['t'], resumeToken: '' })],
  [
    'topics must be an array of names or regular expressions',
    (client) => client.consumer({ group: 'g', topics: [{ topic: 't' }] }),
  ],
  [
    "the group's config consumer.session.timeout.ms",
    (client) => client.consumer({ group: 'g', topics: ['t'], sessionTimeout: 1 }),
  ],
  ["did you mean 'autoCommit'?", (client) => client.consumer({ group: 'g', topics: ['t'], 'enable.auto.commit': false })],
  [
    "delivery 'at-most-once' needs autoCommit",
    (client) => client.consumer({ group: 'g', topics: ['t'], delivery: 'at-most-once', autoCommit: false }),
  ],
  ["fromBeginning is not supported; use from: 'beginning'", (client) => client.consumer({ topics: ['t'], fromBeginning: true })],
  ["use from: 'beginning'", (client) => client.consumer({ topics: [{ topic: 't', fromBeginning: true }] })],
  ["unknown option 'topic'; did you mean 'topics'?", (client) => client.consumer({ topic: 't' })],
  ["consumer: topics must be an array, not 't'", (client) => client.consumer({ topics: 't' })],
  ['consumer: the options must be an object, not undefined', (client) => client.consumer()],
  ['a topic must be a name or { topic, partitions, from }, not a RegExp', (client) => client.consumer({ topics: [/t/] })],
  [
    "unknown option 'offset'",
    (client) => client.consumer({ topics: [{ topic: 't', partitions: [{ partition: 0, offset: 1 }] }] }),
  ],
  ['invalid start position "earliest": expected \'beginning\'', (client) => client.consumer({ topics: ['t'], from: 'earliest' })],
  ['invalid start position', (client) => client.consumer({ topics: ['t'], from: { offset: 1, time: 1 } })],
  ["offset must be a number, not '0'", (client) => client.consumer({ topics: ['t'], from: { offset: '0' } })],
  ["assign: unknown option 'token'; did you mean 'resumeToken'?", (client) => consumer(client).assign(['t'], { token: '' })],
  ['seek: the topic must be a string', (client) => consumer(client).seek({ ...partition, offset: '1' })],
  ['invalid start position 5', (client) => consumer(client).seek('t', 0, 5)],
  ['pause: partitions must be an array of partition numbers, not 0', (client) => consumer(client).pause('t', 0)],
  ['resume: the topic must be a string', (client) => consumer(client).resume([{ topic: 't' }])],
  ['position: the partition must be a non-negative integer', (client) => consumer(client).position('t')],

  [
    "fetch: unknown option 'maxByte'; did you mean 'maxBytes'?",
    (client) => untyped.fetch(client, { ...partition, offset: 0, maxByte: 1 }),
  ],
  [
    'fetch: partition must be a non-negative integer, not undefined',
    (client) => untyped.fetch(client, { topic: 't', offset: 0 }),
  ],
  ["fetch: offset must be an offset or a position, not '0'", (client) => untyped.fetch(client, { ...partition, offset: '0' })],
  ["read: unknown option 'offset'; did you mean 'from'?", (client) => untyped.read(client, { ...partition, offset: 5 })],
  ['invalid start position', (client) => untyped.read(client, { ...partition, from: { offset: 1, until: 2 } })],

  ["unknown option 'numPartitions'; did you mean 'partitions'?", ({ admin }) => admin.createTopic('u', { numPartitions: 6 })],
  ['createTopic: the topic must be a string, not an object', ({ admin }) => admin.createTopic({ topic: 'u' })],
  ['createTopic: the options must be an object, not 6', ({ admin }) => admin.createTopic('u', 6)],
  [
    "alterTopicConfigs: configs['a'] must be a string or null, not the boolean true",
    ({ admin }) => admin.alterTopicConfigs('t', { b: null, a: true }),
  ],
  [
    "createTopic: configs['retention.ms'] must be a string, not the number 5",
    ({ admin }) => admin.createTopic('u', { configs: { 'retention.ms': 5 } }),
  ],
  ["ensureTopic: unknown option 'numPartitions'", ({ admin }) => admin.ensureTopic('u', { numPartitions: 6 })],
  ['createPartitions: partitions must be', ({ admin }) => admin.createPartitions('t', { count: 6 })],
  ["unknown option 'dryRun'; did you mean 'validateOnly'?", ({ admin }) => admin.createPartitions('t', 6, { dryRun: true })],
  ['alterTopicConfigs: configs must be', ({ admin }) => admin.alterTopicConfigs('t', [{ name: 'a', value: 'b' }])],
  ["alterTopicConfigs: unknown option 'dryRun'", ({ admin }) => admin.alterTopicConfigs('t', {}, { dryRun: true })],
  ['names must be an array of strings, not one with 1', ({ admin }) => admin.listTopics(['t', 1])],
  ["listTopics: names must be an array of strings, not 't'", ({ admin }) => admin.listTopics('t')],
  ['listOffsets: partitions must be', ({ admin }) => admin.listOffsets('t', 'end', 0)],
  ['describeTopic: the topic must be a string', ({ admin }) => admin.describeTopic(['t'])],
  ['deleteTopic: the topic must be a string', ({ admin }) => admin.deleteTopic({ topics: ['t'] })],
])('a wrong call stores nothing and throws: %s', async (message, call) => {
  const { client } = await connectToModel(new ModelServer());
  await client.admin.createTopic('t', { partitions: 1 });
  const thrown = await (async () => call(client))().then(
    () => undefined,
    (error: unknown) => error,
  );
  expect(thrown).toBeInstanceOf(InvalidArgumentError);
  expect((thrown as Error).message).toContain(message);
  expect(await client.admin.listTopics()).toMatchObject([{ name: 't' }]);
  expect(await client.admin.listOffsets('t', 'end')).toMatchObject([{ offset: 0 }]);
});

test('an option that is undefined has its default', async () => {
  const { client } = await connectToModel(new ModelServer());
  const producer = (client as Untyped).producer({ acks: undefined, compression: undefined });
  expect(await producer.send({ topic: 't', key: undefined, value: 'x', headers: undefined })).toMatchObject({ offset: 0 });
});

test("acks accepts Kafka's numbers", async () => {
  const { client } = await connectToModel(new ModelServer());
  const offsetWith = async (acks: -1 | 0 | 1) => (await client.producer({ acks }).send({ ...partition, value: 'x' })).offset;
  expect([await offsetWith(-1), await offsetWith(1), await offsetWith(0)]).toEqual([0, 1, undefined]);
});

test('ensureTopic creates a missing topic with the given options, and leaves an existing one unchanged', async () => {
  const { admin } = (await connectToModel(new ModelServer())).client;
  const racing = await Promise.all([admin.ensureTopic('t', { partitions: 6 }), admin.ensureTopic('t', { partitions: 6 })]);
  expect(racing.map((topic) => topic?.partitions.length)).toEqual([6, 6]);
  expect((await admin.ensureTopic('t', { partitions: 2 }))?.partitions).toHaveLength(6);
});

test('json takes the type of the value as a type argument, and null is a tombstone', async () => {
  interface Order {
    readonly sum: number;
  }
  const { client } = await connectToModel(new ModelServer());
  const producer = client.producer({ valueSerializer: json.serialize<Order> });
  expectTypeOf(producer.send<string>)
    .parameter(0)
    .toHaveProperty('value')
    .toEqualTypeOf<Order | null>();
  await producer.send({ ...partition, value: { sum: 3 } });
  await producer.send({ ...partition, key: 'k', value: null });
  const typed = await fetch(client, { ...partition, offset: 0, valueDeserializer: json.deserialize<Order | null> });
  const values = [...typed.records].map(({ value }) => value);
  expectTypeOf(values).toEqualTypeOf<(Order | null)[]>();
  expect(values).toEqual([{ sum: 3 }, null]);
  const [tombstone] = (await fetch(client, { ...partition, offset: 1 })).records;
  expect(tombstone?.value).toBeNull();
  const untyped = await fetch(client, { ...partition, offset: 0, valueDeserializer: json.deserialize });
  expectTypeOf([...untyped.records].map(({ value }) => value)).toEqualTypeOf<unknown[]>();
});
