import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { type Client, connect, type TokenOptions } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { BatchWriter, type ProducerSequence, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { eagerCleaner, eagerCompaction, patience } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { killAll } from '../../support/node-process.mjs';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, type StaticAuth, userAuth } from '../../support/security/web-clients.js';

// The backend `alice` gives tokens to its visitors, on two nodes with two shards each. The tests run in order.

let cluster: ProcessCluster;
let root: Client;
let backend: Client;
const gatewayOf = (nodeId: number) => cluster.addressesOf(nodeId).gateway;
const urlOf = (nodeId: number) => `http://${gatewayOf(nodeId)}`;
const statusAs = async (auth: StaticAuth, nodeId: number) => (await rest(urlOf(nodeId), auth, 'GET /api/v1/topics')).status;
const compressions = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const denied = 'topic-authorization-failed';

removeDirectoriesAfterwards();
afterAll(async () => {
  await Promise.all([root, backend].map((each) => each.close()));
  await killAll();
});
beforeAll(async () => {
  const options = [...(await securityOptions()), '--connection-failed-authentication-delay-ms', '0'];
  const small = [...eagerCleaner, '--transaction-state-log-num-partitions', '1'];
  const optionsOf = (nodeId: number) => ['--kafka', `SASL_PLAINTEXT://${cluster.addressesOf(nodeId).kafka}`];
  const settings = { size: 2, votersCount: 1, options: [...options, ...small], optionsOf };
  cluster = await ProcessCluster.plan(await newDirectory(), settings);
  await Promise.all([1, 2].map((nodeId) => cluster.start(nodeId)));
  root = await connect(urlOf(2), { auth: userAuth('admin') });
  const principal = 'User:alice';
  await root.admin.createAcls([
    { principal, resourceType: 'topic', resourceName: '*', operation: 'all' },
    { principal, resourceType: 'transactional-id', resourceName: '*', operation: 'all' },
  ]);
  backend = await connect(urlOf(1), { auth: userAuth('alice') });
});

/** A token that may write the keys that start with the subject's name and a slash. */
async function tokenOf(subject: string, topic = 'orders', options: TokenOptions = {}) {
  const writeTopics = [{ topic, keyPrefixes: [`${subject}/`] }];
  const { token } = await backend.admin.issueToken({ subject, writeTopics, allowKafka: true, ...options });
  // The first token creates the signing key, which must reach both nodes.
  await eventually(async () => expect(await statusAs({ token }, 2)).toBe(200));
  return { token };
}

async function sdkWith(auth: StaticAuth): Promise<Client> {
  const client = await connect(urlOf(1), { auth });
  onTestFinished(() => client.destroy());
  return client;
}

/** Creates a topic with one partition, and returns its leader. */
async function createTopic(name: string): Promise<number> {
  await root.admin.createTopic(name, { partitions: 1, replicationFactor: 1 });
  for (const nodeId of [1, 2])
    await eventually(async () =>
      expect((await rest(urlOf(nodeId), userAuth('alice'), `GET /api/v1/topics/${name}/partitions/0/records`)).status).toBe(200),
    );
  return (await root.admin.describeTopic(name)).partitions[0]?.leaderId ?? 0;
}

async function keysIn(topic: string, auth: StaticAuth = userAuth('alice')): Promise<readonly unknown[]> {
  const { body } = await rest(urlOf(1), auth, `GET /api/v1/topics/${topic}/partitions/0/records`);
  return (body as { records: { key: { text: string } }[] }).records.map(({ key }) => key.text);
}

function batchOf(keys: readonly (string | null)[], options: { gzip?: true; producer?: ProducerSequence; size?: number } = {}) {
  const writer = new BatchWriter();
  for (const key of keys) writer.append(Date.now(), key === null ? null : Buffer.from(key), Buffer.alloc(options.size ?? 1));
  const batch = options.gzip ? writer.finish('gzip', gzipSync(writer.records())) : writer.finish();
  stampBatch(batch, crc32c, options.producer);
  return batch;
}

test("the SDK's producer writes its keys with every codec, and continues after a record is denied", async () => {
  await createTopic('sdk');
  const client = await sdkWith(await tokenOf('ann', 'sdk'));
  for (const compression of compressions) {
    const producer = client.producer({ compression });
    const send = (key: string | null, value: string | null = 'x'.repeat(1000)) => producer.send({ topic: 'sdk', key, value });
    await send('ann/1');
    await expect(send('bob/1')).rejects.toMatchObject({ code: denied, message: expect.stringContaining('"bob/1"') });
    await expect(send('bob/1', null)).rejects.toMatchObject({ code: denied });
    await expect(send(null)).rejects.toThrow('a record without a key');
    await send('ann/2', null);
  }
  expect(await keysIn('sdk')).toEqual(compressions.flatMap(() => ['ann/1', 'ann/2']));
});

test('a batch with another key is rejected over WebSocket, Kafka and REST, also after allowed ones', async () => {
  const leader = await createTopic('raw');
  const auth = await tokenOf('ann', 'raw');
  const kafka = await connectWith(cluster.addressesOf(leader).kafka, { mechanism: 'OAUTHBEARER', secret: auth.token });
  const sockets = await Promise.all([1, 2].map((nodeId) => logIn(gatewayOf(nodeId), auth)));
  const topicData = (records: Uint8Array) => [{ name: 'raw', partitionData: [{ index: 0, records }] }];
  const senders = [
    async (batch: Uint8Array) =>
      errorsIn(await kafka.request(produce, 12, { acks: -1, timeoutMs: 10_000, topicData: topicData(batch) })),
    ...sockets.map(
      (socket) => async (batch: Uint8Array) =>
        errorNamesIn(await socket.request({ produce: { entries: [{ topic: 'raw', partition: 0, batch }] } })),
    ),
  ];
  const undercounted = batchOf(['ann/1', 'bob/1']);
  new DataView(undercounted.buffer, undercounted.byteOffset).setInt32(layout.recordsCount, 1);
  stampBatch(undercounted, crc32c);
  const rejected = [
    [batchOf(['ann/1', 'bob/1']), /^topic.authorization.failed$/i],
    [batchOf(['ann/1', 'ann']), /^topic.authorization.failed$/i],
    [batchOf([null]), /^topic.authorization.failed$/i],
    [Buffer.concat([batchOf(['ann/1']), batchOf(['bob/1'])]), /^invalid.(batch|record)$/i],
    [undercounted, /^invalid.(batch|record)$/i],
    [batchOf(['ann/1'], { gzip: true, size: 8 << 20 }), /^unsupported.compression/i],
  ] as const;
  for (const send of senders) {
    // The client has the fast path after the first of these.
    for (const batch of [batchOf(['ann/1']), batchOf(['ann/1'])]) expect(await send(batch)).toEqual([]);
    for (const [batch, error] of rejected) expect(await send(batch)).toEqual([expect.stringMatching(error)]);
  }
  const post = (query: string, json: object) => rest(urlOf(2), auth, `POST /api/v1/topics/raw/records${query}`, json);
  expect((await post('', { records: [{ key: 'ann/1' }, { key: 'bob/1' }] })).status).toBe(403);
  expect((await post('?key=ann/1', { records: [{ value: 'x' }] })).status).toBe(403);
  expect((await post('', { records: [{ key: 'ann/1' }] })).status).toBe(200);
  expect(await keysIn('raw')).toEqual(Array(7).fill('ann/1'));
  const { producerId } = await kafka.request(initProducerId, 4, { transactionalId: null, transactionTimeoutMs: 0 });
  expect(await senders[0]?.(batchOf(['ann/1'], { producer: { producerId, producerEpoch: 0, baseSequence: 0 } }))).toEqual([]);
});

test("a visitor cannot use the producer ID of another visitor or of the backend, which would drop that producer's records", async () => {
  await createTopic('ids');
  const [ann, ...others] = await Promise.all(
    [await tokenOf('ann', 'ids'), await tokenOf('bob', 'ids'), userAuth('alice')].map((auth) => logIn(gatewayOf(1), auth)),
  );
  for (const other of others) {
    const reply = await other.request({ allocateProducer: {} });
    const producerId = reply.body === 'allocateProducer' ? reply.allocateProducer.producerId : expect.fail();
    const producer = { producerId, producerEpoch: 0, baseSequence: 0 };
    const request = (key: string) => ({ produce: { entries: [{ topic: 'ids', batch: batchOf([key], { producer }) }] } });
    expect(errorNamesIn(await ann?.request(request('ann/1')))).toEqual(['unknown-producer']);
    expect(errorNamesIn(await other.request(request('bob/1')))).toEqual([]);
  }
  expect(await keysIn('ids')).toEqual(['bob/1', 'bob/1']);
});

test('a transaction writes only the keys of the token, with the SDK and over REST', async () => {
  await createTopic('paid');
  const scope = [{ resourceType: 'transactional-id', patternType: 'literal', resourceName: 'ann', operation: 'write' }] as const;
  const auth = await tokenOf('ann', 'paid', { scope });
  const producer = (await sdkWith(auth)).producer({ transactionalId: 'ann' });
  const write = (key: string) => producer.transaction((transaction) => transaction.send({ topic: 'paid', key, value: 'x' }));
  await expect(write('bob/1')).rejects.toThrow('"bob/1"');
  await write('ann/1');
  const post = (key: string) =>
    rest(urlOf(2), auth, 'POST /api/v1/transactions', { transactionalId: 'ann', records: [{ topic: 'paid', key }] });
  expect([(await post('bob/2')).status, (await post('ann/2')).status]).toEqual([403, 200]);
  expect(await keysIn('paid')).toEqual(['ann/1', 'ann/2']);
});

test('reads that name no keys get only those of the token, stored and live, on every node', async () => {
  await createTopic('reads');
  const producer = backend.producer();
  const write = (round: string) =>
    Promise.all(
      [`bob/${round}`, null, `ann/${round}`].map((key) => producer.send({ topic: 'reads', key, value: key ?? 'no key' })),
    );
  await write('stored');
  const readerOf = (keyPrefixes: string[]) => tokenOf('ann', 'reads', { readTopics: [{ topic: 'reads', keyPrefixes }] });
  const [ann, none] = [await readerOf(['ann/']), await readerOf([])];
  const sockets = [];
  for (const nodeId of [1, 2]) {
    for (const options of [{}, { tagPushes: true }]) {
      const socket = await logIn(gatewayOf(nodeId), ann);
      const subscribe = { subscriptionId: 1, topic: 'reads', start: { beginning: {} }, credit: 1 << 20, ...options };
      expect(errorNamesIn(await socket.request({ subscribe }))).toEqual([]);
      sockets.push(socket);
    }
  }
  await write('live');
  for (const socket of sockets) {
    await socket.until(() => socket.values.includes('ann/live'));
    expect(socket.values).toEqual(['ann/stored', 'ann/live']);
  }
  expect(await keysIn('reads', ann)).toEqual(['ann/stored', 'ann/live']);
  expect(await keysIn('reads', none)).toEqual([]);
  const lookUp = async (key: string) => (await rest(urlOf(2), ann, `GET /api/v1/topics/reads/latest?key=${key}`)).status;
  expect([await lookUp('ann/live'), await lookUp('bob/live'), await lookUp('bob/missing')]).toEqual([200, 403, 403]);
});

test('the largest token for a subject logs in over REST', async () => {
  const withKeys = (length: number) => ({ readTopics: [{ topic: 'orders', keys: Array(length).fill('k'.repeat(97)) }] });
  await expect(tokenOf('ann', 'orders', withKeys(44))).rejects.toThrow('at most 6144 fit in a login');
  expect((await tokenOf('ann', 'orders', withKeys(40))).token.length).toBeGreaterThan(5900);
});

test('a visitor that uses up max_connections locks out neither other visitors nor the backend', async () => {
  const [cat, dan] = [await tokenOf('cat'), await tokenOf('dan')];
  await root.admin.setQuotas({ user: 'alice' }, { max_connections: 2 });
  const reasonOf = async (auth: StaticAuth) => (await logIn(gatewayOf(2), auth)).closed?.reason;
  expect([await reasonOf(cat), await reasonOf(cat)]).toEqual([undefined, undefined]);
  await eventually(async () => expect(await reasonOf(await tokenOf('cat'))).toBe('quota-exceeded'));
  expect([await reasonOf(dan), await reasonOf(userAuth('alice'))]).toEqual([undefined, undefined]);
  await root.admin.setQuotas({ user: 'alice' }, { max_connections: null });
});

test('a user to which an ACL denies create-tokens can neither name nor revoke a subject', async () => {
  const denial = { principal: 'User:alice', resourceType: 'cluster', operation: 'create-tokens', permission: 'deny' } as const;
  const issue = () =>
    backend.admin.issueToken({ subject: 'ann', readTopics: [] }).then(
      () => 'issued',
      ({ code }) => code,
    );
  await root.admin.createAcls([denial]);
  await expect.poll(issue).toBe('cluster-authorization-failed');
  await expect(backend.admin.revokeSubject('ann')).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
  await root.admin.deleteAcls(denial);
  await expect.poll(issue).toBe('issued');
});

test('a scoped token cannot revoke a subject', async () => {
  const { token } = await backend.admin.issueToken({ subject: 'eve', readTopics: [] });
  const visitor = await connect(urlOf(1), { auth: { token } });
  await expect(visitor.admin.revokeSubject('ann')).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
  await visitor.close();
});

test("a visitor's table drops a key whose tombstone was compacted away while it was offline", async () => {
  const topic = 'expiring';
  await root.admin.createTopic(topic, { replicationFactor: 1, configs: { ...eagerCompaction, 'delete.retention.ms': '100' } });
  const producer = root.producer();
  await producer.send({ topic, key: 'ann/gone', value: 'v' });
  const link = await startSlowLink(cluster.addressesOf(1).gateway);
  const visitor = await connect(link.address, {
    auth: await tokenOf('ann', topic, { readTopics: [{ topic, keyPrefixes: ['ann/'] }] }),
  });
  onTestFinished(() => visitor.destroy().then(link.close));
  const table = visitor.table(topic);
  await table.ready();
  // Without a node that has the tombstone in memory, the table must notice by itself that it was away for too long.
  link.bytesPerSecond = 0;
  link.dropConnections();
  await producer.send({ topic, key: 'ann/gone', value: null });
  const storedAfterWrite = async () => producer.send({ topic, key: 'other', value: 'v' }).then(() => keysIn(topic));
  await expect.poll(storedAfterWrite, patience).not.toContain('ann/gone');
  await cluster.node(1).kill('SIGTERM');
  await cluster.start(1);
  link.bytesPerSecond = Number.POSITIVE_INFINITY;
  await table.ready();
  expect([...table.keys()]).toEqual([]);
});

test("a visitor's table loads again when a new token allows other keys", async () => {
  const topic = 'teams';
  await createTopic(topic);
  const producer = root.producer();
  for (const key of ['red/1', 'blue/1']) await producer.send({ topic, key, value: 'v' });
  let team = 'red';
  const token = async () =>
    (await tokenOf('ann', topic, { readTopics: [{ topic, keyPrefixes: [`${team}/`] }], lifetimeMs: 5000 })).token;
  const visitor = await connect(urlOf(1), { auth: { token } });
  onTestFinished(() => visitor.destroy());
  const table = visitor.table(topic);
  await table.ready();
  expect([...table.keys()]).toEqual(['red/1']);
  const statuses: string[] = [];
  table.on('status', (status) => statuses.push(status));
  team = 'blue';
  await expect.poll(() => statuses, patience).toContain('live');
  expect([...table.keys()]).toEqual(['blue/1']);
});

type Socket = Awaited<ReturnType<typeof logIn>>;

async function allocate(socket: Socket) {
  const reply = await socket.request({ allocateProducer: {} });
  return reply.body === 'allocateProducer' ? reply.allocateProducer.producerId : expect.fail();
}

/** Writes the first batch of a producer, and returns the errors. */
async function writeAs(socket: Socket, producerId: number, topic: string, key: string) {
  const batch = batchOf([key], { producer: { producerId, producerEpoch: 0, baseSequence: 0 } });
  return errorNamesIn(await socket.request({ produce: { entries: [{ topic, batch }] } }));
}

test("a visitor's retry is still a duplicate after another visitor has written with 16,400 producer IDs", async () => {
  const gateway = gatewayOf(await createTopic('crowded'));
  const limits = { requestPercentage: 100, producerByteRate: 1 << 24, producerRecordRate: 100_000 };
  const ann = await logIn(gateway, await tokenOf('ann', 'crowded'));
  const eve = await logIn(gateway, await tokenOf('eve', 'crowded', { limits }));
  const id = await allocate(ann);
  await writeAs(ann, id, 'crowded', 'ann/1');
  const flood = async () => {
    for (let count = 0; count < 820; count++) expect(await writeAs(eve, await allocate(eve), 'crowded', 'eve/1')).toEqual([]);
  };
  await Promise.all(Array.from({ length: 20 }, flood));
  expect(await writeAs(ann, id, 'crowded', 'ann/1')).toEqual([]);
  const next = await root.producer().send({ topic: 'crowded', value: 'x' });
  expect(next.offset).toBe(16_401);
}, 120_000);

test('a producer ID of a token without a subject works only with that token', async () => {
  const gateway = gatewayOf(await createTopic('unnamed'));
  const issue = async () => ({ token: (await backend.admin.issueToken({ writeTopics: ['unnamed'] })).token });
  const [own, other] = [await issue(), await issue()];
  const id = await allocate(await logIn(gatewayOf(1), own));
  expect(await writeAs(await logIn(gateway, other), id, 'unnamed', 'other')).toEqual(['unknown-producer']);
  const socket = await logIn(gateway, own);
  expect(await writeAs(socket, id, 'unnamed', 'own')).toEqual([]);
  await socket.request({ refreshLogin: other });
  expect(await writeAs(socket, id, 'unnamed', 'own')).toEqual(['unknown-producer']);
});

test("the SDK's producer stores each record once while its connections renew tokens without a subject at different times", async () => {
  await root.admin.createTopic('renewed', { partitions: 2, replicationFactor: 1 });
  let tokensCount = 0;
  const token = async () => {
    tokensCount++;
    return (await backend.admin.issueToken({ writeTopics: ['renewed'], lifetimeMs: 4000, limits: { requestPercentage: 100 } }))
      .token;
  };
  const client = await connect(urlOf(1), { auth: { token } });
  onTestFinished(() => client.destroy());
  // The connection to the other leader opens later, so it also renews later.
  await sleep(1200);
  const lasting = client.producer();
  for (let offset = 0; tokensCount < 3;) {
    for (const producer of [lasting, client.producer()]) {
      const sent = await Promise.all([0, 1].map((partition) => producer.send({ topic: 'renewed', partition, value: 'x' })));
      expect(sent).toMatchObject([{ offset }, { offset }]);
      offset++;
    }
    await sleep(20);
  }
});

test('a connection cannot change its subject, and a token with a subject cannot issue tokens', async () => {
  const limits = { writeTopics: ['orders'] };
  const eve = await tokenOf('eve', '', limits);
  expect((await rest(urlOf(1), eve, 'POST /api/v1/tokens', { subject: 'fay', ...limits })).status).toBe(403);
  const socket = await logIn(gatewayOf(1), eve);
  void socket.request({ refreshLogin: await tokenOf('fay', '', limits) });
  await socket.until(() => socket.closed !== undefined);
  expect(socket.closed?.reason).toBe('session-ended');
});

test('revoking a subject ends its connections on every node and lasts through a restart, and affects no other subject', async () => {
  const [gus, hal] = [await tokenOf('gus'), await tokenOf('hal')];
  const namesake = { token: (await root.admin.issueToken({ subject: 'gus', readTopics: [] })).token };
  const open = (auth: StaticAuth) => Promise.all([1, 1, 2, 2].map((nodeId) => logIn(gatewayOf(nodeId), auth)));
  const [ended, kept] = [await open(gus), [...(await open(hal)), ...(await open(namesake))]];
  await backend.admin.revokeSubject('gus');
  for (const socket of ended) await socket.until(() => socket.closed?.reason === 'session-ended');
  for (const socket of kept) expect((await socket.request({ ping: {} })).body).toBe('pong');
  const renewed = await tokenOf('gus');
  const revocation = { subject: 'hal', user: 'alice' };
  expect((await rest(urlOf(2), userAuth('admin'), 'POST /api/v1/tokens/revocations', revocation)).status).toBe(200);
  await Promise.all([1, 2].map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await Promise.all([1, 2].map((nodeId) => cluster.start(nodeId)));
  for (const nodeId of [1, 2])
    expect(await Promise.all([gus, hal, renewed, namesake].map((auth) => statusAs(auth, nodeId)))).toEqual([401, 401, 200, 200]);
});
