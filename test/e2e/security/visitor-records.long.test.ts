import { gzipSync } from 'node:zlib';
import { type Client, connect, partitionForKey, type TokenOptions, text } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { type BatchOptions, batchOf, type NewRecord } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits, layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { killAll } from '../../support/node-process.mjs';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, type StaticAuth, userAuth } from '../../support/security/web-clients.js';

// What two nodes store from a visitor whose token allows every key of a topic.

let cluster: ProcessCluster;
let root: Client;
const nodeIds = [1, 2];
const gatewayOf = (nodeId: number) => cluster.addressesOf(nodeId).gateway;
const urlOf = (nodeId: number) => `http://${gatewayOf(nodeId)}`;

removeDirectoriesAfterwards();
afterAll(() => root.close().then(killAll));
beforeAll(async () => {
  const options = [...(await securityOptions()), '--transaction-state-log-num-partitions', '1'];
  const optionsOf = (nodeId: number) => ['--kafka', `SASL_PLAINTEXT://${cluster.addressesOf(nodeId).kafka}`];
  cluster = await ProcessCluster.plan(await newDirectory(), { size: 2, votersCount: 1, options, optionsOf });
  await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
  root = await connect(urlOf(1), { auth: userAuth('admin') });
});

async function recordsIn(topic: string, partition: number, auth: StaticAuth, nodeId = 1) {
  const { status, body } = await rest(
    urlOf(nodeId),
    auth,
    `GET /api/v1/topics/${topic}/partitions/${partition}/records?limit=1000`,
  );
  expect(status).toBe(200);
  return (body as { records: { timestamp: number; key: { text: string }; value: { text: string } }[] }).records;
}

async function untilServed(topic: string, partition: number, auth: StaticAuth): Promise<void> {
  for (const nodeId of nodeIds) await eventually(async () => void (await recordsIn(topic, partition, auth, nodeId)));
}

/** Creates a topic with two partitions, and returns a visitor's token for it. */
async function visitorOf(topic: string, options: TokenOptions = {}, configs = {}) {
  await root.admin.createTopic(topic, { partitions: 2, replicationFactor: 1, configs });
  const limits = { producerByteRate: 1 << 30, requestPercentage: 100, ...options.limits };
  const topics = { readTopics: [topic], writeTopics: [topic] };
  const { token } = await root.admin.issueToken({ subject: topic, ...topics, allowKafka: true, ...options, limits });
  await untilServed(topic, 0, { token });
  return { token };
}

async function sdkWith(auth: StaticAuth): Promise<Client> {
  const client = await connect(urlOf(1), { auth });
  onTestFinished(() => client.destroy());
  return client;
}

/**
 * Each sends a batch to partition 0 and returns the errors: over Kafka, and over a WebSocket to the leader and to the other node.
 */
async function sendersOf(topic: string, auth: { token: string }) {
  const leader = (await root.admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  const kafka = await connectWith(cluster.addressesOf(leader).kafka, { mechanism: 'OAUTHBEARER', secret: auth.token });
  const sockets = await Promise.all(nodeIds.map((nodeId) => logIn(gatewayOf(nodeId), auth)));
  const topicData = (records: Uint8Array) => [{ name: topic, partitionData: [{ index: 0, records }] }];
  return [
    async (batch: Uint8Array) =>
      errorsIn(await kafka.request(produce, 12, { acks: -1, timeoutMs: 10_000, topicData: topicData(batch) })),
    ...sockets.map(
      (socket) => async (batch: Uint8Array) => errorNamesIn(await socket.request({ produce: { entries: [{ topic, batch }] } })),
    ),
  ];
}

const keys = Array.from({ length: 12 }, (_, index) => 'é'.padEnd(index + 1, 'k'));
const partitionOf = (key: string, count: number) => partitionForKey(Buffer.from(key), count);
const keyOfPartition1 = keys.find((key) => partitionOf(key, 2) === 1) ?? '';
const record = (fields: Partial<NewRecord> = {}) => ({ timestamp: Date.now(), key: null, value: null, ...fields });
const batchWith = (fields: Partial<NewRecord> = {}, options?: BatchOptions) => batchOf([record(fields)], options);
const headersOf = (count: number, name = Buffer.from('h')) => Array(count).fill({ name, value: null });

test("only plain, small records in their key's partition are stored, in every protocol", async () => {
  const auth = await visitorOf('plain', {}, { 'record.validation': 'header' });
  const writer = new BatchWriter();
  writer.append(Date.now(), null, null);
  const compressed = writer.finish('gzip', gzipSync(writer.records()));
  const malformed = batchWith().fill(0x7e, layout.recordsCount + 4);
  for (const batch of [compressed, malformed]) stampBatch(batch, crc32c);
  const invalid = /^invalid.(batch|record)$/i;
  const rejected = [
    [compressed, /^unsupported.compression/i],
    [batchWith({ value: Buffer.alloc(64 << 10) }), /too.large$/i],
    [batchWith({ headers: headersOf(65) }), invalid],
    [batchWith({ headers: headersOf(1, Buffer.of(0xff)) }), invalid],
    [malformed, invalid],
    [batchWith({}, { attributes: attributeBits.control }), invalid],
    [batchWith({ value: Buffer.from('ab') }).fill(0, -2), /^corrupt/i],
    [batchWith({}, { producerId: 7n, producerEpoch: 0, baseSequence: 0 }), /^unknown.producer/i],
    [batchWith({ key: Buffer.from(keyOfPartition1) }), /^(invalid-partitions|INVALID_RECORD)$/],
  ] as const;
  for (const send of await sendersOf('plain', auth)) {
    // This gives the connection the fast path.
    expect(await send(batchWith({ headers: headersOf(64) }))).toEqual([]);
    for (const [batch, error] of rejected) expect.soft(await send(batch)).toEqual([expect.stringMatching(error)]);
  }
  const post = async (fields: object) =>
    (await rest(urlOf(2), auth, 'POST /api/v1/topics/plain/records', { records: [{ partition: 0, ...fields }] })).status;
  expect([await post({}), await post({ key: keyOfPartition1 }), await post({ value: 'x'.repeat(64 << 10) })]).toEqual([
    200, 400, 413,
  ]);
  expect(await recordsIn('plain', 0, auth)).toHaveLength(4);
});

test('the node chooses the timestamps, in every protocol', async () => {
  const auth = await visitorOf('clocks', {}, { 'message.timestamp.before.max.ms': '3600000' });
  const timestamps = [Date.now() + 1_800_000, Date.now() + 7_200_000, 0];
  for (const send of await sendersOf('clocks', auth))
    for (const timestamp of timestamps)
      expect(await send(batchOf([record({ timestamp }), record({ timestamp: 5 })]))).toEqual([]);
  const records = timestamps.map((timestamp) => ({ timestamp, partition: 0 }));
  await rest(urlOf(2), auth, 'POST /api/v1/topics/clocks/records', { records });
  const stored = await recordsIn('clocks', 0, auth);
  expect(stored.filter(({ timestamp }) => ![...timestamps, 5].includes(timestamp))).toHaveLength(21);
});

test('a batch and its retries are acknowledged with the stored timestamp, by the leader and through another node', async () => {
  const auth = await visitorOf('retries');
  const sockets = await Promise.all(nodeIds.map((nodeId) => logIn(gatewayOf(nodeId), auth)));
  const reply = await sockets[0]?.request({ allocateProducer: {} });
  const producerId = reply?.body === 'allocateProducer' ? BigInt(reply.allocateProducer.producerId) : expect.fail();
  for (const baseSequence of [0, 1]) {
    const entries = [{ topic: 'retries', batch: batchWith({ timestamp: 5 }, { producerId, producerEpoch: 0, baseSequence }) }];
    for (const socket of sockets) {
      const response = await socket.request({ produce: { entries } });
      const stored = await recordsIn('retries', 0, auth);
      expect(stored).toHaveLength(baseSequence + 1);
      expect(response).toMatchObject({ produce: { results: [{ appendTimeMs: stored.at(-1)?.timestamp }] } });
    }
  }
});

test("a record that is too large or in the wrong partition fails only its own send, and the topic's codec still applies", async () => {
  const topic = 'sends';
  const producer = (await sdkWith(await visitorOf(topic, {}, { 'compression.type': 'lz4' }))).producer({ compression: 'zstd' });
  const sends = [{}, { value: 'x'.repeat(64 << 10) }, {}, { key: keyOfPartition1 }, {}].map((fields) =>
    producer.send({ topic, partition: 0, value: 'x', ...fields }).then(
      ({ offset }) => offset,
      ({ code }) => code,
    ),
  );
  expect(await Promise.all(sends)).toEqual([0, 'batch-too-large', 1, 'invalid-partitions', 2]);
});

test('a token can raise the size of a batch', async () => {
  const client = await sdkWith(await visitorOf('large', { limits: { maxBatchSize: 256 << 10 } }));
  await client.producer().send({ topic: 'large', value: 'x'.repeat(200_000) });
});

test.for([true, false])(
  "after a topic has grown, a producer stores each key's records once and in order (idempotent: %s)",
  async (idempotent) => {
    const topic = `grown-${idempotent}`;
    const auth = await visitorOf(topic);
    const producer = (await sdkWith(auth)).producer({ idempotent, maxBatchSize: 256 });
    await Promise.all([0, 1].map((partition) => producer.send({ topic, partition, value: 'before' })));
    await root.admin.createPartitions(topic, 5);
    await untilServed(topic, 4, auth);
    const values = [...'012345'];
    for (const value of values) {
      for (const key of keys) void producer.write({ topic, key, value, headers: { padding: 'x'.repeat(40) } });
      await new Promise(setImmediate);
    }
    await producer.flush();
    expect(producer.bufferedBytes).toBe(0);
    for (const key of keys) {
      const stored = await recordsIn(topic, partitionOf(key, 5), auth);
      expect(stored.filter((each) => each.key?.text === key).map(({ value }) => value.text)).toEqual(values);
    }
  },
);

test('transactions and requests continue after their topic has grown', async () => {
  const topic = 'calls';
  await root.admin.createTopic('calls.replies', { replicationFactor: 1 });
  const scope = [{ resourceType: 'transactional-id', patternType: 'literal', resourceName: 'ann', operation: 'write' }] as const;
  const auth = await visitorOf(topic, { scope, readTopics: [topic, 'calls.replies'] });
  const client = await sdkWith(auth);
  const producer = client.producer({ transactionalId: 'ann' });
  for (const count of [3, 5]) {
    await root.admin.createPartitions(topic, count);
    await untilServed(topic, count - 1, auth);
    const server = root.serve({ topic, group: topic, onError: () => undefined }, ({ key }) => key);
    await server.ready();
    const sent = await producer.transaction((each) => Promise.all(keys.map((key) => each.send({ topic, key, value: null }))));
    expect(sent.map(({ partition }) => partition)).toEqual(keys.map((key) => partitionOf(key, count)));
    const replies = keys.map((key) => client.request({ topic, key, value: '' }, { valueDeserializer: text.deserialize }));
    expect((await Promise.all(replies)).map(({ value }) => value)).toEqual(keys);
    await server.close();
  }
});
