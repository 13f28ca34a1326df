// Searches on a secured cluster whose partitions have one replica each, so that most are read through another node.

import { type Client, connect, type ProducerRecord } from '@millrace/client';
import { type Admin, type AdminRequest, adminClient, type SearchPage } from '@millrace/client/admin';
import { schemaTypes } from '@millrace/client/internal/registry/schema';
import { schemaRegistry } from '@millrace/client/registry';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience, updates } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { order, orderSchema } from '../../support/order-schemas.js';
import { aclOf } from '../../support/security/kafka-acls.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { type StaticAuth, tokenFor, userAuth } from '../../support/security/web-clients.js';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();

type Request = AdminRequest<'searchRecords'>;

let cluster: ProcessCluster;
let client: Client;
let auth: StaticAuth;
let admin: Admin;
const startMs = Date.now() - 86_400_000;
const directions = ['forward', 'backward'] as const;

const adminAs = (login: StaticAuth) => adminClient(cluster.node(1).gateway, { auth: login, retry: false });

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory(), {
    options: [...(await securityOptions()), ...smallInternalTopics, ...eagerCleaner],
  });
  auth = await tokenFor(cluster.node(1).url, userAuth('admin'));
  client = await connect(cluster.node(1).gateway, { auth });
  admin = adminAs(auth);
}, 120_000);

afterAll(async () => {
  await client?.close();
  killAll();
});

async function fill(topic: string, partitions: number, records: readonly Omit<ProducerRecord, 'topic'>[]): Promise<void> {
  await client.admin.createTopic(topic, { partitions, replicationFactor: 1 });
  // Each codec writes a fifth of the records, in several batches.
  for (const [index, compression] of (['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const).entries()) {
    const producer = client.producer({ compression, maxBatchSize: 16 << 10 });
    const [from, end] = [index, index + 1].map((each) => Math.floor((each * records.length) / 5));
    await Promise.all(records.slice(from, end).map((record) => producer.send({ topic, ...record })));
    await producer.close();
  }
}

/** Runs a search to its end. */
async function search(request: Request, api = admin) {
  const pages: SearchPage[] = [];
  do {
    const page = await api.searchRecords({ limit: 1000, ...request, cursor: pages.at(-1)?.cursor ?? request.cursor });
    // A search that is stuck fails here, with its request, instead of at the time limit.
    expect(pages.map(({ cursor }) => cursor)).not.toContain(page.cursor);
    pages.push(page);
  } while (pages.at(-1)?.cursor !== undefined);
  const records = pages.flatMap((page) => page.records);
  const undecodedCount = pages.reduce((sum, page) => sum + page.undecodedCount, 0);
  const keys = records.map(({ key }) => key.text);
  return { pages, records, keys, undecodedCount, gaps: pages.flatMap(({ gaps }) => gaps), isComplete: pages.at(-1)?.isComplete };
}

test('any search returns exactly its matches, merged by time, also if records were written late', async () => {
  // Partition 4 is written rarely, and 5 never. Every 37th record is hours late, and so is a long run in partition 2.
  const written = Array.from({ length: 12_000 }, (_, index) => {
    const partition = index % 500 === 0 ? 4 : index % 4;
    const isLate = index % 37 === 36 || (partition === 2 && index > 9_000);
    const timestamp = startMs + index * 1000 - (isLate ? 8_000_000 : 0);
    const value = JSON.stringify({ group: index % 7, padding: 'x'.repeat(index % 1000 === 1 ? 200_000 : 100) });
    return { partition, timestamp, key: `${index}`, value, headers: { parity: `${index % 2}` }, isLate, index };
  });
  await fill(
    'mixed',
    6,
    written.map(({ isLate: _, index: __, ...record }) => record),
  );
  const queries: Readonly<Record<string, (index: number) => boolean>> = {
    '': () => true,
    'key=7 key=11999 key=23*': (index) => index === 7 || index === 11_999 || `${index}`.startsWith('23'),
    'header.parity=1 value.group>=5': (index) => index % 2 === 1 && index % 7 >= 5,
  };
  const time = fc.option(fc.integer({ min: startMs - 8_000_000, max: startMs + 12_000_000 }), { nil: undefined, freq: 3 });
  const requests = fc.record({
    query: fc.constantFrom(...Object.keys(queries)),
    direction: fc.constantFrom(...directions),
    limit: fc.integer({ min: 150, max: 1000 }),
    fromMs: time,
    toMs: time,
  });
  const check = async (request: Omit<Request, 'topic'>) => {
    const { query = '', fromMs = 0, toMs = Number.POSITIVE_INFINITY } = request;
    const { keys, isComplete, pages } = await search({ topic: 'mixed', ...request });
    const found = (request.direction === 'backward' ? keys.toReversed() : keys).map((key) => written[Number(key)]);
    const wanted = written.filter(({ index, timestamp }) => queries[query]?.(index) && timestamp >= fromMs && timestamp < toMs);
    const indexes = (records: typeof found, keeps: (record: (typeof written)[number]) => boolean) =>
      records.flatMap((record) => (record && keeps(record) ? [record.index] : []));
    for (const number of [0, 1, 2, 3, 4])
      expect(indexes(found, ({ partition }) => partition === number)).toEqual(
        indexes(wanted, ({ partition }) => partition === number),
      );
    expect(indexes(found, ({ isLate }) => !isLate)).toEqual(indexes(wanted, ({ isLate }) => !isLate));
    expect(isComplete).toBe(true);
    expect(pages.at(-1)?.progress?.searched).toBe(pages[0]?.progress?.total);
  };
  const examples = directions.map(
    (direction) => [{ query: '', direction, limit: 1000, fromMs: undefined, toMs: undefined }] as [never],
  );
  await fc.assert(fc.property(requests, check), { numRuns: 12, examples, endOnFailure: true });

  const atMs = startMs + 6_000_500;
  const sides = await Promise.all(directions.map((direction) => search({ topic: 'mixed', atMs, direction })));
  expect(sides.map(({ keys }) => keys[0])).toEqual(['6001', '6000']);
  expect(sides.flatMap(({ keys }) => keys).sort()).toEqual(written.map(({ key }) => key).sort());
  const { counts, countedPartitions } = await admin.describeTopicVolume({ topic: 'mixed' });
  expect([counts.reduce((sum, count) => sum + count), counts.at(-1), countedPartitions]).toEqual([written.length, 0, 6]);
}, 480_000);

test('a timestamp far in the future does not hold back the rest of its partition', async () => {
  await client.admin.createTopic('skewed', {
    partitions: 2,
    configs: { 'message.timestamp.after.max.ms': '9223372036854775807' },
  });
  const producer = client.producer();
  const keys = ['0', '1', '2', '3', '4', '5'];
  for (const [index, key] of keys.entries())
    await producer.send({
      topic: 'skewed',
      partition: index % 2,
      key,
      value: '',
      timestamp: index === 2 ? 2 * Date.now() : startMs + index,
    });
  expect((await search({ topic: 'skewed', limit: 1 })).keys).toEqual(['0', '2', '1', '3', '4', '5']);
  expect((await search({ topic: 'skewed', limit: 1, direction: 'backward' })).keys).toEqual(['5', '4', '3', '1', '2', '0']);
  const jump = { topic: 'skewed', limit: 1, atMs: startMs + 5 };
  expect((await search({ ...jump, direction: 'backward' })).keys).toEqual(['4', '3', '1', '0']);
  expect((await search(jump)).keys.sort()).toEqual(['2', '5']);
  expect(await admin.describeTopicVolume({ topic: 'skewed' })).toMatchObject({ countedPartitions: 1 });
});

test('an aborted record with a later timestamp leaves both directions in the same order', async () => {
  await client.admin.createTopic('undone', { partitions: 2 });
  const aborted = client.producer({ transactionalId: 'undoer' }).transaction(async (tx) => {
    await tx.send({ topic: 'undone', partition: 0, value: '' });
    throw new Error('abort');
  });
  await expect(aborted).rejects.toThrow('abort');
  const producer = client.producer();
  for (let index = 0; index < 8; index++)
    await producer.send({
      topic: 'undone',
      partition: index % 2,
      key: `${index}`,
      value: 'x'.repeat(50_000),
      timestamp: startMs + index,
    });
  await expect.poll(async () => (await search({ topic: 'undone' })).keys, patience).toHaveLength(8);
  const { keys } = await search({ topic: 'undone' });
  for (const limit of [1, 100]) {
    expect((await search({ topic: 'undone', limit })).keys).toEqual(keys);
    expect((await search({ topic: 'undone', limit, direction: 'backward' })).keys).toEqual(keys.toReversed());
  }
});

test('a request reads a bounded amount, counts against the read quota, and returns a huge record truncated', async () => {
  await client.admin.createTopic('large', { partitions: 1, replicationFactor: 1 });
  const producer = client.producer({ compression: 'zstd', maxBatchSize: 16 << 20 });
  for (const key of 'abcdefgh') await producer.send({ topic: 'large', key, value: `${' '.repeat(9 << 20)}needle-${key}` });
  const { pages, records } = await search({ topic: 'large', query: 'needle-h' });
  expect([pages[0]?.records, pages.length > 1]).toEqual([[], true]);
  expect(records).toMatchObject([{ offset: 7, truncated: true, value: { size: (9 << 20) + 8 } }]);

  await client.admin.createAcls([aclOf('topic', 'large', 'read')]);
  await admin.setQuotas({ user: 'alice' }, { consumer_byte_rate: 100_000 });
  const alice = adminAs(userAuth('alice'));
  const attempt = () => alice.searchRecords({ topic: 'large', query: 'key=none' }).catch(({ code }) => code);
  await expect.poll(attempt, patience).toBe('quota-exceeded');
});

test('fields are found in Avro, Protobuf and JSON Schema values, but only with schemas that the client may read', async () => {
  const registry = schemaRegistry(cluster.node(1).url, { auth });
  await fill('typed', 1, [
    { key: 'unknown ID', value: '\0\0\0\x7f\x7fdata' },
    { key: 'tombstone', value: null },
  ]);
  for (const type of schemaTypes) {
    const valueSerializer = await registry.serializer({ subject: `private-${type}`, schema: await orderSchema(registry, type) });
    const producer = client.producer({ valueSerializer });
    for (const cents of [1, 2])
      await producer.send({ topic: 'typed', key: `${type} ${cents}`, value: { ...order, price: { cents } } });
  }
  const request = { topic: 'typed', query: 'value.price.cents=2 value.status=PAID' };
  expect(await search(request)).toMatchObject({ keys: schemaTypes.map((type) => `${type} 2`), undecodedCount: 1 });
  expect(await search({ ...request, limit: 1, direction: 'backward' })).toMatchObject({ keys: { length: 3 }, undecodedCount: 1 });
  await client.admin.createAcls([{ ...aclOf('topic', 'typed', 'read'), principal: 'User:bob' }]);
  expect(await search(request, adminAs(userAuth('bob')))).toMatchObject({ keys: [], undecodedCount: 7 });
});

test('records of aborted and open transactions are found only by an uncommitted search', async () => {
  await fill('paid', 1, [{ key: 'plain', value: '' }]);
  const producer = client.producer({ transactionalId: 'payer' });
  const record = (key: string) => ({ topic: 'paid', key, value: '' });
  const aborted = producer.transaction(async (tx) => {
    await tx.send(record('aborted'));
    throw new Error('abort');
  });
  await expect(aborted).rejects.toThrow('abort');
  await producer.transaction((tx) => tx.send(record('committed')));
  const open = await holdOpen(producer, [record('open')]);
  expect((await search({ topic: 'paid', limit: 1 })).keys).toEqual(['plain', 'committed']);
  expect((await search({ topic: 'paid', limit: 1, direction: 'backward' })).keys).toEqual(['committed', 'plain']);
  expect((await search({ topic: 'paid', isolation: 'read_uncommitted' })).keys).toEqual([
    'plain',
    'aborted',
    'committed',
    'open',
  ]);
  await open.commit();
});

test('a compacted topic is listed across its gaps, in both directions', async () => {
  await client.admin.createTopic('compacted', { partitions: 1, replicationFactor: 1, configs: eagerCompaction });
  const partition = new CompactedPartition('compacted');
  await partition.write(client, [{ key: 'first', value: 'kept' }, ...updates(20_000, 50)]);
  await partition.untilCompacted(client);
  const keys = partition.latest.map(({ key }) => key);
  expect(await search({ topic: 'compacted', limit: 7 })).toMatchObject({ keys, isComplete: true });
  expect(await search({ topic: 'compacted', limit: 7, direction: 'backward' })).toMatchObject({
    keys: keys.toReversed(),
    isComplete: true,
  });
});

test.each(directions)('records that are deleted during a %s search are reported as a gap', async (direction) => {
  const topic = `trimmed-${direction}`;
  await fill(
    topic,
    1,
    [...'abcdefghij'].map((key) => ({ key, value: '' })),
  );
  const { cursor } = await admin.searchRecords({ topic, direction, limit: 2 });
  await admin.trimTopic({ topic, before: { offset: 5 } });
  const { keys, gaps, isComplete } = await search({ topic, direction, cursor, limit: 2 });
  const [rest, first] = direction === 'forward' ? ['fghij', 2] : ['hgf', 0];
  expect([keys.join(''), isComplete]).toEqual([rest, false]);
  expect(gaps).toMatchObject([
    { partition: 0, error: { message: `offsets ${first} to 4 were removed by retention or deletion` } },
  ]);
});

test('a search needs the permission to read, and a key-limited token gets no records or counts of other keys', async () => {
  await fill(
    'private',
    2,
    ['ann/1', 'ben/1', 'ann/2', 'ben/2'].map((key, index) => ({ key, value: key, timestamp: startMs + index })),
  );
  const topic = 'private';
  const denied = { code: 'topic-authorization-failed' };
  const { cursor } = await admin.searchRecords({ topic, limit: 1 });
  await client.admin.createAcls([{ ...aclOf('topic', topic, 'describe'), principal: 'User:bob' }]);
  const bob = adminAs(userAuth('bob'));
  for (const call of [
    () => bob.searchRecords({ topic }),
    () => bob.searchRecords({ topic, cursor }),
    () => bob.describeTopicVolume({ topic }),
  ])
    await expect(call()).rejects.toMatchObject(denied);

  const ann = adminAs(
    await client.admin
      .issueToken({ subject: 'ann', readTopics: [{ topic, keyPrefixes: ['ann/'] }] })
      .then(({ token }) => ({ token })),
  );
  const own = await search({ topic, limit: 1 }, ann);
  expect(own.keys).toEqual(['ann/1', 'ann/2']);
  expect(own.pages.filter(({ progress, ends }) => progress ?? ends)).toEqual([]);
  expect((await search({ topic, cursor }, ann)).keys).toEqual(['ann/2']);
  expect((await search({ topic, query: 'value:ben' }, ann)).keys).toEqual([]);
  expect((await search({ topic, query: 'value.field=1' }, ann)).undecodedCount).toBe(2);
  for (const query of ['key=ben/1', 'key=*', 'key=ann/1 key.hex=62'])
    await expect(ann.searchRecords({ topic, query })).rejects.toMatchObject(denied);
  await expect(ann.describeTopicVolume({ topic })).rejects.toMatchObject(denied);
});

test('a forged cursor is rejected, or its impossible part is reported as a gap', async () => {
  await fill(
    'forged',
    1,
    [...'abc'].map((key) => ({ key, value: '' })),
  );
  const { cursor = '' } = await admin.searchRecords({ topic: 'forged', limit: 1 });
  const fields: unknown[] = JSON.parse(Buffer.from(cursor, 'base64url').toString());
  const withRows = (...rows: unknown[]) => Buffer.from(JSON.stringify(fields.with(-1, rows))).toString('base64url');
  const invalid = [
    withRows([0, 2, 1]),
    withRows([0, -1, 1]),
    withRows([0, 0, 1], [0, 0, 1]),
    withRows([[0]]),
    withRows([0, 0, 2 ** 60]),
    '',
    '!',
  ];
  const requests: Request[] = [
    ...invalid.map((each) => ({ topic: 'forged', cursor: each })),
    { topic: 'forged', cursor, direction: 'backward' },
    { topic: 'private', cursor },
  ];
  for (const request of requests) await expect(admin.searchRecords(request)).rejects.toMatchObject({ code: 'invalid-request' });
  for (const row of [
    [7, 0, 1],
    [0, 0, 2 ** 50],
  ])
    expect(await search({ topic: 'forged', cursor: withRows(row) })).toMatchObject({ gaps: { length: 1 }, isComplete: false });
});

test('with a node down, the other partitions are searched and the result says which are missing', async () => {
  await fill(
    'halved',
    6,
    Array.from({ length: 60 }, (_, index) => ({ partition: index % 6, key: `${index}`, value: '', timestamp: startMs + index })),
  );
  const lost = (await admin.describeTopic('halved')).partitions
    .filter(({ leaderId }) => leaderId === 3)
    .map(({ partition }) => partition);
  const { cursor } = await admin.searchRecords({ topic: 'halved', limit: 1 });
  await cluster.node(3).kill('SIGKILL');
  for (const request of [{ cursor }, {}]) {
    const { records, gaps, isComplete } = await search({ topic: 'halved', limit: 7, ...request });
    expect([gaps.map(({ partition }) => partition).sort(), isComplete]).toEqual([lost, false]);
    expect(records.filter(({ offset }) => offset > 0)).toHaveLength(9 * (6 - lost.length));
  }
  expect(await admin.describeTopicVolume({ topic: 'halved' })).toMatchObject({ partitionsCount: 6, countedPartitions: 4 });
}, 120_000);
