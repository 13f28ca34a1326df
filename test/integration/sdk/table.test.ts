import { setImmediate } from 'node:timers/promises';
import { json, type Skip, type TableChange, type TableStatus, text } from '@millrace/client/internal/core/index';
import { systemClock } from '@millrace/common/clock';
import { errors } from '@millrace/protocol/errors';
import { attributeBits } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { type KeptRecord, storeBatch, storeMarker } from './compacted-batches.js';
import { connectToModel, until } from './model-client.js';
import type { ModelPartition } from './model-log.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

const hourMs = 3_600_000;
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

/** A topic `t` that keeps tombstones for an hour, and a client whose wall clock and long timers the test controls. */
async function setUp(partitions = 1) {
  const server = new ModelServer();
  server.create('t', partitions).configs.push({ name: 'delete.retention.ms', value: String(hourMs) });
  let skippedMs = 0;
  const time = { monotonicMs: 0 };
  const periodic = new Set<() => void>();
  const after = (delayMs: number, callback: () => void) => {
    if (delayMs < 300_000) return systemClock.after(delayMs, callback);
    periodic.add(callback);
    return () => void periodic.delete(callback);
  };
  const clock = { after, wallMs: () => Date.now() + skippedMs, monotonicMs: () => performance.now() + time.monotonicMs };
  const { client } = await connectToModel(server, {}, clock);
  const partition = (index = 0) => server.topic('t').partitions[index] as ModelPartition;
  const append = (key: string | null, value: string | null, more: Partial<KeptRecord> = {}, to = partition()) => {
    storeBatch(to, [to.end, to.end + 1], [{ offset: to.end, key, value, ...more }]);
    server.pushSoon();
  };
  const open = () => {
    const table = client.table<string, string | null>('t', { valueDeserializer: text.deserialize });
    const changes: TableChange<string, string | null>[] = [];
    const statuses: TableStatus[] = [];
    table.on('change', (change) => changes.push(change));
    table.on('status', (status) => statuses.push(status));
    return { table, changes, statuses };
  };
  const skip = (ms: number) => {
    skippedMs += ms;
  };
  const runPeriodicCheck = () => {
    for (const callback of [...periodic]) callback();
  };
  return { server, client, partition, append, open, skip, time, runPeriodicCheck };
}

/** Missing records, a gap, a batch with a delete horizon, a marker, and last an empty batch that still names a codec. */
function storeCompactedLog(partition: ModelPartition): void {
  storeBatch(partition, [3, 10], [{ offset: 5, key: 'a', value: '1' }]);
  const withHorizon = { attributes: attributeBits.deleteHorizon, firstTimestamp: 1_800_000_000_000 };
  const records = [
    { offset: 21, key: 'b', value: '2', timestamp: 7 },
    { offset: 23, key: 'c', value: null, timestamp: 8 },
  ];
  storeBatch(partition, [20, 25], records, withHorizon);
  storeMarker(partition, 25);
  storeBatch(partition, [30, 40], [], { attributes: 1, firstTimestamp: -1 });
}

test('consumers and reads return exactly the surviving records of a compacted log, and reach its end', async () => {
  const { client, partition } = await setUp();
  storeCompactedLog(partition());
  const expected = [
    { offset: 5, key: 'a', value: '1', timestamp: 1000 },
    { offset: 21, key: 'b', value: '2', timestamp: 7 },
    { offset: 23, key: 'c', value: null, timestamp: 8 },
  ];
  const skips: Skip[] = [];
  const onSkip = (skip: Skip) => skips.push(skip) === 2 && void consumer.close();
  const consumer = client.consumer({ topics: ['t'], from: 'beginning', ...asText, onSkip });
  const [consumed, read]: [unknown[], unknown[]] = [[], []];
  for await (const record of consumer) consumed.push(record);
  for await (const record of client.read({ topic: 't', partition: 0, maxBytes: 1, ...asText })) read.push(record);
  expect(consumed).toMatchObject(expected);
  expect(read).toMatchObject(expected);
  expect(skips.map(({ nextOffset }) => nextOffset)).toEqual([26, 40]);
  expect((await client.fetch({ topic: 't', partition: 0, offset: 24 })).next.offset).toBe(40);
});

test('a table catches up on partitions that are empty, trimmed to nothing, or end with a marker or an empty batch', async () => {
  const { partition, append, open } = await setUp(4);
  storeCompactedLog(partition(0));
  partition(1).trim(17);
  append('d', '4', {}, partition(2));
  storeMarker(partition(2), 1);
  const { table, changes, statuses } = open();
  await table.ready();
  expect(Object.fromEntries(table)).toEqual({ a: '1', b: '2', d: '4' });
  expect(changes).toHaveLength(3);
  expect(statuses).toEqual(['live']);
});

test('a table shows no history while it loads, and then reports each change', async () => {
  const { append, open } = await setUp();
  for (let index = 0; index < 500; index++) append('a', String(index));
  const { table, changes } = open();
  await table.ready();
  append('a', 'new');
  append(null, 'no key');
  append('never set', null);
  append('a', null);
  await table.ready();
  expect(changes).toEqual([
    { key: 'a', value: '499', previous: undefined },
    { key: 'a', value: 'new', previous: '499' },
    { key: 'a', value: undefined, previous: 'new' },
  ]);
  expect([table.size, table.has('a')]).toEqual([0, false]);
});

test('each of many overlapping ready calls resolves with the write before it', async () => {
  const { append, open } = await setUp();
  const { table } = open();
  const results: boolean[] = [];
  for (let index = 0; results.length < 30; index++) {
    append(`k${index}`, 'v');
    table.ready().then(
      () => results.push(table.has(`k${index}`)),
      () => undefined,
    );
    await setImmediate();
  }
  expect(results).not.toContain(false);
});

test('pushes that stay behind do not resolve ready, and make the table stale until one reaches the end', async () => {
  const { client, partition, append, open, time } = await setUp();
  const { table, statuses } = open();
  await table.ready();
  partition().isBehind = true;
  append('a', '1');
  let isReady = false;
  const ready = table.ready().then(() => {
    isReady = true;
  });
  await until(() => table.has('a'));
  for (let count = 0; count < 5; count++) await client.admin.ping();
  time.monotonicMs += 3_000;
  append('b', '2');
  await until(() => table.has('b'));
  expect([isReady, table.status, table.lagMs >= 3_000]).toEqual([false, 'stale', true]);
  partition().isBehind = false;
  append('c', '3');
  await ready;
  await until(() => table.status === 'live');
  expect(statuses).toEqual(['live', 'stale', 'live']);
});

test('a table is stale while its node reports that it is behind the partition', async () => {
  const { partition, append, open } = await setUp();
  const { table, statuses } = open();
  await table.ready();
  // A check follows at once and may find that the table has caught up, so the lag is read when the change is reported.
  const seen = new Promise((resolve) => table.on('change', () => resolve([table.status, table.lagMs >= 3_000])));
  partition().lagMs = 3_000;
  append('a', '1');
  expect(await seen).toEqual(['stale', true]);
  partition().lagMs = 0;
  append('b', '2');
  await until(() => table.status === 'live');
  expect(statuses).toEqual(['live', 'stale', 'live']);
});

test('a table is stale from a temporary failure of a partition until it has read that partition to its end', async () => {
  const { server, client, partition, append, open } = await setUp();
  const { table, statuses } = open();
  await table.ready();
  partition().isUnreadable = true;
  append('a', '1');
  const error = { ...wireError('overloaded'), code: errors['storage-failed'].code };
  server.notify({ event: { subscriptionId: 1, topicId: server.topic('t').topicIdBytes, partition: 0, failed: { error } } });
  for (let count = 0; count < 10; count++) await client.admin.ping();
  expect(statuses).toEqual(['live', 'stale']);
  partition().isUnreadable = false;
  server.pushSoon();
  await until(() => table.status === 'live');
  expect(table.get('a')).toBe('1');
});

test('with a retention of tombstones below the time between checks, a table rebuilds when its node reports compaction', async () => {
  const { server, partition, append, open } = await setUp();
  server.topic('t').configs.splice(0, 1, { name: 'delete.retention.ms', value: '0' });
  append('gone', '1');
  const { table } = open();
  await table.ready();
  append('kept', '2');
  partition().batches.shift();
  partition().isCompacted = true;
  await until(() => table.has('kept') && !table.has('gone'));
});

test('a table becomes stale when a push is late, but not when its next node has another clock', async () => {
  const { server, append, open } = await setUp();
  const { table, statuses } = open();
  const writeAt = (key: string, offsetMs: number) => {
    server.nowMs = () => Date.now() + offsetMs;
    append(key, 'v');
    return new Promise((resolve) => table.on('change', () => resolve(table.status)));
  };
  await table.ready();
  expect(await writeAt('first node', hourMs)).toBe('live');
  server.nowMs = () => Date.now() - hourMs;
  server.dropAllConnections();
  await until(() => statuses.length === 3);
  expect(await writeAt('second node', -hourMs)).toBe('live');
  expect(await writeAt('late', -hourMs - 5_000)).toBe('stale');
  await until(() => table.status === 'live');
  expect(table.lagMs).toBe(0);
});

test('after partitions are added, the later record of a key wins in whichever order the partitions arrive', async () => {
  const { server, partition, append, open } = await setUp(1);
  const live = open();
  await live.table.ready();
  server.grow('t', 2);
  append('moved', 'new', { timestamp: 2 }, partition(0));
  append('deleted', null, { timestamp: 2 }, partition(0));
  append('added', 'yes', {}, partition(1));
  append('moved', 'old', { timestamp: 1 }, partition(1));
  await live.table.ready();
  expect(Object.fromEntries(live.table)).toEqual({ moved: 'new', added: 'yes' });
  append('deleted', 'old', { timestamp: 1 }, partition(1));
  const { table } = open();
  await table.ready();
  expect(Object.fromEntries(table)).toEqual({ moved: 'new', added: 'yes' });
});

/** Compaction has removed key `gone` and its tombstone, which the table never received. */
function compactAwayTombstone(partition: ModelPartition): void {
  partition.batches.shift();
  storeBatch(partition, [3, 4], [{ offset: 3, key: 'new', value: '3' }]);
}

test.each([
  ['less than delete.retention.ms continues from its position', hourMs / 2, ['gone', 'kept', 'new']],
  ['longer than delete.retention.ms rebuilds, and reports only the differences', hourMs, ['kept', 'new']],
])('a table that was disconnected for %s', async (_, awayMs, keys) => {
  const { server, partition, append, open, skip } = await setUp();
  append('gone', '1');
  append('kept', '2');
  const { table, changes, statuses } = open();
  await table.ready();
  server.isUp = false;
  server.dropAllConnections();
  await until(() => table.status === 'stale');
  expect(table.get('gone')).toBe('1');
  compactAwayTombstone(partition());
  skip(awayMs);
  server.isUp = true;
  await until(() => table.status === 'live');
  expect([...table.keys()]).toEqual(keys);
  expect(changes.slice(2).map(({ key }) => key)).toEqual(keys.includes('gone') ? ['new'] : ['new', 'gone']);
  expect(statuses).toEqual(['live', 'stale', 'live']);
  expect(server.connectionsCount).toBe(1);
});

test('a table rebuilds after its process was suspended on an unbroken connection, but not while its checks are on time', async () => {
  const { server, partition, append, open, skip, runPeriodicCheck } = await setUp();
  append('gone', '1');
  append('kept', '2');
  const { table, statuses } = open();
  for (let round = 0; round < 5; round++) {
    await table.ready();
    skip(hourMs / 3);
  }
  expect(statuses).toEqual(['live']);
  compactAwayTombstone(partition());
  skip(hourMs);
  server.pushSoon();
  runPeriodicCheck();
  await until(() => statuses.length === 3);
  expect([...table.keys()]).toEqual(['kept', 'new']);
});

test.each(['truncated', 'trimmed', 'recreated'] as const)('a table rebuilds when its topic was %s', async (what) => {
  const { server, partition, append, open } = await setUp();
  append('a', '1');
  append('b', '2');
  const { table } = open();
  await table.ready();
  server.dropAllConnections();
  if (what === 'truncated') partition().truncate(0);
  if (what === 'trimmed') partition().trim(5);
  if (what === 'recreated') server.create('t', 1);
  append('c', '3');
  await until(() => table.has('c') && table.status === 'live');
  expect([...table]).toEqual([['c', '3']]);
});

test('a value that cannot be deserialized is reported and removes its key, and the table continues', async () => {
  const { client, append } = await setUp();
  append('a', '1');
  append('a', '{');
  append('b', '2');
  const table = client.table('t', { valueDeserializer: json.deserialize<number> });
  const errors: unknown[] = [];
  table.on('error', (error) => errors.push(error));
  await table.ready();
  expect([...table]).toEqual([['b', 2]]);
  expect(errors).toMatchObject([{ code: 'corrupt-data', topic: 't', partition: 0, offset: 1, value: { 0: '{'.charCodeAt(0) } }]);
});

test('ready rejects if the topic is missing, is deleted, or the table is closed', async () => {
  const { server, client, open } = await setUp();
  await expect(client.table('missing').ready()).rejects.toMatchObject({ code: 'unknown-topic' });
  await expect(client.table('t', { signal: AbortSignal.abort() }).ready()).rejects.toMatchObject({ code: 'closed' });
  const { table } = open();
  await table.ready();
  const failure = new Promise((resolve) => table.on('error', resolve));
  server.replace('t');
  expect(await failure).toMatchObject({ code: 'topic-deleted' });
  expect(table.status).toBe('closed');
  await expect(table.ready()).rejects.toMatchObject({ code: 'topic-deleted' });
});

test('a table fails if its topic has records but none with a key', async () => {
  const { append, open } = await setUp();
  append(null, 'a');
  const { table } = open();
  await expect(table.ready()).rejects.toMatchObject({ code: 'invalid-argument', message: expect.stringContaining('has a key') });
  expect(table.status).toBe('closed');
});
