import { AuthorizationError, type Client, connect, defineTopic, RecordError } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { fetch, read } from '@millrace/client/low-level';
import { startBroker } from '@millrace/client/testing';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { sharedNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();
afterAll(killAll);

let gateway: string;
let client: Client;

beforeAll(async () => {
  ({ gateway } = await sharedNode());
  client = await connect(gateway);
});
afterAll(() => client.close());

const schema = z.object({ count: z.number() });

async function take<T>(records: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const record of records) if (taken.push(record) === count) break;
  return taken;
}

test('every reader decodes what a producer and a transaction have written', async () => {
  const stock = defineTopic('stock', { kind: 'state', schema, partitions: 1 });
  await client.admin.ensureTopic(stock);
  const producer = client.producer();
  await producer.send({ topic: stock, key: 'lamp', value: { count: 1 } });
  await client
    .producer({ transactionalId: 'id' })
    .transaction((tx) => tx.write({ topic: stock, key: 'desk', value: { count: 2 } }));
  await producer.send({ topic: stock, key: 'lamp', value: null });
  const log = [
    { topic: 'stock', key: 'lamp', value: { count: 1 } },
    { key: 'desk', value: { count: 2 } },
    { key: 'lamp', value: null },
  ];
  const from = 'beginning';
  const member = client.consumer({ group: 'g', topics: [stock], from });
  expect(await take(member, 3)).toMatchObject(log);
  expect(member.position(stock, 0)).toBeDefined();
  expect(await take(client.consumer({ topics: [{ topic: stock, from }] }), 3)).toMatchObject(log);
  expect(await take(client.queue({ group: 'q', topics: [stock], from }), 1)).toMatchObject(log.slice(0, 1));
  expect(await take(read(client, { topic: stock, partition: 0 }), 3)).toMatchObject(log);
  expect([...(await fetch(client, { topic: stock, partition: 0, offset: 0 })).records]).toMatchObject(log);
  expect(await client.get(stock, 'desk')).toMatchObject(log[1] as object);
  const table = client.table(stock);
  await table.ready();
  expect([table.topic, ...table]).toEqual(['stock', ['desk', { count: 2 }]]);
});

test('conditional writes validate their values, and create a missing topic as it is declared', async () => {
  const seats = defineTopic('seats', { kind: 'state', schema });
  const producer = client.producer();
  await producer.send({ topic: seats, key: 'a', value: { count: 1 }, ifOffset: null });
  expect(await client.update(seats, 'a', (old) => ({ count: (old?.count ?? 0) + 1 }))).toMatchObject({
    key: 'a',
    value: { count: 2 },
  });
  const hits = defineTopic<number>('hits', { kind: 'state' });
  await Promise.all(['a', 'b', 'a'].map((key) => client.update(hits, key, (old = 0) => old + 1)));
  expect(await client.get(hits, 'a')).toMatchObject({ value: 2 });
  const value = { count: Number.NaN };
  await expect(client.update(seats, 'a', () => value)).rejects.toThrow('does not match the schema');
  await expect(producer.send({ topic: seats, key: 'b', value, ifOffset: null })).rejects.toThrow('does not match the schema');
});

test('an invalid value is not sent, and one from another producer is a RecordError', async () => {
  const counts = defineTopic('counts', { schema });
  const producer = client.producer();
  await expect(producer.send({ topic: counts, value: { count: Number.NaN } })).rejects.toThrow("topic 'counts': count: ");
  expect(await producer.send({ topic: 'counts', value: '{}' })).toMatchObject({ offset: 0 });
  await producer.send({ topic: counts, value: { count: 1 } });
  const onError = vi.fn();
  const consumer = client.consumer({ topics: [counts], from: 'beginning', onError });
  expect(await take(consumer, 1)).toMatchObject([{ key: null, value: { count: 1 } }]);
  expect(onError.mock.calls).toEqual([[expect.any(RecordError)]]);
});

test('a consumer decodes each topic as it is declared, also after assign', async () => {
  const [a, b] = [defineTopic('a', { schema: z.number() }), defineTopic('b', { schema: z.string().transform((text) => [text]) })];
  const producer = client.producer();
  await Promise.all([producer.send({ topic: a, value: 1 }), producer.send({ topic: b, value: 'b' })]);
  await producer.send({ topic: 'c', value: 'c' });
  const consumer = client.consumer({ topics: [a, 'c'], from: 'beginning' });
  const values = async () => Object.fromEntries((await take(consumer, 2)).map(({ topic, value }) => [topic, value]));
  expect(await values()).toMatchObject({ a: 1, c: { 0: 99 } });
  consumer.assign(['a', b], { from: 'beginning' });
  consumer.resume(b);
  expect(await values()).toEqual({ a: 1, b: ['b'] });
});

test('requests and replies are validated', async () => {
  const halves = defineTopic('halves', { schema, reply: z.int() });
  await client.serve({ topic: halves, group: 'servers' }, ({ value }) => value.count / 2).ready();
  expect(await client.request({ topic: halves, key: 'k', value: { count: 4 } })).toMatchObject({ key: 'k', value: 2 });
  await expect(client.request({ topic: halves, value: { count: 3 } })).rejects.toThrow("schema of topic 'halves.replies'");
  await expect(client.request({ topic: 'halves', value: '1' })).rejects.toThrow("schema of topic 'halves'");
});

test.each(['WebSocket', 'REST'])('the admin API takes declarations over %s', async (transport) => {
  const admin = transport === 'REST' ? adminClient(gateway) : client.admin;
  const topic = defineTopic(transport, { schema, partitions: 2, configs: { 'retention.ms': '5000' } });
  expect((await admin.createTopic(topic)).partitions).toHaveLength(2);
  await admin.createPartitions(topic, 3);
  await admin.alterTopicConfigs(topic, { 'segment.ms': '6000' });
  await admin.alterTopic({ topic, partitions: 4 });
  expect((await admin.describeTopic(topic)).configs).toContainEqual(expect.objectContaining({ value: '5000' }));
  expect(await admin.listTopics([topic])).toMatchObject([{ name: transport }]);
  expect(await admin.listOffsets(topic, 'end')).toHaveLength(4);
  await admin.commitOffsets(transport, [{ topic, partition: 0, offset: 0 }]);
  expect(await admin.resetGroupOffsets(transport, { to: 'latest', topics: [{ topic }] })).toHaveLength(4);
  expect(await admin.fetchBatches({ topic, partition: 0, offset: 0 })).toMatchObject({ nextOffset: 0 });
  await admin.deleteTopic(topic);
  expect(await admin.listTopics([topic])).toEqual([]);
});

function watchWarnings(): () => readonly string[] {
  const spy = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(String).filter((line) => /declared|expire/.test(line));
}

test('a topic is described with the kind that it was created with', async () => {
  const { admin } = client;
  for (const kind of ['events', 'state', 'jobs'] as const) {
    expect(await admin.ensureTopic(defineTopic(`kind-${kind}`, { kind }))).toMatchObject({ kind });
    expect(await admin.describeTopic(`kind-${kind}`)).toMatchObject({ kind });
  }
  await admin.createTopic('short-lag', { kind: 'state', configs: { 'max.compaction.lag.ms': '100' } });
  const { configs } = await admin.describeTopic('short-lag');
  expect(configs.find(({ name }) => name === 'min.compaction.lag.ms')?.value).toBe('100');
});

test('ensureTopic rejects a topic that contradicts its declaration, and accepts one that was tuned', async () => {
  const { admin } = client;
  const asState = (name: string, more = {}) => admin.ensureTopic(defineTopic(name, { kind: 'state', ...more }));
  await admin.ensureTopic('automatic');
  const { message } = await asState('automatic').catch((error) => error);
  expect(message).toContain('has key.partitioner=any, but is declared with key.partitioner=murmur2');
  // The command in the message repairs the topic.
  const flags = [...message.matchAll(/--config ([\w.]+)=(\w+)/g)].map(([, name, value]) => [name, value]);
  await admin.alterTopicConfigs('automatic', Object.fromEntries(flags));
  await admin.alterTopicConfigs('automatic', { 'min.compaction.lag.ms': '5', 'key.index': 'auto' });
  expect(await asState('automatic')).toMatchObject({ kind: 'state' });

  await expect(asState('automatic', { partitions: 2 })).rejects.toThrow(/partitions=1.* use another name/);
  await expect(asState('automatic', { configs: { 'key.ttl.ms': '1000' } })).rejects.toThrow('has key.ttl.ms=-1');
  await expect(admin.ensureTopic(defineTopic('automatic', { kind: 'jobs' }))).rejects.toThrow('has cleanup.policy=compact');
  await admin.alterTopicConfigs('automatic', { 'cleanup.policy': 'compact,delete' });
  await expect(asState('automatic')).rejects.toMatchObject({ code: 'invalid-config' });
  await admin.createTopic('wide', { partitions: 2 });
  await expect(asState('wide')).rejects.toThrow('use another name');
  expect(await admin.ensureTopic(defineTopic('wide', { kind: 'jobs', partitions: 1 }))).toMatchObject({ kind: 'events' });
});

test('a producer creates a missing topic as it is declared, and warns of one that differs', async () => {
  const warnings = watchWarnings();
  const topic = defineTopic('unborn', { kind: 'state', partitions: 3 });
  await Promise.all([1, 2, 3].map((value) => client.producer().send({ topic, key: 'k', value })));
  expect(await client.admin.describeTopic(topic)).toMatchObject({ kind: 'state', partitions: { length: 3 } });
  await client.admin.createTopic('ordinary');
  await client.producer().send({ topic: defineTopic('ordinary', { kind: 'state' }), key: 'k', value: 1 });
  expect(warnings()).toEqual([expect.stringContaining("topic 'ordinary' (kind events) has key.partitioner=any")]);
});

test('a producer creates no declared topic on a node without auto-creation', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '1', '--auto-create-topics-enable', 'false']);
  const other = await connect(node.gateway);
  onTestFinished(() => other.close());
  const sent = other
    .producer({ deliveryTimeoutMs: 1000 })
    .send({ topic: defineTopic('t', { kind: 'state' }), key: 'k', value: 1 });
  await expect(sent).rejects.toMatchObject({ code: expect.stringMatching(/unknown-topic|timed-out/) });
  expect(await other.admin.listTopics(['t'])).toEqual([]);
});

test('a compacted topic gains partitions only when forced', async () => {
  const { admin } = client;
  await admin.createTopic('compacted', { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  await expect(admin.createPartitions('compacted', 2)).rejects.toThrow('a deleted key can come back');
  await expect(admin.alterTopic({ topic: 'compacted', partitions: 2 })).rejects.toThrow('force');
  expect(await admin.createPartitions('compacted', 2, { force: true })).toMatchObject({
    kind: 'compacted',
    partitions: { length: 2 },
  });
  await admin.createTopic('fixed', { kind: 'state' });
  await expect(admin.createPartitions('fixed', 9, { force: true })).rejects.toThrow('cannot gain partitions');
});

test('a table warns once if retention will remove its rows', async () => {
  const warnings = watchWarnings();
  const topics = {
    aging: {},
    capped: { configs: { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1', 'retention.bytes': '1000000' } },
    endless: { configs: { 'retention.ms': '-1' } },
    intended: { configs: { 'key.ttl.ms': '1000' } },
    kept: { kind: 'state' },
  } as const;
  for (const [name, options] of Object.entries(topics)) {
    await client.admin.createTopic(name, options);
    await Promise.all([client.table(name).ready(), client.table(name).ready()]);
  }
  expect(warnings()).toEqual(
    ['aging', 'capped'].map((name) => expect.stringContaining(`millrace topic alter ${name} --config cleanup.policy=compact`)),
  );
});

test("a visitor's token is issued for declarations, and its table warns too", async () => {
  const warnings = watchWarnings();
  const [carts, news] = [defineTopic('carts', { kind: 'state', schema }), defineTopic('news')];
  const broker = await startBroker({ secure: true, topics: [{ topic: carts, partitions: 2 }, news] });
  onTestFinished(() => broker.stop());
  const backend = await connect(broker.gateway, { auth: broker.adminAuth });
  const own = { topic: carts, keyPrefixes: ['ann/'] };
  const { token } = await backend.admin.issueToken({ subject: 'ann', readTopics: [own, news], writeTopics: [own] });
  const ann = await connect(broker.gateway, { auth: { token } });
  await ann.producer().send({ topic: carts, key: 'ann/1', value: { count: 1 } });
  await expect(ann.producer().send({ topic: carts, key: 'ben/1', value: { count: 1 } })).rejects.toThrow(AuthorizationError);
  // A visitor may not see the configs, so only the topic's kind is compared.
  expect(await ann.admin.ensureTopic(carts)).toMatchObject({ kind: 'state' });
  await expect(ann.admin.ensureTopic(news, { kind: 'state' })).rejects.toThrow('key.partitioner=any');
  await Promise.all([ann.table(carts).ready(), ann.table(news).ready()]);
  expect(warnings()).toEqual([expect.stringContaining("the rows of topic 'news' expire")]);
  await Promise.all([ann.close(), backend.close()]);
});

test('update neither transforms a value twice nor resolves with one that it has not stored', async () => {
  const prices = defineTopic('cents', { kind: 'state', schema: z.object({ price: z.number().transform((each) => each * 100) }) });
  await client.producer().send({ topic: prices, key: 'a', value: { price: 1 } });
  await expect(client.update(prices, 'a', (old) => old)).rejects.toThrow('transform the value a second time');
  const counts = defineTopic('defaults', { kind: 'state', schema: z.object({ count: z.number().default(1) }) });
  await client.update(counts, 'a', () => ({}));
  const unchanged = await client.update(counts, 'a', (old) => void Object.assign(old ?? {}, { count: 0 }));
  expect(unchanged?.value).toEqual({ count: 1 });
});

test('with onError, update replaces a value that it cannot write back, but not with another such value', async () => {
  const name = z.string().transform((each) => each.trim().slice(0, 5));
  const teams = defineTopic('teams', { kind: 'state', schema: z.object({ name }) });
  // This reads as 'abcd ', which would be read as 'abcd' once it is written back.
  await client.producer().send({ topic: teams, key: 'a', value: { name: 'abcd e' } });
  const onError = vi.fn();
  const replaced = await client.update(teams, 'a', (old) => old ?? { name: 'ann' }, { onError });
  expect(replaced?.value).toEqual({ name: 'ann' });
  expect(onError.mock.calls).toMatchObject([[{ name: 'RecordError', offset: 0 }]]);

  const prices = defineTopic('percents', { kind: 'state', schema: z.number().transform((each) => each * 100) });
  await client.producer().send({ topic: prices, key: 'a', value: 5 });
  await expect(client.update(prices, 'a', (old = 0) => old + 1, { onError })).rejects.toThrow('a second time');
  expect((await client.get(prices, 'a'))?.value).toBe(500);
});
