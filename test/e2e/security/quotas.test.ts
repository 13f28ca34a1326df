import { once } from 'node:events';
import { type Client, connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { alterClientQuotas, describeClientQuotas } from '@millrace/protocol/kafka/schema/quotas';
import { deleteRecords, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import type { QuotaEntity } from '@millrace/protocol/security/quotas';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { connectTo, type KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { aclOf, errorsIn, fieldsIn, setAcls, throwOnError } from '../../support/security/kafka-acls.js';
import { fetchFrom, type NamedTopic, produceTo } from '../../support/security/kafka-cases.js';
import { createFilledTopic } from '../../support/security/kafka-resources.js';
import { connectAs, password, startSecuredNode } from '../../support/security/secured-node.js';

// Quotas and the audit topic on a real node. The rates are so low that only a change of the quota ends a wait.

removeDirectoriesAfterwards();

const large = 'x'.repeat(5000);
const clients: Client[] = [];
const sockets: KafkaSocket[] = [];
let node: RunningNode;
let admin: Client;
let kafkaAdmin: KafkaSocket;
let topic: NamedTopic;

const headersOf = (name: string) => ({
  authorization: `Basic ${btoa(`${name}:${password}`)}`,
  'content-type': 'application/json',
});
const rest = (name: string, method: string, path: string, body?: object) =>
  fetch(`${node.url}${path}`, { method, headers: headersOf(name), ...(body && { body: JSON.stringify(body) }) });
const metric = async (name: string, label?: string) =>
  totalOf(`millrace_gateway_${name}_total`, await metricsOf(node.url, headersOf('admin')), label);
const remove = (entity: QuotaEntity, names: readonly string[]) =>
  admin.admin.setQuotas(entity, Object.fromEntries(names.map((name) => [name, null])));

async function sdkAs(username: string, connectTimeoutMs = 10_000): Promise<Client> {
  const client = await connect(node.gateway, { auth: { username, password }, directConnections: false, connectTimeoutMs });
  clients.push(client);
  return client;
}

async function kafkaAs(name: 'alice' | 'bob'): Promise<KafkaSocket> {
  const socket = await connectAs(node.kafka, name);
  sockets.push(socket);
  return socket;
}

beforeAll(async () => {
  node = await startSecuredNode(['--shards', '1', '--quota-window-num', '2']);
  kafkaAdmin = await connectAs(node.kafka, 'admin');
  admin = await connect(node.gateway, { auth: { username: 'admin', password } });
  topic = await createFilledTopic(kafkaAdmin, 'metered');
  await setAcls(kafkaAdmin, [aclOf('topic', 'metered', 'all', { patternType: 'prefixed', principal: 'User:*' })]);
  await kafkaAdmin.request(produce, 12, produceTo(topic, large));
});
afterEach(async () => {
  for (const { entity, values } of await admin.admin.listQuotas()) await remove(entity, Object.keys(values));
  for (const socket of sockets.splice(0)) socket.close();
  await Promise.all(clients.splice(0).map((client) => client.close()));
});
afterAll(() => admin.close());
afterAll(killAll);

test('the Kafka API, the SDK and REST manage the same quotas', async () => {
  const user = { entityType: 'user', entityName: 'ann' };
  const ops = [{ key: 'request_percentage', value: 0.5, remove: false }];
  const entities = [[user, { entityType: 'client-id', entityName: null }], [{ ...user, entityType: 'group' }], [user], [user]];
  const alter = (validateOnly: boolean) =>
    kafkaAdmin.request(alterClientQuotas, 1, { entries: entities.map((entity) => ({ entity, ops })), validateOnly });
  await alter(true);
  expect(await admin.admin.listQuotas()).toEqual([]);
  expect((await alter(false)).entries.map(({ errorCode }) => errorCode)).toEqual([0, 42, 0, 42]);
  const change = { entity: { user: 'ann' }, values: { request_percentage: null, max_connections: 3 } };
  expect((await rest('admin', 'PATCH', '/api/v1/quotas', change)).status).toBe(204);
  expect((await rest('admin', 'PATCH', '/api/v1/quotas', { entity: { user: 1 }, values: {} })).status).toBe(400);
  expect((await rest('alice', 'PATCH', '/api/v1/quotas', change)).status).toBe(403);
  const quotas = [
    { entity: { user: 'ann', clientId: null }, values: { request_percentage: 0.5 } },
    { entity: { user: 'ann' }, values: { max_connections: 3 } },
  ];
  expect(await admin.admin.listQuotas()).toEqual(quotas);
  expect(await (await rest('admin', 'GET', '/api/v1/quotas')).json()).toEqual({ quotas });
  const keys = async (entityType: string, matchType: number, match: string | null, strict: boolean) =>
    fieldsIn(
      await kafkaAdmin.request(describeClientQuotas, 1, { components: [{ entityType, matchType, match }], strict }),
      /^key$/,
    );
  expect(await keys('user', 0, 'ann', false)).toEqual(['request_percentage', 'max_connections']);
  expect(await keys('user', 2, null, true)).toEqual(['max_connections']);
  expect(await keys('client-id', 1, null, false)).toEqual(['request_percentage']);
  expect(await keys('user', 1, null, false)).toEqual([]);
});

describe('Kafka', () => {
  test('a producer on the fast path is throttled and muted once it has a quota, and others are not', async () => {
    const [alice, bob] = [await kafkaAs('alice'), await kafkaAs('bob')];
    for (const socket of [alice, alice, bob]) throwOnError(await socket.request(produce, 12, produceTo(topic)));
    await admin.admin.setQuotas({ user: 'alice' }, { producer_byte_rate: 10 });
    expect(throwOnError(await alice.request(produce, 12, produceTo(topic, large))).throttleTimeMs).toBe(300_000);
    let hasResponse = false;
    const muted = alice.request(metadata, 1, { topics: [] }).then(() => (hasResponse = true));
    const before = await metric('kafka_fast_path_requests');
    for (const _ of [1, 2, 3]) expect((await bob.request(produce, 12, produceTo(topic, large))).throttleTimeMs).toBe(0);
    expect([(await metric('kafka_fast_path_requests')) - before, hasResponse]).toEqual([3, false]);
    await remove({ user: 'alice' }, ['producer_byte_rate']);
    await muted;
  });

  test('a client within its quota uses the fast path', async () => {
    await admin.admin.setQuotas({ user: 'alice' }, { producer_byte_rate: 1 << 30, consumer_byte_rate: 1 << 30 });
    const [alice, before] = [await kafkaAs('alice'), await metric('kafka_fast_path_requests')];
    for (const _ of [1, 2, 3]) {
      throwOnError(await alice.request(produce, 12, produceTo(topic)));
      throwOnError(await alice.request(fetchApi, 12, fetchFrom(topic)));
    }
    expect((await metric('kafka_fast_path_requests')) - before).toBe(4);
  });

  test('a consumer in debt gets no records, even on a new connection', async () => {
    await admin.admin.setQuotas({ user: null }, { consumer_byte_rate: 11 });
    const first = await (await kafkaAs('alice')).request(fetchApi, 12, fetchFrom(topic, 1));
    expect([first.throttleTimeMs, first.responses.length]).toEqual([300_000, 1]);
    const second = await (await kafkaAs('alice')).request(fetchApi, 12, fetchFrom(topic, 1));
    expect(second).toMatchObject({ throttleTimeMs: 300_000, errorCode: 0, responses: [] });
    expect((await (await kafkaAs('bob')).request(fetchApi, 12, fetchFrom(topic, 1))).responses).toHaveLength(1);
  });

  test('request_percentage throttles any API', async () => {
    await admin.admin.setQuotas({ user: 'alice' }, { request_percentage: 1e-6 });
    const alice = await kafkaAs('alice');
    expect((await alice.request(metadata, 4, { topics: [], allowAutoTopicCreation: false })).throttleTimeMs).toBeGreaterThan(0);
  });
});

describe('WebSocket and REST', () => {
  test('a produce over the quota waits, and is stored in order', async () => {
    const producer = (await sdkAs('alice')).producer();
    const send = async (value: string) => (await producer.send({ topic: topic.name, value })).offset ?? -1;
    for (const value of ['a', 'b']) await send(value);
    await admin.admin.setQuotas({ user: 'alice' }, { producer_byte_rate: 500 });
    const [offset, before] = [await send(large), await metric('quota_throttles', 'producer')];
    const held = send('held');
    await eventually(async () => expect(await metric('quota_throttles', 'producer')).toBe(before + 1));
    await remove({ user: 'alice' }, ['producer_byte_rate']);
    expect(await held).toBe(offset + 1);
  });

  test('a live subscriber pauses when it is in debt, and then misses nothing', async () => {
    const { name } = await createFilledTopic(kafkaAdmin, 'metered-live');
    const consumer = (await sdkAs('alice')).consumer({ topics: [name], from: 'beginning' });
    const offsets: number[] = [];
    const reading = (async () => {
      for await (const { offset } of consumer) if (offsets.push(offset) === 4) break;
    })();
    await eventually(async () => expect(offsets).toEqual([0]));
    await admin.admin.setQuotas({ user: 'alice' }, { consumer_byte_rate: 12 });
    const [producer, before] = [admin.producer(), await metric('quota_throttles', 'consumer')];
    for (const _ of [1, 2, 3]) await producer.send({ topic: name, value: large });
    await eventually(async () => expect(offsets).toEqual([0, 1]));
    expect([await metric('quota_throttles', 'consumer'), offsets]).toEqual([before + 1, [0, 1]]);
    await remove({ user: 'alice' }, ['consumer_byte_rate']);
    await reading;
    expect(offsets).toEqual([0, 1, 2, 3]);
  });

  test('REST responds with 429 to a client in debt, which it shares with Kafka connections', async () => {
    await admin.admin.setQuotas({ user: 'alice' }, { producer_byte_rate: 13, consumer_byte_rate: 13 });
    const write = () => rest('alice', 'POST', '/api/v1/topics/metered/records', { records: [{ value: large }] });
    const read = () => rest('alice', 'GET', '/api/v1/topics/metered/partitions/0/records?offset=1');
    expect([(await write()).ok, (await read()).ok]).toEqual([true, true]);
    for (const response of [await write(), await read()]) {
      expect([response.status, response.headers.get('retry-after')]).toEqual([429, '300']);
      expect(await response.json()).toMatchObject({ error: { name: 'quota-exceeded' } });
    }
    expect((await rest('alice', 'GET', '/api/v1/topics')).status).toBe(200);
    expect((await (await kafkaAs('alice')).request(fetchApi, 12, fetchFrom(topic))).responses).toEqual([]);
  });
});

test('max_connections counts both protocols, including connections that are older than the quota', async () => {
  const first = await sdkAs('bob');
  await admin.admin.setQuotas({ user: 'bob' }, { max_connections: 2 });
  await eventually(async () => void (await kafkaAs('bob')));
  await expect(kafkaAs('bob')).rejects.toThrow();
  await expect(sdkAs('bob', 300)).rejects.toThrow('quota-exceeded');
  await first.close();
  await eventually(async () => void (await kafkaAs('bob')));
});

test('an address that connects too often is disconnected', async () => {
  await admin.admin.setQuotas({ ip: '127.0.0.1' }, { connection_creation_rate: 1 });
  const opened = await Promise.all(Array.from({ length: 10 }, () => connectTo(node.kafka)));
  await Promise.any(opened.map((socket) => once(socket.resume(), 'close')));
  for (const socket of opened) socket.destroy();
  await remove({ ip: '127.0.0.1' }, ['connection_creation_rate']);
  expect(await metric('quota_rejections', 'connection_creation_rate')).toBeGreaterThan(0);
});

describe('the audit topic', () => {
  const name = '__audit_log';
  const eventsOf = async (partition: number) => {
    const response = await rest('admin', 'GET', `/api/v1/topics/${name}/partitions/${partition}/records?offset=0&limit=1000`);
    const { records } = (await response.json()) as { records: { value: { text: string } }[] };
    return records.map(({ value }) => JSON.parse(value.text));
  };

  test('has changes, logins and rejections, and no password', async () => {
    await admin.admin.setQuotas({ clientId: 'audited' }, { max_connections: 7 });
    expect((await rest('alice', 'GET', `/api/v1/topics/${name}/partitions/0/records`)).status).toBe(403);
    await expect(connectWith(node.kafka, { mechanism: 'PLAIN', name: 'bob', secret: `${password}!` })).rejects.toThrow();
    const details = { entity: { clientId: 'audited' }, values: { max_connections: 7 } };
    const expected = [
      [0, { type: 'change', change: 'alter-quotas', principal: 'User:admin', protocol: 'websocket', host: '127.0.0.1', details }],
      [1, { type: 'login', principal: 'User:admin', protocol: 'kafka', mechanism: 'password' }],
      [2, { type: 'denial', principal: 'User:alice', protocol: 'http', operation: 'read', resourceName: name }],
      [2, { type: 'login', protocol: 'kafka', error: expect.any(String) }],
    ] as const;
    for (const [partition, event] of expected) {
      await eventually(async () => expect(await eventsOf(partition)).toContainEqual(expect.objectContaining(event)));
      expect(JSON.stringify(await eventsOf(partition))).not.toContain(password);
    }
  });

  test('cannot be written, truncated or deleted, even by a super user', async () => {
    const invalid = ['INVALID_TOPIC_EXCEPTION'];
    expect(errorsIn(await kafkaAdmin.request(produce, 12, produceTo({ ...topic, name })))).toEqual(invalid);
    await expect(admin.producer().send({ topic: name, value: 'forged' })).rejects.toThrow('internal');
    expect(
      await (await rest('admin', 'POST', `/api/v1/topics/${name}/records`, { records: [{ value: 'forged' }] })).text(),
    ).toContain('internal');
    const topics = [{ name, partitions: [{ partitionIndex: 0, offset: 1 }] }];
    expect(errorsIn(await kafkaAdmin.request(deleteRecords, 2, { topics, timeoutMs: 1000 }))).toEqual(invalid);
    expect(errorsIn(await kafkaAdmin.request(deleteTopics, 5, { topicNames: [name], timeoutMs: 1000 }))).toHaveLength(1);
    const created = { change: 'create-topic', details: { topic: 'metered' } };
    expect((await eventsOf(0))[0]).toMatchObject(created);
  });
});
