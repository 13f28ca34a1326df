import { setImmediate, setTimeout } from 'node:timers/promises';
import { topicIdBytes } from '@millrace/protocol/ids';
import { BatchHeader } from '@millrace/protocol/records/header';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { leaderWaitMs } from '../../../ts/gateway/partitions/leader-waits.js';
import { formerLeaderWaitMs } from '../../../ts/gateway/proxy/leader-link.js';
import { ConnectionSubscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import { noNode } from '../../../ts/model/cluster.js';
import { adminMessage, adminResponseOf } from '../../support/gateway/admin-message.js';
import type { Client } from '../../support/gateway/client.js';
import { MemoryNodes } from '../../support/gateway/memory-nodes.js';
import { metricsOf, valuesBy } from '../../support/metrics.js';
import { errorIn, roundTrip, subscribe, write, writeAll } from './requests.js';

// Clients connect to node 1 unless a test says otherwise.

let nodes: MemoryNodes;
afterEach(() => nodes.stop());

async function start(...options: Parameters<typeof MemoryNodes.start>): Promise<Client> {
  nodes = await MemoryNodes.start(...options);
  return nodes.connect(1);
}

const poll = <T>(value: () => T) => expect.poll(value, { interval: 2, timeout: 30_000 });
const pendingOn = (nodeId: number) => poll(() => nodes.node(nodeId).shard.pending.map(({ kind }) => kind));
const advance = (ms: number) => nodes.node(1).test.clock.advance(ms);
const position = (offset: number, leaderEpoch?: number) => {
  const { topicId } = nodes.node(1).cluster.topics.get('t') ?? expect.unreachable();
  return { topicId: topicIdBytes(topicId), offset, leaderEpoch };
};

/** Waits until the gateway has asked the leader to describe the partition twice, so the first response made it wait. */
async function untilAskedAgain(nodeId: number): Promise<void> {
  const { shard } = nodes.node(nodeId);
  const describe = shard.describe.bind(shard);
  let count = 0;
  shard.describe = (...args) => {
    count += 1;
    return describe(...args);
  };
  await poll(() => count).toBeGreaterThanOrEqual(2);
}

describe('while a table waits for the node to learn of its topic', () => {
  const openTable = { subscriptionId: 1, topic: 't', credit: 0 };
  const catchUp = () => nodes.node(1).catchUp();

  async function startOpening() {
    const client = await start([1]);
    await write(client, 'a');
    const { cluster, backlog } = nodes.node(1);
    const topic = cluster.topics.get('t') ?? expect.unreachable();
    cluster.topics.delete('t');
    backlog.push(() => cluster.topics.set('t', topic));
    return { client, opened: client.request({ openTable }) };
  }

  test('its id is taken, and unsubscribing keeps it from opening', async () => {
    const { client, opened } = await startOpening();
    const repeated = client.request({ openTable });
    await client.request({ unsubscribe: { subscriptionId: 1 } });
    catchUp();
    expect((await opened).body).toBe('openTable');
    expect((await client.request({ openTable })).body).toBe('openTable');
    expect(await repeated).toMatchObject({ error: { text: 'subscription 1 already exists' } });
  });

  test('credit for it is added once it is open', async () => {
    const { client, opened } = await startOpening();
    client.send({ credit: { subscriptionId: 1, size: 1000 } });
    await client.request({ ping: {} });
    const addCredit = vi.spyOn(ConnectionSubscriptions.prototype, 'addCredit');
    onTestFinished(() => addCredit.mockRestore());
    catchUp();
    await opened;
    expect(addCredit.mock.calls).toEqual([[1, 1000]]);
  });
});

test('a subscription continues without a gap, a repeat or an event through every kind of leader change', async () => {
  const client = await start([1]);
  await subscribe(client, { beginning: {} });
  const values: string[] = [];
  for (const leader of [2, 3, 3, noNode, 2, 1, 1, noNode, 1]) {
    nodes.elect(0, leader);
    if (leader === noNode) continue;
    values.push(`epoch ${values.length}`);
    expect(await write(client, values.at(-1) as string)).toBe(values.length - 1);
    await client.until(() => client.values.length >= values.length);
  }
  expect([client.values, client.events()]).toEqual([values, []]);
});

test('a subscriber skips nothing when its follower starts above the leader, as one does before it learns of tiering', async () => {
  const client = await start([2]);
  for (const value of ['a', 'b', 'c']) await write(client, value);
  const { shard, cluster } = nodes.node(1);
  shard.lead(0, 1, nodes.logOf(0), 0);
  await new Promise((resolve) => shard.raiseLogStart(0, undefined, resolve));
  cluster.changePartition('t', 0, { followerHandle: 0 });
  await subscribe(client, { beginning: {} });
  await client.until(() => client.values.length === 3 || client.events().length > 0);
  expect([client.values, client.events()]).toEqual([['a', 'b', 'c'], []]);
});

test.each([1, 2])(
  'batches that node %i commits in a new epoch, before the views show it, are not taken for a truncation',
  async (leader) => {
    const client = await start([leader]);
    await subscribe(client, { beginning: {} });
    await write(client, 'a');
    nodes.node(leader).shard.partition(0).leaderEpoch = 2;
    await write(client, 'b');
    await client.until(() => client.values.length === 2);
    nodes.elect(0, leader);
    await write(client, 'c');
    await client.until(() => client.values.includes('c'));
    expect([client.values, client.events()]).toEqual([['a', 'b', 'c'], []]);
  },
);

describe('two leader changes in a row are not taken for a truncation', () => {
  test('by an old subscriber that has read from the last epoch while its view shows the one between', async () => {
    const client = await start([1]);
    await subscribe(client, { beginning: {} });
    await write(client, 'a');
    // This fetch causes a metadata sync. The gateway must not rely on that sync for the later leader changes.
    expect(errorIn(await client.request({ fetch: { topic: 't', partition: 0, offset: 9 } }))).toBe('offset-out-of-range');
    const { shard, cluster } = nodes.node(1);
    nodes.elect(0, 2, { behind: [1] });
    // Node 1 leads again. Its shard knows that before its gateway does, and node 2 does not know yet.
    shard.lead(0, 3, nodes.logOf(0), 0);
    await write(client, 'b');
    await client.until(() => client.values.length === 2);
    const described = vi.spyOn(nodes.node(2).shard, 'describe');
    cluster.changePartition('t', 0, { handle: -1, leader: 2, leaderEpoch: 2 });
    await poll(() => described.mock.calls.length > 1 || client.events().length > 0).toBe(true);
    cluster.changePartition('t', 0, { handle: 0, leader: 1, leaderEpoch: 3 });
    await write(client, 'c');
    await client.until(() => client.values.includes('c'));
    expect([client.values, client.events()]).toEqual([['a', 'b', 'c'], []]);
  });

  test.each([{ end: {} }, { offset: 2 }])('by a subscriber that starts at %o in an epoch that its view skips', async (from) => {
    const client = await start([1]);
    await write(client, 'a');
    nodes.elect(0, 1, { behind: [1] });
    const { shard, cluster } = nodes.node(1);
    shard.lead(0, 2, nodes.logOf(0), 0);
    await write(client, 'b');
    await subscribe(client, from);
    shard.lead(0, 3, shard.logOf(0), 0);
    cluster.changePartition('t', 0, { leaderEpoch: 3 });
    await write(client, 'c');
    await client.until(() => client.values.includes('c'));
    expect([client.values, client.events()]).toEqual([['c'], []]);
  });
});

test('while it has no link, all subscribers of a gateway share one watch, whose tails carry the batches', async () => {
  const clients = [await start([2]), await nodes.connect(1), await nodes.connect(1)];
  nodes.node(2).acceptsLinks = false;
  for (const client of clients) await subscribe(client, { end: {} });
  const sent = async () => valuesBy('role', 'millrace_gateway_proxy_requests_total', await metricsOf(nodes.node(1).test.url));
  // One watch, and one lookup of the end for each subscriber.
  expect(await sent()).toEqual({ sent: 4 });
  await write(await nodes.connect(2), 'a');
  for (const client of clients) await client.until(() => client.values.length === 1);
  expect(await sent()).toEqual({ sent: 4 });
  const metrics = await metricsOf(nodes.node(2).test.url);
  expect(valuesBy('role', 'millrace_gateway_proxy_requests_total', metrics)).toEqual({ served: 4 });
  expect(Object.keys(valuesBy('direction', 'millrace_gateway_proxy_bytes_total', metrics))).toEqual(['sent', 'received']);
  for (const client of clients) client.close();
  await poll(() => nodes.node(2).shard.partition(0).watcher).toBeUndefined();
});

test.each([1, 3])('readers wait while the high watermark of the new leader, node %i, is below their position', async (leader) => {
  const client = await start([2]);
  await subscribe(client, { beginning: {} });
  await writeAll(client, ['a', 'b', 'c']);
  await client.until(() => client.values.length === 3);
  nodes.elect(0, leader, { lagCount: 2 });
  const resumed = await nodes.connect(1);
  const response = await subscribe(resumed, { position: position(3, 1) });
  expect(response).toMatchObject({ subscribe: { partitions: [{ offset: 3, highWatermark: 1 }] } });
  const fetch = { topic: 't', partition: 0, ...position(3, 1) };
  expect(await client.request({ fetch })).toMatchObject({ fetch: { nextOffset: 3, highWatermark: 1 } });
  const rest = await globalThis.fetch(`${nodes.node(1).test.url}/api/v1/topics/t/partitions/0/records?from=3`);
  expect(await rest.json()).toMatchObject({ records: [], next: 3 });
  await write(client, 'd');
  await client.until(() => client.values.length >= 4);
  await resumed.until(() => resumed.values.length >= 1);
  expect([client.values, client.events(), resumed.values, resumed.events()]).toEqual([['a', 'b', 'c', 'd'], [], ['d'], []]);
});

test('a subscription from the end, and a lookup of it, wait until the new leader knows its high watermark', async () => {
  const client = await start([2]);
  await writeAll(client, ['a', 'b', 'c']);
  nodes.elect(0, 3, { lagCount: 2 });
  const subscribed = subscribe(client, { end: {} });
  await untilAskedAgain(3);
  const listed = client.request({ listOffsets: { topic: 't', at: { end: {} } } });
  const beginning = await client.request({ listOffsets: { topic: 't', at: { beginning: {} } } });
  expect(beginning).toMatchObject({ listOffsets: { offsets: [{ offset: 0, error: null }] } });
  nodes.node(3).shard.commit(0);
  expect(await subscribed).toMatchObject({ subscribe: { partitions: [{ offset: 3 }] } });
  expect(await listed).toMatchObject({ listOffsets: { offsets: [{ offset: 3, error: null }] } });
});

test('an unclean election is reported as a truncation, although the new log is longer by then', async () => {
  const client = await start([2]);
  await subscribe(client, { beginning: {} });
  await writeAll(client, ['a', 'b', 'c']);
  await client.until(() => client.values.length === 3);
  nodes.elect(0, 3, { lostCount: 2, behind: [1, 2] });
  await writeAll(await nodes.connect(3), ['x', 'y', 'z']);
  nodes.node(1).catchUp();
  await client.until(() => client.records.at(-1)?.offset === 3);
  expect(client.values).toEqual(['a', 'b', 'c', 'x', 'y', 'z']);
  expect(client.messages.filter(({ body }) => body === 'event')).toMatchObject([
    { event: { truncated: { requestedOffset: 3, offset: 1 } } },
  ]);
});

test.each([2, undefined])('a position from a later leader, with epoch %s, waits for the view to catch up', async (epoch) => {
  const client = await start([1]);
  await write(client, 'a');
  nodes.elect(0, 2, { behind: [1] });
  const other = await nodes.connect(2);
  await writeAll(other, ['b', 'c', 'd']);
  const subscribed = subscribe(client, { position: position(3, epoch) });
  await untilAskedAgain(1);
  const fetched = client.request({ fetch: { topic: 't', partition: 0, ...position(3, epoch) } });
  await roundTrip(client);
  nodes.node(1).catchUp();
  expect(await subscribed).toMatchObject({ subscribe: { partitions: [{ offset: 3 }] } });
  expect(await fetched).toMatchObject({ fetch: { nextOffset: 4 } });
  await client.until(() => client.values.length > 0);
  expect([client.values, client.events()]).toEqual([['d'], []]);
});

test('an offset that only a later leader has waits for the view to catch up', async () => {
  const client = await start([1]);
  await write(client, 'a');
  nodes.elect(0, 2, { behind: [1] });
  await writeAll(await nodes.connect(2), ['b', 'c', 'd']);
  const subscribed = subscribe(client, { offset: 3 });
  await untilAskedAgain(1);
  const fetched = client.request({ fetch: { topic: 't', partition: 0, offset: 3 } });
  await roundTrip(client);
  nodes.node(1).catchUp();
  expect(await subscribed).toMatchObject({ subscribe: { partitions: [{ offset: 3 }] } });
  expect(await fetched).toMatchObject({ fetch: { nextOffset: 4 } });
});

test.each([
  ['truncated', () => position(7, 99)],
  ['recreated', () => ({ ...position(1, 1), topicId: new Uint8Array(16).fill(7) })],
])('a position that the view cannot explain is reported as %s only after a sync has succeeded', async (kind, at) => {
  const client = await start([1]);
  await write(client, 'a');
  nodes.fence(1);
  const sync = vi.spyOn(nodes.node(1).cluster, 'syncMetadata');
  const subscribed = subscribe(client, { position: at() });
  await poll(() => sync.mock.calls.length).toBeGreaterThan(2);
  expect(client.events()).toEqual([]);
  nodes.node(1).catchUp();
  await subscribed;
  await client.until(() => client.events().length > 0);
  expect(client.events()).toEqual([kind]);
});

test.each([
  [1, 2],
  [2, 1],
  [2, 3],
  [1, 1],
  [2, 2],
])('a waiting fetch continues when leadership moves from node %i to node %i', async (from, to) => {
  const client = await start([from]);
  const fetched = client.request({ fetch: { topic: 't', partition: 0, offset: 0, minBytes: 1, maxWaitMs: 60_000 } });
  await poll(() => nodes.node(from).shard.partition(0).watcher).toBeDefined();
  nodes.elect(0, to);
  await roundTrip(client);
  await poll(() => nodes.node(to).shard.partition(0).watcher).toBeDefined();
  await write(client, 'a');
  expect(await fetched).toMatchObject({ fetch: { nextOffset: 1, leaderEpoch: 2 } });
});

test.each([1, 2])('writes wait for a leader and reach it in order, if it is node %i', async (leader) => {
  const client = await start([noNode]);
  const early = writeAll(client, ['a', 'b', 'c']);
  await roundTrip(client);
  nodes.elect(0, leader);
  expect(await Promise.all([early, writeAll(client, ['d', 'e'])])).toEqual([
    [0, 1, 2],
    [3, 4],
  ]);
});

test('a write that finds no leader in time fails as not stored, and is never stored', async () => {
  const client = await start([noNode]);
  const written = write(client, 'a');
  await roundTrip(client);
  advance(leaderWaitMs + 100);
  expect(await written).toBe('leader-not-available');
  nodes.elect(0, 2);
  expect(await write(client, 'b')).toBe(0);
});

test('writes beyond the memory for waiting fail at once', async () => {
  const client = await start([noNode], { waitingSizeMax: 3000 });
  const [first, second] = [write(client, 'a'.repeat(2000)), write(client, 'b'.repeat(2000))];
  expect(await second).toBe('leader-not-available');
  nodes.elect(0, 2);
  expect(await first).toBe(0);
});

test('a leader that learns of its election later than the gateway still accepts its writes, in order', async () => {
  const client = await start([2]);
  nodes.elect(0, 3, { behind: [3] });
  const written = writeAll(client, ['a', 'b', 'c']);
  const served = async () => valuesBy('role', 'millrace_gateway_proxy_requests_total', await metricsOf(nodes.node(3).test.url));
  await poll(served).toEqual({ served: 3 });
  nodes.node(3).catchUp();
  expect(await written).toEqual([0, 1, 2]);
});

test('a write to a leader that has resigned fails as not stored, and REST sends it to the new leader', async () => {
  const client = await start([2]);
  nodes.elect(0, 3, { behind: [1] });
  expect(await write(client, 'a')).toBe('not-leader');
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"records":[{"value":"b"}]}' };
  const posted = fetch(`${nodes.node(1).test.url}/api/v1/topics/t/records`, request);
  const served = async () => valuesBy('role', 'millrace_gateway_proxy_requests_total', await metricsOf(nodes.node(2).test.url));
  await poll(async () => (await served())['served']).toBeGreaterThan(1);
  nodes.node(1).catchUp();
  expect(await (await posted).json()).toMatchObject({ results: [{ offset: 0, leaderEpoch: 2 }] });
  const read = await fetch(`${nodes.node(1).test.url}/api/v1/topics/t/partitions/0/records`);
  expect(await read.json()).toMatchObject({ records: [{ value: { text: 'b' } }], next: 1 });
});

test.each<[string, () => void]>([
  ['its connection ends', () => nodes.node(2).cutConnections()],
  ['its leader is fenced', () => nodes.fence(2)],
  [
    'its leader is replaced and does not respond',
    () => {
      nodes.elect(0, 3, { behind: [2] });
      advance(formerLeaderWaitMs + 100);
    },
  ],
])('when %s, a write in flight is possibly stored, a queued one is not, and neither is sent again', async (_, fail) => {
  // The window for node 1 is 3000 bytes.
  const client = await start([2], { waitingSizeMax: 12_000 });
  nodes.node(2).test.isShardResponding = false;
  const written = writeAll(client, ['a'.repeat(2000), 'b'.repeat(2000)]);
  await pendingOn(2).toEqual(['append']);
  await roundTrip(client);
  fail();
  expect(await written).toEqual(['leader-changed', expect.stringMatching(/^(not-leader|leader-not-available)$/)]);
  nodes.elect(0, 3, { behind: [2] });
  expect(await write(client, 'c')).toBe(0);
  expect(nodes.node(2).shard.pending).toHaveLength(1);
});

async function post(): Promise<unknown> {
  const request = { method: 'POST', headers: { 'content-type': 'application/octet-stream' }, body: 'a' };
  return (await fetch(`${nodes.node(1).test.url}/api/v1/topics/t/records`, request)).json();
}

test.each([
  [3, { results: [{ offset: 0, leaderEpoch: 2 }] }],
  [noNode, { error: { name: 'leader-changed' } }],
])(
  'REST resends a write that may have been stored as the same idempotent batch, if the next leader is %i',
  async (next, body) => {
    await start([2]);
    nodes.node(2).test.isShardResponding = false;
    const posted = post();
    await pendingOn(2).toEqual(['append']);
    nodes.elect(0, next, { behind: [2] });
    nodes.fence(2);
    await setImmediate();
    if (next === noNode) advance(30_100);
    expect(await posted).toMatchObject(body);
    const producer = { value: { producerId: 1n, producerEpoch: 0, baseSequence: 0 } };
    expect(nodes.logOf(0).map(({ bytes }) => BatchHeader.parse(bytes))).toMatchObject(next === noNode ? [] : [producer]);
  },
);

test('REST resends a write that may have been stored after a failover that outlasts the wait for a leader', async () => {
  await start([2]);
  nodes.node(2).test.isShardResponding = false;
  const posted = post();
  await pendingOn(2).toEqual(['append']);
  nodes.elect(0, noNode, { behind: [2] });
  nodes.fence(2);
  await setImmediate();
  advance(leaderWaitMs + 100);
  nodes.elect(0, 3, { behind: [2] });
  expect(await posted).toMatchObject({ results: [{ offset: 0 }] });
});

test.each([
  [['leader-changed', 'not-enough-replicas'], { results: [{ offset: 0 }] }],
  [['not-leader', 'not-enough-replicas-after-append', 'not-enough-replicas'], { results: [{ offset: 0 }] }],
  [['leader-changed', 'disk-full'], { error: { name: 'leader-changed' } }],
  [['not-enough-replicas', 'not-enough-replicas'], { results: [{ offset: 0 }] }],
] as const)('REST responds to a write whose attempts fail with %j with %j', async (errors, body) => {
  await start([2]);
  const append = vi.spyOn(nodes.node(2).shard, 'append');
  for (const error of errors) {
    append.mockImplementationOnce((_handle, _batch, done) => {
      queueMicrotask(() => done({ ok: false, error: { error } }));
      return 'accepted';
    });
  }
  expect(await post()).toMatchObject(body);
});

test('REST reports too few in-sync replicas once the wait for a leader is over', async () => {
  await start([2]);
  const { shard, test: leader } = nodes.node(2);
  shard.appendFailure = { error: 'not-enough-replicas' };
  leader.isShardResponding = false;
  const posted = post();
  await pendingOn(2).toEqual(['append']);
  // No timer fires, or the connection to the leader would count as silent.
  nodes.node(1).test.clock.skip(leaderWaitMs + 100);
  leader.resumeShard();
  expect(await posted).toMatchObject({ error: { name: 'not-enough-replicas' } });
});

test('only the disk of the leader can reject a write', async () => {
  const client = await start([2]);
  nodes.node(1).test.rejection = { error: 'disk-full' };
  expect(await write(client, 'a')).toBe(0);
  nodes.node(2).test.rejection = { error: 'storage-failed' };
  expect(await write(client, 'b')).toBe('storage-failed');
});

test('a stopping leader responds to the writes that it has started, and rejects new ones as not stored', async () => {
  const client = await start([2]);
  const { test: leader } = nodes.node(2);
  leader.isShardResponding = false;
  const first = write(client, 'a');
  await pendingOn(2).toEqual(['append']);
  const drained = leader.gateway.drain('test', { reconnectAfterMs: 0, waitMs: 60_000 }).then(() => leader.shard.pending.length);
  expect(await write(client, 'b')).toBe('leader-not-available');
  leader.resumeShard();
  expect([await first, await drained]).toEqual([0, 0]);
});

test('a resumed subscription starts without a partition that stays offline, and reads it later', async () => {
  const client = await start([2, 3, 3]);
  for (const partition of [0, 1, 2]) await write(client, `in ${partition}`, partition);
  for (const partition of [1, 2]) nodes.elect(partition, noNode);
  const partitions = [0, 1].map((partition) => ({ partition, start: { position: position(0) } }));
  const request = { subscriptionId: 1, topic: 't', partitions, start: { beginning: {} }, includeNewPartitions: true };
  const subscribed = client.request({ subscribe: { ...request, credit: 1000 } });
  const latest = await nodes.connect(1);
  const fromEnd = subscribe(latest, { end: {} });
  await Promise.all([roundTrip(client), roundTrip(latest)]);
  advance(leaderWaitMs + 100);
  expect(await subscribed).toMatchObject({ subscribe: { partitions: [{ partition: 0 }, { partition: 1, offset: 0 }] } });
  // Starting later at the end could skip records that are written in between.
  expect(errorIn(await fromEnd)).toBe('leader-not-available');
  await client.until(() => client.values.length === 1);
  for (const partition of [1, 2]) nodes.elect(partition, 2);
  await client.until(() => client.values.length === 3);
  expect([[...client.values].sort(), client.events()]).toEqual([['in 0', 'in 1', 'in 2'], ['added']]);
});

test('a topic is described from all its leaders, without the partition that is offline', async () => {
  const client = await start([1, noNode, 3]);
  await write(client, 'a', 2);
  const described = adminResponseOf(await client.request(adminMessage('describeTopic', { topic: 't' })));
  expect(described).toMatchObject({
    partitions: [{ highWatermark: 0 }, {}, { highWatermark: 1, followers: [{ nodeId: 9, lag: 1 }] }],
  });
  expect(described).not.toHaveProperty('partitions.1.highWatermark');
});

test('a subscription to a remote partition ends when the topic is deleted', async () => {
  const client = await start([2]);
  await subscribe(client, { end: {} });
  nodes.node(2).cluster.remove('t');
  await poll(() => nodes.node(2).shard.partition(0).watcher).toBeUndefined();
  nodes.node(1).cluster.remove('t');
  await client.until(() => client.events().length > 0);
  expect(client.events()).toEqual(['deleted']);
});

test('a node tells its clients to move while they need a leader behind a link that drops large packets', async () => {
  const client = await start([2]);
  const { cluster } = nodes.node(1);
  const dropLargePackets = (to: number) => {
    const failingLinks = [{ to, dropsLargePackets: true }];
    cluster.nodes = cluster.nodes.map((node) => (node.nodeId === 1 ? { ...node, failingLinks } : node));
    cluster.notifyOfNodes();
  };
  const ping = () => client.request({ ping: {} });
  await write(client, 'small');
  dropLargePackets(3);
  expect(await ping()).toMatchObject({ pong: { hasUnreachableLeader: false } });
  dropLargePackets(2);
  expect(await ping()).toMatchObject({ pong: { hasUnreachableLeader: true } });
  // Native code answers one ping in each 500 ms, from its copy of the status. That copy must be up to date too.
  await setTimeout(500);
  nodes.elect(0, 3);
  expect(await ping()).toMatchObject({ pong: { hasUnreachableLeader: false } });
});
