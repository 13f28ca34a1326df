import { once } from 'node:events';
import type { Socket } from 'node:net';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { afterEach, expect, test, vi } from 'vitest';
import { Channel, heartbeatMs } from '../../../ts/gateway/proxy/channel.js';
import { roleWaitMs } from '../../../ts/gateway/proxy/leader-calls.js';
import type { Header } from '../../../ts/gateway/proxy/protocol.js';
import { defaultFailureTimeouts } from '../../../ts/model/config/failure-timeouts.js';
import type { FetchedShare } from '../../../ts/model/groups/share-records.js';
import type { ShardPort, SubmitStatus } from '../../../ts/model/ports.js';
import { dialPeer } from '../../../ts/rpc/peer/dial.js';
import { FrameStream } from '../../../ts/rpc/peer/frame-stream.js';
import type { PeerSocket } from '../../../ts/rpc/peer/transport.js';
import { Client } from '../../support/gateway/client.js';
import { MemoryNodes } from '../../support/gateway/memory-nodes.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { metricsOf, valuesBy } from '../../support/metrics.js';
import { subscribe, write, writeAll } from './requests.js';

// Node 2 leads the partition. The tests play either end of a proxy connection.

let nodes: MemoryNodes;
afterEach(() => nodes.stop());

const poll = <T>(value: () => T) => expect.poll(value, { interval: 2, timeout: 30_000 });
const target = { topicId: '1'.padStart(32, '0'), partition: 0, leaderEpoch: 1 };
const window = { callsMax: 100, appendSizeMax: 1000, readSizeMax: 1 << 20, batchSizeMax: 1000 };

class RawEnd {
  readonly socket: PeerSocket;
  readonly received: Header[] = [];
  readonly closed: Promise<unknown>;
  readonly stream: FrameStream;

  constructor(socket: PeerSocket, onMessage: (header: Header) => void = () => undefined) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.on('close', resolve));
    const onFrame = (frame: Buffer) => {
      if (frame.length === 0) return;
      const header = JSON.parse(frame.subarray(4, 4 + frame.readUInt32BE()).toString()) as Header;
      this.received.push(header);
      onMessage(header);
    };
    this.stream = new FrameStream(
      socket,
      { frameSizeMax: 1 << 24, unsentSizeMax: 1 << 24 },
      { onFrame, onClose: () => undefined },
    );
  }

  send(header: object, batch: Uint8Array = new Uint8Array(0)): void {
    const text = Buffer.from(JSON.stringify(header));
    const size = Buffer.alloc(4);
    size.writeUInt32BE(text.length);
    this.stream.send(size, text, batch);
  }
}

/** Connects to node 2 as a gateway of node 3. */
async function dial(gateway = 7): Promise<RawEnd> {
  const from = { clusterId: 'test-cluster', nodeId: 3, brokerEpoch: 1 };
  const dialed = await dialPeer(nodes.node(2).peer, { from, to: 2, plane: { kind: 'proxy', shard: 0 } });
  if (!dialed.ok) throw new Error(dialed.error.message);
  const end = new RawEnd(dialed.value.socket);
  end.send({ kind: 'start', gateway });
  await once(end.socket, 'data');
  return end;
}

const call = (fields: object) => ({ kind: 'call', id: 1, target, ...fields });

/** Makes a call from node 1, which must be connected. Returns the name of its error, or `ok`. */
function findOffset(timestampMs = 0): Promise<string> {
  const found = nodes.node(1).test.gateway.operations.leaders.find('t', 0);
  if (!found.ok) throw new Error(found.error.error);
  const { calls, route } = found.value;
  return new Promise((resolve) =>
    calls.call<unknown>(
      (port, done) => port.find(route.handle, timestampMs, done),
      (result) => resolve(result.ok ? 'ok' : result.error.error),
    ),
  );
}

test('a malformed message, or one beyond the window, closes its connection and no other', async () => {
  nodes = await MemoryNodes.start([2], { waitingSizeMax: 12_000, waitingCallsMax: 64 });
  const client = await nodes.connect(1);
  await subscribe(client, { end: {} });
  const [healthy] = nodes.node(2).sockets;
  const waiting = { ...target, leaderEpoch: 9 };
  const attacks: ((end: RawEnd) => void)[] = [
    (end) => end.stream.send(Buffer.from([1])),
    (end) => end.stream.send(Buffer.from([0, 0, 1, 0, 123, 125])),
    (end) => end.stream.send(Buffer.from([0, 0, 0, 2, 123, 123])),
    (end) => end.socket.write(Buffer.from([127, 0, 0, 0])),
    (end) => end.send([]),
    (end) => end.send({ kind: 'start', gateway: 7 }),
    (end) => end.send(call({ method: 'unwatch' })),
    (end) => end.send(call({ method: 'append' })),
    (end) => end.send(call({ method: 'describe' }), batchOf(['a'])),
    (end) => end.send(call({ method: 'read', offset: -1, sizeMax: 10 })),
    (end) => end.send(call({ method: 'read', offset: 0, sizeMax: 2 ** 40 })),
    (end) => end.send(call({ method: 'raiseLogStart', to: 'all' })),
    (end) => end.send(call({ method: 'describe', target: { ...target, partition: 'length' } })),
    (end) => {
      for (let id = 0; id < 17; id++) end.send(call({ id, method: 'describe', target: waiting }));
    },
  ];
  for (const attack of attacks) {
    const end = await dial();
    // Heartbeats rule out silence as the reason for the close.
    const heartbeats = setInterval(() => end.stream.send(), 100);
    attack(end);
    await end.closed;
    clearInterval(heartbeats);
  }
  expect(await write(client, 'a')).toBe(0);
  await client.until(() => client.values.length === 1);
  expect(healthy?.destroyed).toBe(false);
});

test('a group call that is malformed, or holds a value that the log cannot store, closes its connection', async () => {
  nodes = await MemoryNodes.start([2]);
  const operation = (name: string, fields: object) => ({
    method: 'groupOperation',
    operation: name,
    request: { groupId: 'g', ...fields },
  });
  const member = { memberId: 'm', memberEpoch: 0, clientId: '', clientHost: '', topics: ['t'] };
  const partition = { topicId: target.topicId, partition: 0 };
  const commit = (fields: object) => ({
    method: 'commitOffsets',
    request: { groupId: 'g', offsets: [{ topic: 't', partition: 0, offset: 0, ...fields }] },
  });
  const writeState = (fields: object) =>
    operation('writeShareState', {
      ...partition,
      stateEpoch: 1,
      version: 1,
      state: { nextOffset: 0, unfinished: [], ...fields },
    });
  const valid = [
    operation('consumerHeartbeat', member),
    operation('shareHeartbeat', member),
    operation('openShareState', { ...partition, leaderEpoch: 1 }),
    writeState({ unfinished: [{ first: 0, last: 0, deliveryCount: 1 }] }),
    commit({}),
  ];
  const healthy = await dial(8);
  for (const [id, fields] of valid.entries()) healthy.send(call({ ...fields, id }));
  const malformed = [
    { method: 'groupOperation' },
    { method: 'listGroups', request: { partition: -1 } },
    { method: 'fetchOffsets', request: { groupId: 'g', topics: [{ topic: 't', partitions: ['length'] }] } },
    operation('toString', {}),
    operation('join', {}),
    operation('overview', { groupId: 7 }),
    operation('deleteGroup', { groupId: '\ud800' }),
    operation('awaitChange', { ...member, waitMs: -1 }),
    operation('consumerHeartbeat', { ...member, memberEpoch: 1.5 }),
    operation('consumerHeartbeat', { ...member, topics: 't' }),
    operation('consumerHeartbeat', { ...member, owned: [{ topicId: 't', partitions: [0] }] }),
    operation('consumerHeartbeat', { ...member, principal: { name: 'User:a', host: '', scope: [7] } }),
    operation('shareHeartbeat', { ...member, instanceId: 7 }),
    operation('openShareState', { ...partition, leaderEpoch: 2 ** 31 }),
    writeState({ leaderEpoch: 2 ** 31 }),
    writeState({ unfinished: [{ first: 0, last: 2 ** 31, deliveryCount: 1 }] }),
    writeState({ unfinished: [{ first: 0, last: 0, deliveryCount: 2 ** 31 }] }),
    commit({ partition: 0.5 }),
    commit({ offset: -1 }),
    commit({ metadata: 7 }),
  ];
  for (const fields of malformed) {
    const end = await dial();
    end.send(call(fields));
    // A connection that survived the call responds to this one.
    end.send(call({ id: 2, method: 'describe' }));
    await poll(() => end.socket.destroyed || end.received.length > 1).toBe(true);
    expect(end.received.slice(1), JSON.stringify(fields)).toEqual([]);
  }
  await poll(() => healthy.received.length).toBe(1 + valid.length);
});

test.each<[string, (id: unknown) => object]>([
  ['a result of the wrong shape', (id) => ({ kind: 'result', id, value: { base: 'x' } })],
  ['a result for an unknown call', () => ({ kind: 'result', id: 99, value: 0 })],
  ['an unknown error', (id) => ({ kind: 'failure', id, failure: { error: 'toString' } })],
  ['a second window', () => ({ kind: 'window', window })],
])('a gateway that gets %s closes the connection and dials again', async (_, responseTo) => {
  nodes = await MemoryNodes.start([2]);
  const leader = nodes.node(2);
  const { serve } = leader;
  leader.serve = (socket) => {
    leader.serve = serve;
    const end: RawEnd = new RawEnd(socket, ({ kind, id }) =>
      end.send(kind === 'start' ? { kind: 'window', window } : responseTo(id)),
    );
    const heartbeats = setInterval(() => end.stream.send(), 100);
    void end.closed.then(() => clearInterval(heartbeats));
  };
  const client = await nodes.connect(1);
  expect([await write(client, 'a'), await findOffset()]).toEqual([0, 'leader-not-available']);
  const listed = await client.request({ listOffsets: { topic: 't', at: { end: {} } } });
  expect(listed).toMatchObject({ listOffsets: { offsets: [{ offset: 1, error: null }] } });
});

test('a gateway replaces a silent connection, and its subscriptions continue', async () => {
  nodes = await MemoryNodes.start([2]);
  nodes.node(2).acceptsLinks = false;
  const client = await nodes.connect(1);
  await subscribe(client, { end: {} });
  const [socket] = nodes.node(2).sockets;
  // Nothing that the leader sends on this connection arrives any more.
  Object.assign(socket as Socket, { write: () => true });
  const found = findOffset();
  await write(await nodes.connect(2), 'a');
  nodes.node(1).test.clock.advance(defaultFailureTimeouts.peerMs + heartbeatMs);
  expect(await found).toBe('leader-not-available');
  await client.until(() => client.values.length === 1);
  expect([client.values, client.events()]).toEqual([['a'], []]);
});

test('a leader closes a silent connection and ends its watches', async () => {
  nodes = await MemoryNodes.start([2]);
  const end = await dial();
  end.send(call({ method: 'watch' }));
  await poll(() => end.received.length).toBe(2);
  nodes.node(2).test.clock.advance(defaultFailureTimeouts.peerMs + heartbeatMs);
  expect(nodes.node(2).shard.partition(0).watcher).toBeUndefined();
  await end.closed;
});

test('a leader expects no heartbeats from an idle gateway, until its next call', async () => {
  nodes = await MemoryNodes.start([2]);
  const [end, pause] = [await dial(), vi.spyOn(Channel.prototype, 'pause')];
  end.send({ kind: 'idle' });
  await poll(() => pause.mock.calls.length).toBe(1);
  pause.mockRestore();
  nodes.node(2).test.clock.advance(3 * defaultFailureTimeouts.peerMs);
  end.send(call({ method: 'watch' }));
  await poll(() => end.received.length).toBe(2);
  nodes.node(2).test.clock.advance(defaultFailureTimeouts.peerMs + heartbeatMs);
  expect(nodes.node(2).shard.partition(0).watcher).toBeUndefined();
});

test("a gateway's new connection ends its earlier one, whose waiting calls then never start", async () => {
  nodes = await MemoryNodes.start([2]);
  nodes.elect(0, 2, { behind: [2] });
  const [earlier, otherGateway] = [await dial(7), await dial(8)];
  const raised = vi.spyOn(nodes.node(2).shard, 'raiseLogStart');
  earlier.send(call({ method: 'raiseLogStart', target: { ...target, leaderEpoch: 2 } }));
  earlier.send(call({ id: 2, method: 'describe', target: { ...target, partition: 0, leaderEpoch: 2 } }));
  const served = async () => valuesBy('role', 'millrace_gateway_proxy_requests_total', await metricsOf(nodes.node(2).test.url));
  await poll(served).toEqual({ served: 2 });
  await dial(7);
  nodes.node(2).catchUp();
  expect(await write(await nodes.connect(2), 'new')).toBe(0);
  await earlier.closed;
  expect(raised).not.toHaveBeenCalled();
  expect(otherGateway.socket.destroyed).toBe(false);
});

test('a write that waits at the leader is never stored once its link has closed', async () => {
  nodes = await MemoryNodes.start([2]);
  nodes.elect(0, 2, { behind: [2] });
  const leader = nodes.node(2);
  const client = await nodes.connect(1);
  const written = write(client, 'old');
  await poll(() => leader.test.fastPathCounters.served).toBe(1);
  for (const link of leader.links) link.destroy();
  expect(await written).toBe('leader-changed');
  const next = write(client, 'new');
  await poll(() => leader.test.fastPathCounters.served).toBe(2);
  leader.catchUp();
  expect(await next).toBe(0);
});

test('a call for an unknown topic fails once the leader has waited to learn of it', async () => {
  nodes = await MemoryNodes.start([2]);
  const end = await dial();
  end.send(call({ id: 1, method: 'describe', target: { ...target, topicId: 'f'.repeat(32) } }));
  end.send(call({ id: 2, method: 'describe' }));
  await poll(() => end.received.length).toBeGreaterThan(1);
  nodes.node(2).test.clock.advance(roleWaitMs + 100);
  await poll(() => end.received.slice(1)).toMatchObject([{ id: 2 }, { id: 1, failure: { error: 'leader-not-available' } }]);
});

test('a gateway that stops reading costs the leader bounded memory, and later gets the newest offsets', async () => {
  nodes = await MemoryNodes.start([2], { unsentSizeMax: 1 << 20 });
  const end = await dial();
  const heartbeats = setInterval(() => end.stream.send(), 100);
  end.send(call({ method: 'watch' }));
  await poll(() => end.received.length).toBe(2);
  end.socket.pause();
  const { shard, sockets } = nodes.node(2);
  const bytes = new Uint8Array(1 << 19);
  for (let count = 0; count < 64; count++) {
    shard.store(0, 1, bytes);
    shard.runAll();
  }
  // Each of these returns a whole batch.
  for (let id = 2; id < 66; id++) end.send(call({ id, method: 'read', offset: 0, sizeMax: 1 }));
  const served = async () => valuesBy('role', 'millrace_gateway_proxy_requests_total', await metricsOf(nodes.node(2).test.url));
  await poll(served).toEqual({ served: 65 });
  expect(await write(await nodes.connect(2), 'local')).toBe(64);
  expect([...sockets].map(({ writableLength }) => writableLength < 8 << 20)).toEqual([true]);
  end.socket.resume();
  await poll(() => end.received.findLast(({ kind }) => kind === 'tail')).toMatchObject({ value: { highWatermark: 65 } });
  clearInterval(heartbeats);
});

test('writes that exceed the window queue at the gateway and keep their order', async () => {
  nodes = await MemoryNodes.start([2], { waitingSizeMax: 40_000, waitingCallsMax: 64 });
  const client = await nodes.connect(1);
  await write(client, 'first');
  const values = Array.from({ length: 40 }, (_, index) => String(index).repeat(index % 2 === 0 ? 1 : 600));
  expect(await writeAll(client, values)).toEqual(values.map((_, index) => index + 1));
});

test('every other method of a shard port works on a remote partition', async () => {
  nodes = await MemoryNodes.start([2]);
  const client = await nodes.connect(1);
  await writeAll(client, ['a', 'b']);
  const found = nodes.node(1).test.gateway.operations.leaders.find('t', 0);
  if (!found.ok) throw new Error(found.error.error);
  const { calls, route } = found.value;
  const resultOf = (start: (port: ShardPort, done: (result: Result<unknown, Failure>) => void) => SubmitStatus) =>
    new Promise((resolve) => calls.call(start, resolve));
  const hold = (sizeMax: number) => resultOf((port, done) => port.hold(route.handle, { offset: 0 as Offset, sizeMax }, done));
  expect(await hold(1000)).toMatchObject({ value: { batches: { base: 0, next: 2 } } });
  expect(await hold(10)).toMatchObject({ value: { sizeNeeded: batchOf(['a']).length } });
  expect(await resultOf((port, done) => port.find(route.handle, 1000, done))).toMatchObject({ value: { offset: 0 } });
  expect(await resultOf((port, done) => port.find(route.handle, 1001, done))).toEqual({ ok: true, value: undefined });
  expect(await resultOf((port, done) => port.producers(route.handle, done))).toEqual({ ok: true, value: [] });
  expect(await resultOf((port, done) => port.raiseLogStart(route.handle, undefined, done))).toEqual({ ok: true, value: 2 });
});

const shared = { topicId: target.topicId as TopicId, partition: 0 };
const shareMember = { groupId: 'g', memberId: 'm' };
const acquisition = { ...shareMember, partitions: [shared], recordsMax: 5, isRecordsMaxStrict: true, sizeMax: 1000 };

test('a malformed share call closes its connection, and reaches no share partition', async () => {
  nodes = await MemoryNodes.start([2]);
  const served = vi.spyOn(nodes.node(2).test.gateway.sharePartitions, 'send');
  const accept = (first: unknown, last: unknown, type = 'accept') => ({ first, last, type });
  const acknowledging = (...acknowledgements: unknown[]) => ['acknowledge', { ...shareMember, ...shared, acknowledgements }];
  const malformed = [
    ['toString', acquisition],
    ['acquire', null],
    ['acquire', { ...acquisition, recordsMax: 0 }],
    ['acquire', { ...acquisition, sizeMax: 2 ** 40 }],
    ['acquire', { ...acquisition, groupId: 'g'.repeat(8001) }],
    ['acquire', { ...acquisition, memberId: '\ud800' }],
    ['acquire', { ...acquisition, partitions: [{ ...shared, partition: 'length' }] }],
    ['wait', { ...acquisition, waitMs: -1 }],
    ['wait', { ...acquisition, waitMs: 1, partitions: Array(10_001).fill(shared) }],
    ['release', { ...shareMember, ...shared, topicId: 't' }],
    acknowledging(),
    acknowledging(null),
    acknowledging(accept(0, 0, 'forget')),
    acknowledging(accept(0, '1')),
    acknowledging(accept(-1, 0)),
    acknowledging(accept(0, 2 ** 60)),
    acknowledging(accept(0, 2), accept(2, 3)),
  ];
  for (const [operation, request] of malformed) {
    const end = await dial();
    const heartbeats = setInterval(() => end.stream.send(), 100);
    end.send(call({ method: 'share', call: { operation, request } }));
    await end.closed;
    clearInterval(heartbeats);
  }
  expect(served).not.toHaveBeenCalled();
  const end = await dial();
  const [operation, request] = acknowledging(accept(0, 2), accept(3, 2 ** 52));
  end.send(call({ method: 'share', call: { operation, request } }));
  await poll(() => end.received[1]).toMatchObject({ failure: { error: 'invalid-record-state' } });
});

test('an exception in a call closes its connection and leaves the node serving', async () => {
  nodes = await MemoryNodes.start([2]);
  vi.spyOn(nodes.node(2).test.gateway.sharePartitions, 'send').mockImplementation(() => JSON.parse(''));
  const [end, other] = [await dial(), await dial(8)];
  end.send(call({ method: 'share', call: { operation: 'acquire', request: acquisition } }));
  await end.closed;
  expect(nodes.node(2).test.faults.splice(0)).toMatchObject([{ nodeId: 3, method: 'share' }]);
  other.send(call({ method: 'describe' }));
  await poll(() => other.received[1]).toMatchObject({ kind: 'result' });
});

test('an exception while a call is sent fails only that call', async () => {
  nodes = await MemoryNodes.start([2]);
  const client = await Client.open(nodes.node(1).test.port);
  expect(await write(client, 'first')).toBe(0);
  const { send } = Channel.prototype;
  const spy = vi.spyOn(Channel.prototype, 'send').mockImplementation(function (this: Channel<object>, header, batches) {
    if ('timestampMs' in header && header.timestampMs === 13) throw new TypeError('a bug');
    send.call(this, header, batches);
  });
  expect([await findOffset(13), await findOffset(14)]).toEqual(['internal', 'ok']);
  spy.mockRestore();
  expect(nodes.node(1).test.faults.splice(0)).toEqual([{ nodeId: 2, error: expect.stringContaining('a bug') }]);
  client.close();
});

const acquired = (first: number, batches: Uint8Array) =>
  ok({ ranges: [{ first: first as Offset, last: first as Offset, deliveryCount: 2 }], batches });

function fetchShare(): Promise<readonly FetchedShare[]> {
  const { shares } = nodes.node(1).test.gateway.operations;
  return new Promise((resolve) => shares.fetch({ ...acquisition, waitMs: 30_000 }, resolve));
}

test("a share fetch waits at another node, and gets each partition's batches or failure", async () => {
  nodes = await MemoryNodes.start([2]);
  const fetched: readonly FetchedShare[] = [
    { ...shared, result: acquired(3, Uint8Array.of(1, 2)) },
    { ...shared, partition: 1, result: failed({ error: 'corrupt-log', message: 'damaged' }) },
    { ...shared, partition: 2, result: acquired(7, Uint8Array.of(3)) },
  ];
  const responses = [[], true, fetched];
  const served = vi.spyOn(nodes.node(2).test.gateway.sharePartitions, 'send');
  served.mockImplementation((_, done) => done(ok(responses.shift())));
  expect(await fetchShare()).toEqual(fetched);
  expect(served.mock.calls.map(([{ operation }]) => operation)).toEqual(['acquire', 'wait', 'acquire']);
});

test.each<[string, unknown]>([
  ['no list', true],
  ['sizes that differ from the batches', [{ ...shared, result: ok({ ranges: [], size: 9 }) }]],
  ['a negative offset', [{ ...shared, result: ok({ ranges: [{ first: -1, last: 0, deliveryCount: 1 }], size: 1 }) }]],
  [
    'an unknown error',
    [
      { ...shared, result: failed({ error: 'toString' }) },
      { ...shared, result: ok({ ranges: [], size: 1 }) },
    ],
  ],
])('a share fetch whose result has %s is repeated on a new connection', async (_, value) => {
  nodes = await MemoryNodes.start([2]);
  const leader = nodes.node(2);
  const fetched = [{ ...shared, result: acquired(0, Uint8Array.of(5)) }];
  vi.spyOn(leader.test.gateway.sharePartitions, 'send').mockImplementation((_, done) => done(ok(fetched)));
  const { serve } = leader;
  leader.serve = (socket) => {
    leader.serve = serve;
    const end: RawEnd = new RawEnd(socket, ({ kind, id }) =>
      kind === 'start' ? end.send({ kind: 'window', window }) : end.send({ kind: 'result', id, value }, Uint8Array.of(1)),
    );
  };
  expect(await fetchShare()).toEqual(fetched);
});
