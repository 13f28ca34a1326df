import { errors } from '@millrace/protocol/errors';
import { errorNameOf, retries } from '@millrace/protocol/proto/enums';
import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';
import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterEach, expect, test } from 'vitest';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import { adminMessage, adminResponseOf } from '../../support/gateway/admin-message.js';
import { Client } from '../../support/gateway/client.js';
import { defaultLimits } from '../../support/gateway/settings.js';
import { batchOf, TestGateway } from '../../support/gateway/test-gateway.js';

let running: TestGateway[] = [];
let clients: Client[] = [];

afterEach(() => {
  for (const client of clients) client.close();
  clients = [];
  const stopping = running;
  running = [];
  for (const each of stopping) each.stop();
});

async function start(
  settings?: Partial<GatewaySettings>,
  connectionLimiter?: ReturnType<typeof createConnectionLimiter>,
): Promise<TestGateway> {
  const each = await new TestGateway(settings, connectionLimiter).start();
  running.push(each);
  return each;
}

async function open(server: TestGateway, options: Parameters<typeof Client.open>[1] = {}): Promise<Client> {
  const client = await Client.open(server.port, options);
  clients.push(client);
  return client;
}

const errorOf = (message: ServerMessage) => (message.body === 'error' ? errorNameOf(message.error.code) : undefined);

async function subscribe(client: Client, request: object, credit = 1 << 20): Promise<ServerMessage> {
  return client.request({ subscribe: { subscriptionId: 1, topic: 't', credit, start: { beginning: {} }, ...request } });
}

test('responds to hello with limits and to ping with pong', async () => {
  const server = await start();
  const client = await open(server);
  const [welcome] = client.messages;
  expect(welcome).toMatchObject({ body: 'welcome', welcome: { version: 1, clusterId: 'test-cluster', nodeId: 1 } });
  expect(welcome?.body === 'welcome' && welcome.welcome.limits).toMatchObject({ messageSizeMax: 8 << 20, requestsMax: 1024 });
  expect(await client.request({ ping: {} })).toMatchObject({ body: 'pong' });
});

test('delivers produced batches to several subscribers, from the beginning and live', async () => {
  const server = await start();
  server.cluster.add('t', 2);
  const producer = await open(server);
  expect(await producer.produce('t', batchOf(['a', 'b']))).toMatchObject({ baseOffset: 0, error: null, durability: 2 });
  const [early, late] = [await open(server), await open(server)];
  expect(await subscribe(early, {})).toMatchObject({
    subscribe: {
      partitions: [
        { partition: 0, offset: 0, highWatermark: 2 },
        { partition: 1, offset: 0 },
      ],
    },
  });
  expect(await subscribe(late, { start: { end: {} } })).toMatchObject({
    subscribe: { partitions: [{ offset: 2 }, { offset: 0 }] },
  });
  expect(await producer.produce('t', batchOf(['c']))).toMatchObject({ baseOffset: 2 });
  expect(await producer.produce('t', batchOf(['x']), 1)).toMatchObject({ baseOffset: 0 });
  await early.until(() => early.records.length === 4);
  await late.until(() => late.records.length === 2);
  expect(early.records.filter(({ partition }) => partition === 0).map(({ value, offset }) => [offset, value])).toEqual([
    [0, 'a'],
    [1, 'b'],
    [2, 'c'],
  ]);
  expect([...late.values].sort()).toEqual(['c', 'x']);
});

test('auto-creates a topic on produce unless that is disabled', async () => {
  const server = await start();
  const client = await open(server);
  expect(await client.produce('fresh', batchOf(['a']))).toMatchObject({ error: null, baseOffset: 0 });
  server.cluster.autoCreateTopics = false;
  const rejected = await client.produce('other', batchOf(['a']));
  expect(rejected?.error === null ? undefined : errorNameOf(rejected?.error?.code ?? 0)).toBe('unknown-topic');
  expect(await client.request({ metadata: { topics: ['fresh', 'other'], createMissing: true } })).toMatchObject({
    metadata: { topics: [{ name: 'fresh' }] },
  });
});

test('keeps the order of a partition’s batches while the topic is being created or the ring is full', async () => {
  const server = await start();
  const client = await open(server);
  const early = Array.from({ length: 10 }, (_, index) => client.produce('fresh', batchOf([`${index}`])));
  expect((await Promise.all(early)).map((result) => result?.baseOffset)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  server.shard.isFull = true;
  const later = Array.from({ length: 10 }, (_, index) => client.produce('fresh', batchOf([`${10 + index}`])));
  await client.request({ ping: {} });
  server.shard.free();
  expect((await Promise.all(later)).map((result) => result?.baseOffset)).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
  await subscribe(client, { topic: 'fresh' });
  await client.until(() => client.records.length === 20);
  expect(client.values).toEqual(Array.from({ length: 20 }, (_, index) => `${index}`));
});

test('on timeout, reports timed-out for a sent batch and overloaded for one that never reached the shard', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  const send = () =>
    client.request({ produce: { timeoutMs: 30, entries: [{ topic: 't', partition: 0, batch: batchOf(['a']) }] } });
  server.isShardResponding = false;
  const sent = await send();
  server.shard.isFull = true;
  const waiting = await send();
  const errors = [sent, waiting].map(
    (reply) => reply.body === 'produce' && errorNameOf(reply.produce.results[0]?.error?.code ?? 0),
  );
  expect(errors).toEqual(['timed-out', 'overloaded']);
  server.shard.free();
  server.resumeShard();
  await subscribe(client, {});
  await client.produce('t', batchOf(['b']));
  await client.until(() => client.records.length === 2);
  expect(client.values).toEqual(['a', 'b']);
});

test('responds to acks=none immediately, and rejects unavailable durability before storing anything', async () => {
  const server = await start();
  server.cluster.add('t', 1, 'buffered');
  server.shard.partition(0).durability = 'buffered';
  const client = await open(server);
  const none = await client.request({ produce: { acks: 2, entries: [{ topic: 't', partition: 0, batch: batchOf(['a']) }] } });
  expect(none).toMatchObject({ produce: { results: [{ error: null, durability: 0 }] } });
  const strict = await client.request({
    produce: { minDurability: 2, entries: [{ topic: 't', partition: 0, batch: batchOf(['b']) }] },
  });
  expect(strict.body === 'produce' && errorNameOf(strict.produce.results[0]?.error?.code ?? 0)).toBe('durability-unavailable');
  await subscribe(client, {});
  await client.produce('t', batchOf(['c']));
  await client.until(() => client.records.length === 2);
  expect(client.values).toEqual(['a', 'c']);
});

/** Produces a batch and returns its error, or null if it was stored. */
async function produceError(client: Client, batch: Uint8Array, acks = 0) {
  const response = await client.request({ produce: { acks, entries: [{ topic: 't', partition: 0, batch }] } });
  return response.body === 'produce' ? response.produce.results[0]?.error : undefined;
}

test('rejects an out-of-range timestamp and names the record and the limit', async () => {
  const server = await start();
  server.cluster.add('t', 1, 'fsync', { 'message.timestamp.before.max.ms': '60000' });
  const client = await open(server);
  const produced = (timestamp: number) => produceError(client, batchOf(['a'], timestamp));
  const rejected = await produced(1_000);
  expect(errorNameOf(rejected?.code ?? 0)).toBe('invalid-timestamp');
  expect(rejected?.text).toBe('record 0 has a timestamp older than message.timestamp.before.max.ms (60000) allows');
  expect(await produced(Date.now())).toBe(null);
});

test('a stalled subscriber uses bounded memory, does not block others and later receives everything', async () => {
  const server = await start({ unsentSizeMax: 4 << 20 });
  server.cluster.add('t', 1);
  const [slow, quick, producer] = [await open(server), await open(server), await open(server)];
  await subscribe(slow, {}, 1 << 30);
  await subscribe(quick, {}, 1 << 30);
  slow.stall();
  const value = 'v'.repeat(50_000);
  for (let index = 0; index < 600; index++) {
    await producer.produce('t', batchOf([`${index}:${value}`]));
    if (index % 50 === 0) quick.send({ credit: { subscriptionId: 1, size: 1 << 26 } });
  }
  await quick.until(() => quick.records.length === 600);
  const text = await (await fetch(`${server.url}/metrics`)).text();
  const unsent = Number(/^millrace_gateway_unsent_bytes (\d+)$/m.exec(text)?.[1]);
  expect(unsent).toBeLessThanOrEqual(4 << 20);
  expect(text).toMatch(/^millrace_gateway_websocket_stalled_connections 1$/m);
  slow.resume();
  await slow.until(() => slow.records.length === 600);
  expect(slow.values.map((each) => Number(each.split(':')[0]))).toEqual(Array.from({ length: 600 }, (_, index) => index));
});

test('pushes no more than the credit, and resumes without gaps or duplicates on more credit', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  const size = batchOf(['0']).length;
  for (let index = 0; index < 10; index++) await client.produce('t', batchOf([`${index}`]));
  await subscribe(client, {}, size * 2 + 1);
  await client.until(() => client.records.length === 3);
  await client.request({ ping: {} });
  await client.request({ ping: {} });
  expect(client.records).toHaveLength(3);
  for (let count = 4; count <= 10; count++) {
    client.send({ credit: { subscriptionId: 1, size } });
    await client.until(() => client.records.length === count);
  }
  expect(client.values).toEqual(['0', '1', '2', '3', '4', '5', '6', '7', '8', '9']);
});

test('sends events for lost history, added partitions and a recreated or deleted topic, and nothing after unsubscribe', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  for (const value of ['a', 'b', 'c']) await client.produce('t', batchOf([value]));
  const log = server.shard.partition(0);
  log.batches = log.batches.slice(1);
  log.logStart = 1;
  await subscribe(client, { start: { offset: 0 }, includeNewPartitions: true });
  await client.until(() => client.records.length === 2);
  expect(client.events()).toEqual(['offsetOutOfRange']);
  server.cluster.grow('t', 2);
  await client.until(() => client.events().length === 2);
  expect(client.events()[1]).toBe('added');
  await client.produce('t', batchOf(['new']), 1);
  await client.until(() => client.values.includes('new'));
  server.cluster.recreate('t', 1);
  await client.until(() => client.events().includes('recreated'));
  await client.produce('t', batchOf(['again']));
  await client.until(() => client.values.includes('again'));
  server.cluster.remove('t');
  await client.until(() => client.events().includes('deleted'));
  expect(await client.request({ unsubscribe: { subscriptionId: 1 } })).toMatchObject({ body: 'unsubscribe' });
  server.cluster.add('t', 1);
  const known = client.records.length;
  await client.produce('t', batchOf(['unseen']));
  await client.request({ ping: {} });
  expect(client.records).toHaveLength(known);
});

test('reports a position from a truncated log or from a recreated topic', async () => {
  const server = await start();
  const topic = server.cluster.add('t', 1);
  const client = await open(server);
  for (const value of ['a', 'b']) await client.produce('t', batchOf([value]));
  server.shard.partition(0).leaderEpoch = 5;
  await client.produce('t', batchOf(['c']));
  const id = Buffer.from(topic.topicId, 'hex');
  const resume = (position: object, subscriptionId: number) => subscribe(client, { subscriptionId, start: { position } });
  expect(await resume({ topicId: id, offset: 2, leaderEpoch: 1 }, 1)).toMatchObject({
    subscribe: { partitions: [{ offset: 2 }] },
  });
  await client.request({ unsubscribe: { subscriptionId: 1 } });
  expect(await resume({ topicId: id, offset: 9, leaderEpoch: 3 }, 2)).toMatchObject({
    subscribe: { partitions: [{ offset: 2 }] },
  });
  await client.request({ unsubscribe: { subscriptionId: 2 } });
  expect(await resume({ topicId: new Uint8Array(16), offset: 9 }, 3)).toMatchObject({
    subscribe: { partitions: [{ offset: 0 }] },
  });
  await client.until(() => client.events().length === 2);
  expect(client.events()).toEqual(['truncated', 'recreated']);
});

test('fetch returns available data, waits for more and reports positions outside the log', async () => {
  const server = await start();
  const topic = server.cluster.add('t', 1);
  const client = await open(server);
  await client.produce('t', batchOf(['a']));
  const size = batchOf(['a']).length;
  expect(await client.request({ fetch: { topic: 't', offset: 0 } })).toMatchObject({
    fetch: { nextOffset: 1, highWatermark: 1 },
  });
  const waiting = client.request({ fetch: { topic: 't', offset: 1, minBytes: size * 2, maxWaitMs: 50_000 } });
  await client.produce('t', batchOf(['b']));
  await client.request({ ping: {} });
  await client.produce('t', batchOf(['c']));
  expect(await waiting).toMatchObject({ fetch: { nextOffset: 3 } });
  expect(await client.request({ fetch: { topic: 't', offset: 3, minBytes: 1, maxWaitMs: 30 } })).toMatchObject({
    fetch: { nextOffset: 3 },
  });
  expect(errorOf(await client.request({ fetch: { topic: 't', offset: 9 } }))).toBe('offset-out-of-range');
  expect(await client.request({ fetch: { topic: 't', offset: 9, topicId: new Uint8Array(16) } })).toMatchObject({
    fetch: { diverged: 'recreated' },
  });
  server.shard.partition(0).leaderEpoch = 4;
  const id = Buffer.from(topic.topicId, 'hex');
  expect(await client.request({ fetch: { topic: 't', offset: 7, leaderEpoch: 3, topicId: id } })).toMatchObject({
    fetch: { diverged: 'truncated', truncated: { offset: 3 } },
  });
  server.shard.partition(0).logStart = 2;
  expect(await client.request({ fetch: { topic: 't', offset: 0 } })).toMatchObject({
    fetch: { diverged: 'offsetOutOfRange', offsetOutOfRange: { offset: 2 } },
  });
  expect(errorOf(await client.request({ fetch: { topic: 'none', offset: 0 } }))).toBe('unknown-topic');
  expect(errorOf(await client.request({ fetch: { topic: 't', partition: 4, offset: 0 } }))).toBe('unknown-partition');
});

test('serves offset lookups by time, topic administration, producer ids and the node description', async () => {
  const server = await start();
  const client = await open(server);
  expect(await client.request({ createTopic: { name: 't', partitions: 2 } })).toMatchObject({
    createTopic: { topic: { name: 't' } },
  });
  expect(errorOf(await client.request({ createTopic: { name: 't' } }))).toBe('topic-exists');
  await client.produce('t', batchOf(['a'], 100));
  await client.produce('t', batchOf(['b'], 200));
  const listed = await client.request({ listOffsets: { topic: 't', at: { timestampMs: 150 } } });
  expect(listed).toMatchObject({
    listOffsets: {
      offsets: [
        { offset: 1, timestampMs: 200 },
        { offset: 0, timestampMs: null },
      ],
    },
  });
  const call = async (operation: string, request = {}) => adminResponseOf(await client.request(adminMessage(operation, request)));
  expect(await call('createPartitions', { topic: 't', partitions: 3 })).toMatchObject({ partitions: 3 });
  expect(await call('alterTopicConfigs', { topic: 't', set: { 'retention.ms': '5' } })).toEqual({});
  expect(await call('describeTopic', { topic: 't' })).toMatchObject({ partitions: [{ highWatermark: 2 }, {}, {}] });
  const described = await client.request({ describeTopic: { name: 't' } });
  expect(described).toMatchObject({
    describeTopic: { configs: [{ name: 'retention.ms', value: '5', source: 2 }] },
  });
  expect(await client.request({ allocateProducer: {} })).toMatchObject({ allocateProducer: { producerId: 1 } });
  expect(await client.request({ allocateProducer: {} })).toMatchObject({ allocateProducer: { producerId: 2 } });
  expect(await call('describeNode')).toMatchObject({ isReady: true, shards: 1, connections: 1, diskFree: 8 });
  expect(await call('deleteTopic', { topic: 't' })).toHaveProperty('topicId');
  expect(errorOf(await client.request(adminMessage('deleteTopic', { topic: 't' })))).toBe('unknown-topic');
});

test.each([
  ['text', (client: Client) => client.socket.send('hello'), 4001, 'malformed'],
  ['random bytes', (client: Client) => client.socket.send(Uint8Array.of(255, 255, 255, 1)), 4001, 'malformed'],
  ['nothing', (client: Client) => client.socket.send(new Uint8Array(0)), 4003, 'unexpected-message'],
  ['a second hello', (client: Client) => client.send({ requestId: 9, hello: { version: 1 } }), 4003, 'unexpected-message'],
  ['a request without an id', (client: Client) => client.send({ ping: {} }), 4003, 'unexpected-message'],
  ['a message that is too large', (client: Client) => client.socket.send(new Uint8Array((8 << 20) + 1)), 1009, 'limit-exceeded'],
  [
    'a truncated message',
    (client: Client) => client.socket.send(encodeClientMessage({ requestId: 4, metadata: { topics: ['abc'] } }).subarray(0, 6)),
    4001,
    'malformed',
  ],
])('%s: sends a typed error and closes, without affecting other connections', async (_name, send, code, error) => {
  const server = await start();
  server.cluster.add('t', 1);
  const [bad, good] = [await open(server), await open(server)];
  await subscribe(good, {});
  await subscribe(bad, {});
  send(bad);
  await bad.until(() => bad.closed !== undefined);
  expect(bad.closed).toEqual({ code, reason: error });
  expect(errorOf(bad.messages.at(-1) as ServerMessage)).toBe(error);
  await good.produce('t', batchOf(['a']));
  await good.until(() => good.records.length === 1);
  expect(bad.records).toHaveLength(0);
});

test('closes the connection on a message far over the size limit', async () => {
  const server = await start();
  const bad = await open(server);
  bad.socket.send(new Uint8Array(20 << 20));
  await bad.until(() => bad.closed !== undefined);
  expect(server.gateway.web.connectionsCount).toBe(0);
});

test('rejects requests over the limit, and closes on a request id that is in flight', async () => {
  const limits = defaultLimits;
  const server = await start({ limits: { ...limits, requestsMax: 2 } });
  server.cluster.add('t', 1);
  const client = await open(server);
  server.isShardResponding = false;
  const fetches = [client.request({ fetch: { topic: 't' } }), client.request({ fetch: { topic: 't' } })];
  expect(errorOf(await client.request({ ping: {} }))).toBe('limit-exceeded');
  server.resumeShard();
  await Promise.all(fetches);
  server.isShardResponding = false;
  client.send({ requestId: 50, fetch: { topic: 't' } });
  client.send({ requestId: 50, fetch: { topic: 't' } });
  await client.until(() => client.closed !== undefined);
  expect(client.closed?.code).toBe(4003);
});

test('closes idle connections both before and after hello', async () => {
  const { idleMsMax } = defaultLimits;
  const server = await start();
  const mute = new Client(server.port);
  clients.push(mute);
  await mute.connected();
  const idle = await open(server);
  // The sockets themselves close without a code, after twice this time.
  server.clock.advance(1.5 * idleMsMax);
  await mute.until(() => mute.closed !== undefined);
  await idle.until(() => idle.closed !== undefined);
  expect([mute.closed?.code, idle.closed?.code]).toEqual([4005, 4005]);
});

test('rejects upgrades with an unknown Host, Origin or subprotocol', async () => {
  const server = await start({ advertised: ['node.example'], origins: ['https://ui.example'] });
  const attempt = async (headers: Record<string, string>, protocol = 'millrace.v1') => {
    const client = new Client(server.port, { headers, protocol });
    clients.push(client);
    return client.connected().then(
      () => 'open',
      (error: Error) => /\d{3}/.exec(error.message)?.[0],
    );
  };
  const origin = `http://127.0.0.1:${server.port}`;
  expect(await attempt({})).toBe('open');
  expect(await attempt({ Origin: origin })).toBe('open');
  expect(await attempt({ Origin: 'https://ui.example' })).toBe('open');
  expect(await attempt({ Host: 'node.example' })).toBe('open');
  expect(await attempt({ Origin: 'http://evil.example' })).toBe('403');
  expect(await attempt({ Origin: 'null' })).toBe('403');
  expect(await attempt({ Host: 'evil.example' })).toBe('403');
  expect(await attempt({}, 'other')).toBe('400');
});

test('rejects connections over the limit', async () => {
  const server = await start({}, createConnectionLimiter(2));
  await open(server);
  const second = await open(server);
  await expect(open(server)).rejects.toThrow('503');
  second.close();
  await second.until(() => second.closed !== undefined);
  for (let tries = 0; server.gateway.web.connectionsCount > 1 && tries < 1000; tries++)
    await new Promise((resolve) => setImmediate(resolve));
  await open(server);
});

test('drain stops new connections, sends goodbye and completes in-flight requests before the close', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  server.isShardResponding = false;
  const inFlight = client.produce('t', batchOf(['a']));
  await new Promise((resolve) => setTimeout(resolve, 20));
  const draining = server.gateway.drain('upgrade', { reconnectAfterMs: 500, waitMs: 10_000 });
  await client.until(() => client.messages.some(({ body }) => body === 'goodbye'));
  expect(client.messages.at(-1)).toMatchObject({ goodbye: { reason: 'upgrade', reconnectAfterMs: 500 } });
  await expect(open(server)).rejects.toThrow();
  // New requests would delay the shutdown, so they are rejected immediately. The connection stays open until the close.
  const rejected = { error: { code: errors['shutting-down'].code, retry: retries.reconnect } };
  expect(await client.request({ fetch: { topic: 't', offset: 1, minBytes: 1, maxWaitMs: 50_000 } })).toMatchObject(rejected);
  expect(await client.request({ produce: { entries: [{ topic: 't', partition: 0, batch: batchOf(['b']) }] } })).toMatchObject(
    rejected,
  );
  client.send({ credit: { subscriptionId: 1, size: 1 } });
  server.resumeShard();
  expect(await inFlight).toMatchObject({ error: null });
  expect(await draining).toBe(true);
  server.gateway.close();
  await client.until(() => client.closed !== undefined);
  expect(client.closed).toEqual({ code: 4006, reason: 'shutting-down' });
});

test('drain completes waiting fetches immediately', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  const waiting = client.request({ fetch: { topic: 't', minBytes: 1, maxWaitMs: 50_000 } });
  await client.request({ ping: {} });
  await client.request({ listOffsets: { topic: 't' } });
  expect(await server.gateway.drain('stop', { reconnectAfterMs: 0, waitMs: 40_000 })).toBe(true);
  expect(await waiting).toMatchObject({ fetch: { nextOffset: 0, highWatermark: 0 } });
});

test('listen fails if the port is in use', async () => {
  const server = await start();
  const listeners = [{ protocol: 'http', host: '127.0.0.1', port: server.port, clientAuth: undefined }] as const;
  const second = new TestGateway({ listeners });
  expect(await second.gateway.listen()).toEqual({
    ok: false,
    error: expect.stringContaining(`127.0.0.1:${server.port} is in use`),
  });
  second.gateway.close();
});

test('delivers all batched responses, and sends buffered ones before a close', async () => {
  const server = await start();
  server.cluster.add('t', 1);
  const client = await open(server);
  server.isShardResponding = false;
  const requests = Array.from({ length: 50 }, (_, index) => client.produce('t', batchOf([`${index}`])));
  for (let tries = 0; server.shard.pending.length < 50 && tries < 10_000; tries++)
    await new Promise((resolve) => setImmediate(resolve));
  server.resumeShard();
  expect((await Promise.all(requests)).map((result) => result?.baseOffset)).toEqual(
    Array.from({ length: 50 }, (_, index) => index),
  );
  // The pong is still buffered when the next message closes the connection.
  const pong = client.request({ ping: {} });
  client.socket.send('text');
  expect(await pong).toMatchObject({ body: 'pong' });
  await client.until(() => client.closed !== undefined);
  expect(client.closed?.code).toBe(4001);
});
