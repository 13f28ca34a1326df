import { Semaphore } from '@millrace/common/semaphore';
import { type QuotaValues, quotaKey } from '@millrace/protocol/security/quotas';
import { expect, test } from 'vitest';
import { KafkaThrottle } from '../../../ts/gateway/kafka/throttle.js';
import { ConnectionQuota } from '../../../ts/gateway/quotas/connection-quota.js';
import { QuotaEnforcer } from '../../../ts/gateway/quotas/quota-enforcer.js';
import { MessageThrottle } from '../../../ts/gateway/websocket/throttle.js';
import { SecurityReplica } from '../../../ts/model/security/tables.js';
import { createSharedTable } from '../../../ts/rpc/ring/shared-table.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

// The arithmetic of quotas, on a clock that the tests move. A burst is one second.

const count = { throttled: () => undefined, rejected: () => undefined };
const [produceKey, metadataKey] = [0, 3];

function newNode(values: QuotaValues) {
  const [clock, security] = [new ManualClock(), new SecurityReplica()];
  const memory = { buckets: createSharedTable(8), connections: createSharedTable(8) };
  const set = (next: QuotaValues) =>
    security.apply([{ table: 'quotas', key: quotaKey({ user: null }), value: JSON.stringify(next) }]);
  set(values);
  /** Each connection is on a thread of its own. */
  const connect = (user = 'ann', subject?: string) => {
    const enforcer = new QuotaEnforcer({ windowMs: 1000, windowsCount: 2, memory }, { security, clock, count });
    const allowances = { read: 0, write: 0 };
    const quota = new ConnectionQuota(enforcer, (access, size) => {
      const left = allowances[access];
      allowances[access] = size;
      return left;
    });
    return {
      quota,
      allowances,
      isAdmitted: quota.identify({ name: `User:${user}`, host: '192.0.2.1', subject, visitor: subject ? {} : undefined }, 'app'),
    };
  };
  const kafka = (user?: string, subject?: string) => {
    const [connection, socket] = [connect(user, subject), { isMuted: false }];
    const setMuted = (isMuted: boolean) => void Object.assign(socket, { isMuted });
    return { ...connection, socket, throttle: new KafkaThrottle(connection.quota, { clock, count, setMuted }) };
  };
  const budget = new Semaphore(1 << 20);
  const webSocket = () => {
    const events: (number | 'writable')[] = [];
    const ports = {
      start: (bytes: Uint8Array) => events.push(bytes[0] ?? 0),
      reserve: (size: number) => (budget.tryReserve(size) ? () => budget.release(size) : undefined),
      run: (work: () => void) => work(),
      onWritable: () => events.push('writable'),
    };
    const throttle = new MessageThrottle(connect().quota, { clock, count, ...ports });
    return {
      throttle,
      events,
      produce: (id: number, size: number) => throttle.admit('produce', id, new Uint8Array(size).fill(id)),
    };
  };
  return { clock, set, connect, kafka, webSocket, budget };
}

test("each subject has a quota of the size of its user's, which only its own connections share", () => {
  const { kafka } = newNode({ producer_byte_rate: 1000 });
  const clients = [
    kafka('ann', 'bob'),
    kafka('ann', 'bob'),
    kafka('ann', 'cat'),
    kafka('dan', 'bob'),
    kafka('ann'),
    kafka('bob'),
  ];
  clients[0]?.throttle.onRequest(produceKey, 3000);
  expect(clients.map(({ throttle }) => throttle.throttleMs(produceKey))).toEqual([2000, 2000, 0, 0, 0, 0]);
});

test("a Kafka connection is muted until its user's debt is paid, whichever thread caused it", () => {
  const { clock, kafka } = newNode({ producer_byte_rate: 1000 });
  const [one, other, bob] = [kafka(), kafka(), kafka('bob')];
  one.throttle.onRequest(produceKey, 1000);
  other.throttle.onRequest(produceKey, 2500);
  expect([one, other, bob].map(({ socket }) => socket.isMuted)).toEqual([false, true, false]);
  expect([one, other, bob].map(({ throttle }) => throttle.throttleMs(produceKey))).toEqual([2500, 2500, 0]);
  expect(one.throttle.throttleMs(metadataKey)).toBe(0);
  clock.advance(2499);
  expect(other.socket.isMuted).toBe(true);
  clock.advance(1);
  expect([other.socket.isMuted, other.throttle.throttleMs(produceKey)]).toEqual([false, 0]);
});

test('a changed quota unmutes its connections and forgets the debt', () => {
  const { set, kafka } = newNode({ producer_byte_rate: 1 });
  const { throttle, socket } = kafka();
  throttle.onRequest(produceKey, 1 << 20);
  throttle.onQuotasChanged();
  expect(socket.isMuted).toBe(true);
  set({ producer_byte_rate: 2 });
  throttle.onQuotasChanged();
  expect([socket.isMuted, throttle.throttleMs(produceKey)]).toEqual([false, 0]);
});

test('a producer that uses both paths and reconnects moves its quota and one burst, no more and no less', () => {
  const { clock, kafka } = newNode({ producer_byte_rate: 100_000 });
  const moved = { fast: 0, slow: 0 };
  let connection = kafka();
  for (let ms = 0; ms < 20_000; ms++, clock.advance(1)) {
    if (connection.socket.isMuted) continue;
    if (ms % 97 === 0) {
      connection.throttle.close();
      connection = kafka();
    }
    const path = connection.allowances.write >= 500 ? 'fast' : 'slow';
    moved[path] += 500;
    if (path === 'fast') connection.allowances.write -= 500;
    else connection.throttle.onRequest(produceKey, 500);
  }
  expect(moved.fast).toBeGreaterThan(0);
  expect(Math.abs(moved.fast + moved.slow - 2_100_000)).toBeLessThanOrEqual(1000);
});

test('allowances that are never used throttle no connection', () => {
  const { kafka } = newNode({ producer_byte_rate: 100_000 });
  const connections = Array.from({ length: 100 }, () => kafka());
  for (const { throttle } of connections) throttle.onRequest(produceKey, 10);
  expect(connections.filter(({ socket }) => socket.isMuted)).toEqual([]);
  expect(connections[0]?.allowances.read).toBeGreaterThan(2 ** 50);
});

test('request_percentage keeps a connection off the fast path, and throttles it for at most one window', () => {
  const { clock, kafka } = newNode({ request_percentage: 10, producer_byte_rate: 100_000 });
  const { quota, throttle, allowances } = kafka();
  throttle.onRequest(produceKey, 10);
  expect(allowances).toEqual({ read: 0, write: 0 });
  clock.advance(150);
  quota.meter?.buckets.request_percentage?.charge(150);
  expect(throttle.throttleMs(metadataKey)).toBe(500);
  clock.advance(5000);
  quota.meter?.buckets.request_percentage?.charge(5000);
  expect(throttle.throttleMs(metadataKey)).toBe(1000);
});

test('max_connections counts all threads, and lowering it closes no connection', () => {
  const { set, connect } = newNode({ max_connections: 2 });
  const connections = [connect(), connect(), connect(), connect('bob')];
  expect(connections.map(({ isAdmitted }) => isAdmitted)).toEqual([true, true, false, true]);
  connections[2]?.quota.close();
  expect(connect().isAdmitted).toBe(false);
  set({ max_connections: 1 });
  for (const { quota } of connections) quota.refresh();
  connections[0]?.quota.close();
  expect(connect().isAdmitted).toBe(false);
  connections[1]?.quota.close();
  expect(connect().isAdmitted).toBe(true);
});

test('WebSocket produces start in the order of their arrival at the rate of the quota, while other requests pass them', () => {
  const { clock, webSocket, budget } = newNode({ producer_byte_rate: 1000 });
  const [one, other] = [webSocket(), webSocket()];
  expect([one.produce(1, 2000), one.produce(2, 1000), other.produce(3, 1000), one.produce(4, 9000)]).toEqual([
    'start',
    'held',
    'held',
    'held',
  ]);
  expect(one.produce(5, 1)).toMatchObject({ error: 'quota-exceeded' });
  expect(one.throttle.admit('metadata', 6, new Uint8Array(1))).toBe('start');
  const started = [999, 1, 1000, 1000].map((ms) => {
    clock.advance(ms);
    return [...one.events.splice(0), ...other.events.splice(0)];
  });
  expect([started, budget.freeSize]).toEqual([[[], [2], [3], [4]], 1 << 20]);
});

test('held WebSocket messages stay within their budget, and a closed connection releases its own', () => {
  const { clock, webSocket, budget } = newNode({ producer_byte_rate: 1_000_000 });
  const { throttle, produce, events } = webSocket();
  expect([produce(1, 1_500_000), produce(2, 600_000), produce(3, 600_000)]).toMatchObject([
    'start',
    'held',
    { error: 'quota-exceeded' },
  ]);
  throttle.close();
  clock.advance(10_000);
  expect([events, budget.freeSize]).toEqual([[], 1 << 20]);
});

test('pushes pause until the debt is paid', () => {
  const { clock, webSocket } = newNode({ consumer_byte_rate: 1000 });
  const { throttle, events } = webSocket();
  throttle.chargeSent(1500);
  expect([throttle.mayPush(), throttle.mayPush()]).toEqual([false, false]);
  clock.advance(500);
  expect([events, throttle.mayPush()]).toEqual([['writable'], true]);
});

test('filtered pushes also pause until the time for filtering is paid, and others do not', () => {
  const { clock, webSocket } = newNode({ request_percentage: 10 });
  const { throttle, events } = webSocket();
  throttle.chargeFiltering(150);
  expect([throttle.mayPush(), throttle.mayPush(true)]).toEqual([true, false]);
  clock.advance(500);
  expect([events, throttle.mayPush(true)]).toEqual([['writable'], true]);
});

test("a node's default quotas skip super users, keep the fast path, and give untrusted clients request time for each address", () => {
  const [clock, security] = [new ManualClock(), new SecurityReplica()];
  const defaults = { request_percentage: 10, max_connections: 5 };
  const settings = { windowMs: 1000, windowsCount: 2, defaults, superUsers: ['User:root'] };
  const enforcer = new QuotaEnforcer(settings, { security, clock, count });
  const limitsOf = (user: string, host: string, scope?: []) => enforcer.limitsOf({ name: `User:${user}`, host, scope }, 'app');
  const throttlesNeighbour = (user: string, scope?: []) => {
    limitsOf(user, '192.0.2.1', scope).meter?.buckets.request_percentage?.charge(1000);
    expect(limitsOf(user, '192.0.2.1', scope).meter?.throttle()).toBeDefined();
    return limitsOf(user, '192.0.2.2', scope).meter?.throttle() !== undefined;
  };
  expect([throttlesNeighbour('ann'), throttlesNeighbour('ANONYMOUS'), throttlesNeighbour('root', [])]).toEqual([
    true,
    false,
    false,
  ]);
  expect(limitsOf('root', '192.0.2.1')).toMatchObject({ meter: undefined, connections: undefined });
  expect(limitsOf('ann', '192.0.2.1').needsSlowPath).toBe(false);
  security.apply([{ table: 'quotas', key: quotaKey({ user: 'ann' }), value: '{"request_percentage":400}' }]);
  expect(limitsOf('ann', '192.0.2.1').meter?.throttle()).toBeUndefined();
});

test('a visitor uses spare time while there is some, and keeps its own when another has taken that', () => {
  const { connect } = newNode({});
  const [greedy, honest] = ['bob', 'eve'].map((subject) => connect('ann', subject).quota.meter);
  greedy?.chargeTime(2500);
  expect(greedy?.throttle()).toBeUndefined();
  greedy?.chargeTime(20);
  honest?.chargeTime(9);
  expect([greedy?.throttle()?.quota, honest?.throttle()]).toEqual(['request_percentage', undefined]);
});
