import { setImmediate } from 'node:timers/promises';
import { type TableChange, type TableOptions, type TableStatus, text } from '@millrace/client/internal/core/index';
import type { ClientMessage, OpenTableRequest, Rows } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { expect, test } from 'vitest';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { connectToModel } from './model-client.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

// The SDK's tables against a node whose messages the test writes. test/e2e/node/table.test.ts has a real node.

const hourMs = 3_600_000;
const synced = { isSynced: true, isLive: true };

/** "key=value", or a key alone for a tombstone. */
function row(pair: string, offset = 0, partition = 0, timestampMs = 1) {
  const [key = '', value] = pair.split('=');
  return { key: Buffer.from(key), value: value === undefined ? undefined : Buffer.from(value), offset, partition, timestampMs };
}

async function setUp(options: TableOptions<string, string | null> = {}) {
  const [server, clock] = [new ModelServer(), new ManualClock()];
  const node = { skewMs: hourMs, opens: [] as OpenTableRequest[], syncsCount: 0 };
  server.nowMs = () => clock.nowMs + node.skewMs;
  server.intercept = (message: ClientMessage) => {
    if (message.body === 'openTable') return node.opens.push(message.openTable) ? { openTable: {} } : undefined;
    if (message.body === 'unsubscribe') return { unsubscribe: {} };
    node.syncsCount += 1;
    return { syncTable: {} };
  };
  const { client } = await connectToModel(server, {}, clock);
  const pass = async (ms: number) => {
    for (let leftMs = ms; leftMs >= 0; leftMs -= 100) {
      for (let turn = 0; turn < 8; turn++) await setImmediate();
      if (leftMs > 0) clock.advance(Math.min(100, leftMs));
    }
  };
  const beat = (delayMs = 0) => server.notify({ heartbeat: { nowMs: server.nowMs() - delayMs, intervalMs: 1000 } });
  const send = (rows: Draft<Rows>) => {
    server.notify({ rows: { subscriptionId: node.opens.at(-1)?.subscriptionId, sentAtMs: server.nowMs(), ...rows } });
    return pass(0);
  };
  const load = (rows: Draft<Rows>) => {
    beat();
    return send({ isReset: true, ...synced, ...rows });
  };
  const table = client.table<string, string | null>('t', { valueDeserializer: text.deserialize, ...options });
  const changes: TableChange<string, string | null>[] = [];
  const statuses: TableStatus[] = [];
  table.on('change', (change) => changes.push(change));
  table.on('status', (status) => statuses.push(status));
  await pass(0);
  const reconnect = () => {
    server.dropAllConnections();
    return pass(1000);
  };
  return { server, node, table, changes, statuses, pass, beat, send, load, reconnect };
}

test('a table shows nothing of a partial load, and then reports each change', async () => {
  const { table, changes, statuses, send, load } = await setUp();
  await send({ isReset: true, isPartial: true, rows: [row('a=old'), row('gone=1', 1)] });
  expect([table.status, table.size]).toEqual(['loading', 0]);
  await load({ isReset: false, rows: [row('a=1', 2), row('gone', 3)] });
  await send({ isLive: true, rows: [row('a=2', 4), row('never set', 5)] });
  await send({ isLive: true, rows: [row('a', 6)] });
  expect(changes).toEqual([
    { key: 'a', value: '1', previous: undefined },
    { key: 'a', value: '2', previous: '1' },
    { key: 'a', value: undefined, previous: '2' },
  ]);
  expect([statuses, table.size]).toEqual([['live'], 0]);
});

test('a call of ready waits for a sync that was asked for after it, and shares that with other calls', async () => {
  const { node, table, send, load } = await setUp();
  const resolved: string[] = [];
  const ready = (name: string) => void table.ready().then(() => resolved.push(name));
  ready('during the open');
  await load({});
  ready('second');
  ready('third');
  expect([resolved, node.syncsCount]).toEqual([[], 1]);
  await send(synced);
  expect([resolved, node.syncsCount]).toEqual([['during the open'], 2]);
  await send(synced);
  expect([resolved.length, node.syncsCount]).toEqual([3, 2]);
});

test('a quiet table is stale two seconds after the last heartbeat, and while heartbeats are late', async () => {
  const { table, pass, beat, load } = await setUp();
  await load({});
  await pass(2000);
  expect([table.status, table.lagMs]).toEqual(['live', 0]);
  await pass(100);
  expect([table.status, table.lagMs]).toEqual(['stale', 2100]);
  beat(1500);
  await pass(0);
  expect([table.status, table.lagMs]).toEqual(['stale', 1500]);
  beat();
  await pass(0);
  expect([table.status, table.lagMs]).toEqual(['live', 0]);
});

test('heartbeats do not revive a table that its node has called stale', async () => {
  const { table, pass, beat, send, load } = await setUp();
  await load({});
  await send({ lagMs: 2000 });
  await pass(1000);
  beat();
  await pass(0);
  expect([table.status, table.lagMs]).toEqual(['stale', 3000]);
  await send({ isLive: true });
  expect(table.status).toBe('live');
});

test('a stale table is not live for a moment when a frozen node returns with "stale" and a heartbeat', async () => {
  const { statuses, pass, beat, send, load } = await setUp();
  await load({});
  await pass(4000);
  const applied = send({ lagMs: 4000 });
  beat();
  await applied;
  expect(statuses).toEqual(['live', 'stale']);
});

test('a table is stale while it cannot read its messages, although heartbeats arrive', async () => {
  let prepared = Promise.resolve();
  const valueDeserializer = Object.assign((bytes: Uint8Array | null) => text.deserialize(bytes, 't'), {
    prepare: () => prepared,
  });
  const { table, pass, beat, send, load } = await setUp({ valueDeserializer });
  await load({});
  prepared = new Promise(() => undefined);
  await send({ isLive: true, rows: [row('a=1')] });
  for (let count = 0; count < 3; count++) await pass(1000).then(() => beat());
  await pass(0);
  expect([table.status, table.lagMs]).toEqual(['stale', 3000]);
});

test('after a reconnect to a node with another clock, a table reports only the differences', async () => {
  const { node, changes, statuses, load, reconnect } = await setUp();
  await load({ rows: [row('gone=1'), row('kept=2', 1)] });
  node.skewMs = 1;
  await reconnect();
  await load({ rows: [row('kept=2', 1), row('new=3', 5)] });
  expect(changes.slice(2).map(({ key }) => key)).toEqual(['gone', 'new']);
  expect(statuses).toEqual(['live', 'stale', 'live']);
});

test('a table resumes with the checkpoint of the rows that it shows, until a load replaces those', async () => {
  const { node, table, send, load, reconnect } = await setUp();
  const checkpoints = () => node.opens.map(({ checkpoint }) => Buffer.from(checkpoint).toString());
  await load({ rows: [row('a=1')], checkpoint: Buffer.from('first') });
  await send({ isReset: true, isPartial: true, rows: [row('b=2', 1)] });
  await reconnect();
  await load({ isReset: false, checkpoint: Buffer.from('second') });
  expect([...table.keys()]).toEqual(['a']);
  await reconnect();
  await load({});
  await reconnect();
  expect(checkpoints()).toEqual(['', 'first', 'second', '']);
});

test('the latest timestamp decides between partitions, and a row shows again if the one that hid it is trimmed', async () => {
  const { table, send, load } = await setUp();
  await load({
    rows: [row('moved=new', 5, 0, 2), row('moved=old', 0, 1, 1), row('deleted', 6, 0, 2), row('deleted=old', 1, 1, 1)],
  });
  expect(Object.fromEntries(table)).toEqual({ moved: 'new' });
  await send({ isLive: true, logStarts: [{ partition: 0, offset: 6 }] });
  expect(Object.fromEntries(table)).toEqual({ moved: 'old' });
});

test('a value that cannot be deserialized or is too large is reported and removes its key, and the table continues', async () => {
  const { table, send, load } = await setUp();
  const errors: unknown[] = [];
  table.on('error', (error) => errors.push(error));
  await load({ rows: [row('a=1'), row('b=2', 1), row('c=3', 2)] });
  await send({
    isLive: true,
    rows: [
      { ...row('a=', 3), value: Uint8Array.of(0xff) },
      { ...row('b', 4), isTooLarge: true },
    ],
  });
  expect([[...table], table.status]).toEqual([[['c', '3']], 'live']);
  expect(errors).toMatchObject([
    { code: 'corrupt-data', topic: 't', partition: 0, offset: 3, value: { 0: 0xff } },
    { code: 'limit-exceeded', offset: 4 },
  ]);
});

test('a reload replaces a value even if its record has the same offset and timestamp as the old one', async () => {
  const { changes, load, reconnect } = await setUp();
  await load({ rows: [row('a=old'), row('b=same', 1)] });
  await reconnect();
  await load({ rows: [row('a=new'), row('b=same', 1)] });
  expect(changes.slice(2)).toEqual([{ key: 'a', value: 'new', previous: 'old' }]);
});

test('a table opens again after a temporary error, and closes after any other', async () => {
  const { node, table, statuses, pass, send, load } = await setUp();
  await load({});
  await send({ error: wireError('overloaded') });
  await pass(1000);
  await load({});
  const failure = table.ready().catch((error: unknown) => error);
  await send({ error: wireError('topic-authorization-failed') });
  expect(await failure).toMatchObject({ code: 'topic-authorization-failed' });
  expect([node.opens.length, statuses]).toEqual([2, ['live', 'stale', 'live', 'closed']]);
});

test('a table with last shows its newest rows in order, and reports those that leave and return', async () => {
  const { table, changes, send, load } = await setUp({ last: 2 });
  await load({ rows: [row('c=3', 0, 1, 2), row('a=1', 9, 0, 1), row('b=2', 1, 0, 2)], floor: {} });
  expect([[...table.keys()], table.has('a')]).toEqual([['b', 'c'], false]);
  await send({ isLive: true, rows: [row('d=4', 1, 1, 2)] });
  await send({ isLive: true, rows: [row('c=older', 2, 1, 0), row('d', 3, 1, 3)] });
  expect([...table.keys()]).toEqual(['a', 'b']);
  expect(changes.slice(2).map(({ key, value }) => `${key}=${value ?? ''}`)).toEqual(['b=', 'd=4', 'c=', 'd=', 'a=1', 'b=2']);
});

test('a table with too few rows above its floor is not live or ready, and asks for more and at last for all', async () => {
  const { node, table, statuses, pass, send, load } = await setUp({ last: 2 });
  const floor = { timestampMs: 1, offset: 5 };
  await load({ rows: [row('a=1', 5), row('b=2', 6)], floor, checkpoint: Buffer.from('unused') });
  let isReady = false;
  void table.ready().then(() => (isReady = true));
  await send({ ...synced, rows: [row('b', 7), row('below=1', 8, 0, 0)] });
  for (let count = 0; count < 5; count++) {
    await pass(0);
    expect([table.status, [...table.keys()], isReady]).toEqual(['stale', ['a', 'b'], false]);
    await load(count < 4 ? { rows: [row('a=1', 5)], floor } : { rows: [row('a=1', 5), row('c=3', 4)], floor: {} });
  }
  expect([[...table.keys()], isReady, statuses]).toEqual([['c', 'a'], true, ['live', 'stale', 'live']]);
  expect(node.opens.map(({ last, checkpoint }) => last + checkpoint.length)).toEqual([34, 34, 130, 514, 2050, 0]);
});
