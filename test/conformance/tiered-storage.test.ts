import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { adminClient, type SearchPage } from '@millrace/client/admin';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { batchOf } from '@millrace/protocol/records/build';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf, waitForOutput } from '../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { recordsIn } from '../support/gateway/transactional-batches.js';
import { eventually } from '../support/kafka/cluster.js';
import { loadTable } from '../support/key-index.js';
import { Site } from '../support/mirror.js';
import { noFaults, transientFaults } from '../support/s3/fault-proxy.js';
import { damageObject } from '../support/s3/server.js';
import { asText, firstTimestamp, TieredCluster, valuesOf } from './tiered-cluster.js';

// Reads from tiered storage with every kind of client. In the topic "old", offsets 0 to 179 are only in the bucket. Node 1 leads
// it, node 2 follows, and node 3 has no replica.

const all = valuesOf(0, 200);
let cluster: TieredCluster;

removeDirectoriesAfterwards();
beforeAll(async () => {
  cluster = await TieredCluster.start();
  cluster.s3.proxy.rule = transientFaults(4, 10);
  await createFilled('old');
}, 300_000);
afterEach(() => {
  cluster.s3.proxy.rule = noFaults;
});
afterAll(() => cluster?.stop());

async function createFilled(topic: string): Promise<void> {
  await cluster.createTopic(topic, [1, 2]);
  await cluster.fill(topic, 0, 200);
  await cluster.untilRemote(topic, 180);
}

async function take(records: AsyncIterable<{ readonly value: string | null }>, count: number) {
  const values = [];
  for await (const { value } of records) if (values.push(value) === count) break;
  return values;
}

async function kcat(topic: string, ...options: string[]): Promise<string[]> {
  const args = ['-C', '-e', '-q', '-b', cluster.kafka.addressOf(3), '-t', topic, '-X', 'auto.offset.reset=error', ...options];
  return (await promisify(execFile)('kcat', args, { maxBuffer: 64 << 20 })).stdout.split('\n').slice(0, -1);
}

test('librdkafka reads the whole log while requests to the bucket fail, and starts at a time', async () => {
  expect(await kcat('old', '-o', 'beginning')).toEqual(all);
  expect(await kcat('old', '-o', `s@${firstTimestamp + 425}`)).toEqual(all.slice(43));
});

test.each(['link', 'aggregate'] as const)(
  'a mirror in %s mode copies the whole log to a cluster without a bucket',
  async (mode) => {
    await createFilled(mode);
    const site = await Site.start();
    await site.mirror(mode, { kafka: cluster.kafka.addressOf(3) }, { mode });
    await site.caughtUp(mode);
    await eventually(async () => expect(await site.values(mode)).toEqual(all));
    await site.client.close();
    await site.cluster.node(1).kill('SIGKILL');
  },
);

test('a Kafka fetch reads remote offsets in a session and from a follower, and always reports the true log start', async () => {
  // Only a fetch of more than 32 partitions gets a session.
  const assignments = Array.from({ length: 32 }, (_, partitionIndex) => ({ partitionIndex, brokerIds: [1] }));
  const wide = { name: 'wide', numPartitions: -1, replicationFactor: -1, assignments, configs: [] };
  const [created = expect.unreachable()] = (await cluster.kafka.request(1, createTopics, { topics: [wide] })).topics;
  const partitions = assignments.map((_, partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1000 }));
  const topics = [cluster.fetchRequestOf('old', 0), { topicId: created.topicId, partitions }];
  const opened = await cluster.fetch(1, 'old', 0, { sessionEpoch: 0, topics });
  expect(opened).toMatchObject({ logStartOffset: 0, values: valuesOf(0, 30) });
  const next = { sessionId: opened.sessionId, sessionEpoch: 1 };
  expect(await cluster.fetch(1, 'old', 30, next)).toMatchObject({ errorCode: 0, values: valuesOf(30, 60) });
  expect(await cluster.fetch(1, 'old', 190)).toMatchObject({ logStartOffset: 0, values: valuesOf(190, 200) });
  expect(await cluster.fetch(1, 'old', 0, { rackId: 'rack-2' })).toMatchObject({ errorCode: 0, preferredReadReplica: 2 });
  expect(await cluster.fetch(2, 'old', 0, { rackId: 'rack-2' })).toMatchObject({ logStartOffset: 0, values: valuesOf(0, 30) });
  expect(await cluster.metricOf(2, 'served_bytes_total')).toBeGreaterThan(0);
});

test('ListOffsets finds the boundaries of both logs, and times in either', async () => {
  const timestamps = [-1, -2, -3, -4, -5, -6, 0, firstTimestamp + 995, firstTimestamp + 1850, firstTimestamp + 9999];
  const offsets = [];
  for (const timestamp of timestamps) offsets.push((await cluster.listOffset(1, 'old', timestamp))?.offset);
  expect(offsets).toEqual([200, 0, 199, 180, 179, 180, 0, 100, 185, -1]);
});

test.each(['forward', 'backward'] as const)(
  'a %s search reads remote offsets through a node without a replica',
  async (direction) => {
    await createFilled(direction);
    const admin = adminClient(cluster.kafka.processes.node(3).gateway);
    const values = [];
    let page: SearchPage | undefined;
    do {
      page = await admin.searchRecords({
        topic: direction,
        direction,
        fromMs: firstTimestamp + 425,
        limit: 50,
        cursor: page?.cursor,
      });
      values.push(...page.records.map(({ value }) => value.text));
    } while (page.cursor !== undefined);
    expect([direction === 'forward' ? values : values.reverse(), page.isComplete]).toEqual([all.slice(43), true]);
    const { counts } = await admin.describeTopicVolume({ topic: direction });
    expect(counts.reduce((sum, count) => sum + count)).toBe(all.length);
  },
);

test.each([1, 2, 3])('subscriptions, fetches, queues and REST read remote offsets through node %i', async (nodeId) => {
  const { gateway, url } = cluster.kafka.processes.node(nodeId);
  const client = await connect(gateway, { directConnections: false });
  // Each client gets a topic of its own, so that it meets an empty cache.
  const [pushed, fetched, queued, rest] = [`pushed-${nodeId}`, `fetched-${nodeId}`, `queued-${nodeId}`, `rest-${nodeId}`];
  await Promise.all([pushed, fetched, queued, rest].map(createFilled));
  expect(await take(client.consumer({ ...asText, topics: [pushed], from: 'beginning' }), 200)).toEqual(all);
  const stored = await client.admin.fetchBatches({ topic: fetched, partition: 0, offset: 60, maxBytes: 1 });
  expect([stored.logStartOffset, recordsIn(stored.batches).map(({ value }) => value)]).toEqual([0, valuesOf(60, 70)]);
  expect(await cluster.read(fetched, client)).toEqual(all);
  const jobs = [];
  for await (const job of client.queue({ ...asText, group: queued, topics: [queued], from: 'beginning' })) {
    void job.acknowledge();
    if (jobs.push(job.value) === 200) break;
  }
  expect(jobs).toEqual(all);
  expect(await (await fetch(`${url}/api/v1/topics/${rest}/partitions/0/records`)).text()).toContain(all[0]);
  await client.close();
});

test('a committed reader gets the same records from the bucket as from disk, wherever it starts', async () => {
  const topic = 'transactions';
  await cluster.createTopic(topic, [1, 2, 3], { 'remote.storage.enable': 'false', 'segment.bytes': '1500' });
  const committed: string[] = [];
  const transact = async (transactionalId: string, length: number) => {
    const producer = cluster.sdk.producer({ transactionalId });
    for (let base = 0; base < 40; base += length) {
      const values = valuesOf(base, base + length, transactionalId);
      const transaction = producer.transaction(async (tx) => {
        for (const value of values) await tx.send({ topic, value });
        if ((base / length) % 2 === 0) throw new Error('abort it');
      });
      await transaction.then(
        () => committed.push(...values),
        (error) => expect(error.message).toBe('abort it'),
      );
    }
  };
  await Promise.all([transact('short', 2), transact('long', 10)]);
  await eventually(async () => expect(await cluster.usageOf(topic)).toMatchObject({ lastStableOffset: 104 }));
  const readFrom = (offset: number) => cluster.read(topic, cluster.sdk, { from: { offset }, isolation: 'read_committed' });
  const fromEveryOffset = () => Promise.all(Array.from({ length: 52 }, (_, index) => readFrom(2 * index)));
  const local = await fromEveryOffset();
  expect(local[0]?.toSorted()).toEqual(committed.sort());
  await cluster.sdk.admin.alterTopicConfigs(topic, { 'remote.storage.enable': 'true', 'local.retention.ms': '1' });
  await cluster.untilRemote(topic, 104);
  expect(await fromEveryOffset()).toEqual(local);
  expect(await kcat(topic, '-o', 'beginning', '-X', 'max.partition.fetch.bytes=400')).toEqual(local[0]);
  const consumer = cluster.sdk.consumer({ ...asText, topics: [topic], from: 'beginning', isolation: 'read_committed' });
  expect(await take(consumer, 40)).toEqual(local[0]);
});

test('a search by time finds a record inside a compressed batch', async () => {
  const topic = 'compressed';
  await cluster.createTopic(topic, [1], { 'compression.type': 'zstd', 'local.retention.ms': '1' });
  await cluster.fill(topic, 0, 20);
  await cluster.untilRemote(topic, 20);
  expect(await cluster.listOffset(1, topic, firstTimestamp + 125)).toMatchObject({ offset: 13, timestamp: firstTimestamp + 130 });
});

test('gaps between imported batches are crossed, also at the start of the local log', async () => {
  const topic = 'gaps';
  await cluster.createTopic(topic, [1], { 'read.only': 'true', 'segment.bytes': '100' });
  const batches = [0, 50, 100].map((offset) => {
    const batch = Buffer.from(batchOf([{ timestamp: firstTimestamp, key: null, value: Buffer.from(`${offset}`) }]));
    batch.writeBigInt64BE(BigInt(offset));
    return batch;
  });
  await cluster.sdk.admin.importBatches({ topic, partition: 0, expectedEndOffset: 0, batches: Buffer.concat(batches) });
  await cluster.untilRemote(topic, 100);
  expect(await cluster.read(topic)).toEqual(['0', '50', '100']);
  expect(await kcat(topic, '-o', 'beginning')).toEqual(['0', '50', '100']);
});

test('a large segment is read with one GET per chunk, although its batches exceed the size of a read', async () => {
  const topic = 'large';
  await cluster.createTopic(topic, [1], { 'segment.bytes': '21000000', 'max.message.bytes': '3000000' });
  const values = Array.from({ length: 11 }, (_, index) => `${index}`.padEnd(2_000_000, '.'));
  const producer = cluster.sdk.producer();
  for (const value of values) await producer.send({ topic, value });
  await cluster.untilRemote(topic, 10);
  expect((await kcat(topic, '-o', 'beginning')).join() === values.join()).toBe(true);
  expect((await cluster.read(topic)).join() === values.join()).toBe(true);
  const gets = cluster.s3.proxy.requests.filter(({ method, path }) => method === 'GET' && path.includes(cluster.idOf(topic)));
  expect(gets.map(({ path }) => path.slice(-10))).toEqual(['index.json', '000000.log', '000005.log']);
});

test('two readers of a log that is larger than the cache get every byte, and the cache stays within its limit', async () => {
  const topic = 'larger';
  await cluster.createTopic(topic, [3], { 'segment.bytes': '50000000' });
  const values = Array.from({ length: 101 }, (_, index) => ''.padEnd(500_000, `${index},`));
  const producer = cluster.sdk.producer();
  await Promise.all(values.map((value) => producer.send({ topic, value })));
  await cluster.untilRemote(topic, 90);
  for (const read of await Promise.all([kcat(topic, '-o', 'beginning'), cluster.read(topic)]))
    expect(values.findIndex((value, index) => read[index] !== value)).toBe(-1);
  expect(await cluster.metricOf(3, 'cache_bytes')).toBeLessThanOrEqual(32 << 20);
});

test('a slow GET outlasts many fetches, and holds up neither producers nor other partitions of the same fetch', async () => {
  await createFilled('slow');
  const held = cluster.hold('GET', /\.log$/);
  const fetchNothing = async () =>
    expect(await cluster.fetch(1, 'slow', 0, { maxWaitMs: 50 })).toMatchObject({ errorCode: 0, highWatermark: 200, values: [] });
  while (held.count === 0) await fetchNothing();
  for (let count = 0; count < 5; count++) await fetchNothing();
  const topics = [cluster.fetchRequestOf('old', 190), cluster.fetchRequestOf('slow', 0)];
  expect(await cluster.fetch(1, 'old', 190, { topics, maxWaitMs: 300_000 })).toMatchObject({ values: valuesOf(190, 200) });
  const waiting = cluster.fetch(1, 'slow', 0, { maxWaitMs: 300_000, minBytes: 1 });
  await cluster.fill('slow', 200, 210);
  expect(held.count).toBe(1);
  held.release();
  expect(await waiting).toMatchObject({ values: valuesOf(0, 30) });
});

test('during an outage reads fail with a retriable error and nothing leaves the disk; afterwards nothing is missing', async () => {
  const topic = 'outage';
  await createFilled(topic);
  cluster.s3.proxy.rule = () => 'cut-request';
  const subscribed = take(cluster.sdk.consumer({ ...asText, topics: [topic], from: 'beginning' }), 300);
  const consumed = kcat(topic, '-o', 'beginning');
  await cluster.fill(topic, 200, 300);
  const response = await fetch(`${cluster.kafka.processes.node(3).url}/api/v1/topics/${topic}/partitions/0/records`);
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('the bucket is unreachable')]);
  const storageError = { errorCode: kafkaErrors.KAFKA_STORAGE_ERROR.code };
  expect(await cluster.fetch(1, topic, 0, { maxWaitMs: 50 })).toMatchObject(storageError);
  expect(await cluster.listOffset(1, topic, 0)).toMatchObject(storageError);
  await eventually(async () => expect(await cluster.metricOf(1, 'upload_lag_bytes')).toBeGreaterThan(10_000));
  expect(await cluster.usageOf(topic)).toMatchObject({ logStartOffset: 0, tiering: { localStartOffset: 180 } });
  cluster.s3.proxy.rule = noFaults;
  expect(await subscribed).toEqual(valuesOf(0, 300));
  expect(await consumed).toEqual(valuesOf(0, 300));
  await cluster.untilRemote(topic, 270);
});

test.each([
  ['alone', []],
  ['grouped', ['--group', 'waiting']],
])('millrace consume, %s, says why it waits during an outage, and then prints everything', async (topic, options) => {
  await createFilled(topic);
  cluster.s3.proxy.rule = () => 'cut-request';
  const cli = commandsAt(cluster.kafka.processes.node(1).url);
  const { child, result } = cli.start(['consume', topic, '--from', 'beginning', '--max', '200', ...options]);
  await waitForOutput(child.stderr, /waiting for tiered storage/);
  cluster.s3.proxy.rule = noFaults;
  expect(linesOf((await result).stdout)).toEqual(all);
});

test('a damaged chunk or index is reported and never delivered, and the rest of the log stays readable', async () => {
  const topic = 'damaged';
  await createFilled(topic);
  const [firstChunk = '', , , secondIndex = ''] = await cluster.objectsOf(topic);
  for (const key of [firstChunk, secondIndex]) await damageObject(cluster.s3.clientOf('cluster'), key);
  for (const offset of [0, 30])
    expect(await cluster.fetch(1, topic, offset)).toMatchObject({ errorCode: kafkaErrors.CORRUPT_MESSAGE.code, values: [] });
  await expect(cluster.read(topic)).rejects.toThrow('an object in the bucket is damaged');
  expect(await cluster.metricOf(1, 'errors_total', 'damaged')).toBeGreaterThan(1);
  await eventually(async () => expect(cluster.kafka.processes.node(1).log.join()).toContain(`${firstChunk} is damaged`));
  expect(await cluster.read(topic, cluster.sdk, { from: { offset: 60 } })).toEqual(all.slice(60));
});

test('DeleteRecords, retention and the deletion of the topic remove objects', async () => {
  const topic = 'shrinking';
  const untilSegments = (count: number) => eventually(async () => expect(await cluster.objectsOf(topic)).toHaveLength(2 * count));
  await createFilled(topic);
  await cluster.sdk.admin.deleteRecords(topic, 0, 45);
  expect(await cluster.fetch(1, topic, 44)).toMatchObject({ errorCode: kafkaErrors.OFFSET_OUT_OF_RANGE.code });
  expect(await cluster.listOffset(1, topic, 0)).toMatchObject({ offset: 45 });
  expect(await cluster.read(topic)).toEqual(all.slice(45));
  await untilSegments(5);
  await cluster.sdk.admin.alterTopicConfigs(topic, { 'retention.bytes': '8000' });
  await untilSegments(2);
  expect(await cluster.read(topic)).toEqual(all.slice(120));
  await cluster.sdk.admin.alterTopicConfigs(topic, { 'retention.ms': '60000' });
  await untilSegments(0);
  await cluster.sdk.admin.deleteTopic('old');
  await eventually(async () => expect(await cluster.objectsOf('old')).toEqual([]));
});

test.each(['auto', 'on'])(
  'with key.index=%s, a lookup, a table and history find a key that is only in the bucket',
  async (setting) => {
    const [topic, { sdk }] = [`keyed-${setting}`, cluster];
    await cluster.createTopic(topic, [1, 2], { 'key.index': setting });
    const producer = sdk.producer();
    for (const value of ['old', 'new']) await producer.send({ topic, key: 'ann', value });
    await cluster.fill(topic, 0, 200);
    await cluster.untilRemote(topic, 100);
    expect((await sdk.get(topic, 'ann', asText))?.value).toBe('new');
    expect([...(await loadTable(sdk, topic, 'a'))]).toEqual([['ann', 'new']]);
    const { records } = await sdk.history(topic, { ...asText, filter: { keys: ['ann'] } });
    expect(records.map(({ value }) => value)).toEqual(['old', 'new']);
  },
);
