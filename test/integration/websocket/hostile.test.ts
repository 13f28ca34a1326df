import { failed, ok } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeClientMessage, decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Members } from '../../../ts/gateway/members/members.js';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import { GroupOffsets } from '../../../ts/gateway/operations/group-offsets.js';
import { GroupRouting } from '../../../ts/gateway/operations/group-routing.js';
import { Groups } from '../../../ts/gateway/operations/groups.js';
import { MissingTopics } from '../../../ts/gateway/operations/missing-topics.js';
import { RequestServers } from '../../../ts/gateway/operations/request-servers.js';
import { Shares } from '../../../ts/gateway/operations/shares.js';
import { Transactions } from '../../../ts/gateway/operations/transactions.js';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { QueueEvents } from '../../../ts/gateway/share/queue-events.js';
import type { Frame } from '../../../ts/gateway/sockets/frame.js';
import { SendBudget } from '../../../ts/gateway/subscriptions/backpressure.js';
import { Framer } from '../../../ts/gateway/subscriptions/framer.js';
import { Subscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import { Tables } from '../../../ts/gateway/tables/tables.js';
import { Connection, type Socket } from '../../../ts/gateway/websocket/connection.js';
import { ResponseBatcher } from '../../../ts/gateway/websocket/response-batcher.js';
import { noServices } from '../../../ts/model/services.js';
import { adminMessage } from '../../support/gateway/admin-message.js';
import { quietAuthorization, quietTurns } from '../../support/gateway/authorization.js';
import { keyReads } from '../../support/gateway/key-reads.js';
import { localLeaders, quietFollowerReads } from '../../support/gateway/local-leaders.js';
import { quietLoginOperations } from '../../support/gateway/login.js';
import { ManualFastPath } from '../../support/gateway/manual-fast-path.js';
import { MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { newProduce } from '../../support/gateway/produce-operation.js';
import { quietScheduler } from '../../support/gateway/quiet-scheduler.js';
import { defaultLimits } from '../../support/gateway/settings.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { withoutStateTopics } from './filter-harness.js';

// Fuzzes a WebSocket connection with arbitrary messages. Nothing may throw, all output must be valid messages, each request
// gets one response, a connection error is the last message, and no state remains after the close.

const limits = {
  ...defaultLimits,
  requestsMax: 6,
  subscriptionsMax: 2,
  messageSizeMax: 4096,
  fetchSizeMax: 500,
  creditMax: 5000,
};

class Harness implements Socket {
  readonly transport = { host: '192.0.2.7', isTls: false, certificate: undefined };
  readonly #fastPath = new ManualFastPath({ pushSizeMax: limits.fetchSizeMax }, 20_000);
  readonly clock = this.#fastPath.clock;
  readonly cluster = new MemoryCluster();
  readonly shard = new MemoryShard();
  readonly deadlines = new Deadlines(this.clock);
  readonly sendBudget = new SendBudget(
    { sizeMax: 20_000, roundSizeMax: 2000, unreadSizeMax: 5000, stallMsMin: 100 },
    this.clock,
    this.deadlines,
  );
  readonly tails = new Tails();
  readonly subscriptions: Subscriptions;
  readonly fetch: Fetch;
  readonly connection: Connection;
  readonly requestCounts = new Map<number, number>();
  readonly responseCounts = new Map<number, number>();
  buffered = 0;
  isStalled = false;
  readonly canSendFile = false;
  readonly address = undefined;
  isClosed = false;
  hasConnectionError = false;
  closes = 0;

  constructor() {
    this.cluster.add('t', 2);
    const { clock, deadlines, sendBudget, tails, cluster } = this;
    const routing = new Routing(cluster, [new ShardCalls(this.shard, { sizeMax: 5000, countMax: 10 })]);
    const framer = new Framer(() => undefined);
    const leaders = localLeaders(routing, deadlines, clock);
    this.subscriptions = new Subscriptions({
      ...this.#fastPath.options,
      leaders,
      followerReads: quietFollowerReads(routing),
      tails,
      sendBudget,
      deadlines,
      limits: { subscriptionsMax: 2, partitionsMax: 3, creditMax: 5000, readsMax: 2 },
      frame: (routed, batches, ends) => framer.push(routed, batches, ends),
    });
    const missing = new MissingTopics(routing, cluster, 1 << 20);
    const node = {
      version: '0',
      uptimeMs: () => 1.5,
      produceRejection: () => undefined,
      clientRejection: () => undefined,
      isStarting: () => false,
      clocks: () => undefined,
      notReadyReasons: () => [],
      offlineCounts: () => ({ partitions: 0, coordinators: 0 }),
      dataSize: () => 0,
      diskFree: () => 0,
      drives: () => [],
      settings: [],
      logLevel: () => 'info' as const,
      configsOf: () => [],
    };
    const produce = newProduce({ routing, missing, node, deadlines, clock });
    const counts = () => ({ connections: 1, subscriptions: 0 });
    const none = () => undefined;
    this.fetch = new Fetch({
      tails: this.tails,
      deadlines,
      memory: new Semaphore(1 << 20),
      sizeMax: 1 << 20,
      waitingMax: 3,
    });
    const nodeCommands = {
      setLogLevel: async () => ok(undefined),
      listConnections: async () => ok([]),
      scrub: async () => ok([]),
      describeHealth: async () => failed({ error: 'overloaded' } as const),
      describeHistory: async () => failed({ error: 'overloaded' } as const),
    };
    const groups = new Groups({ routing, commands: cluster, coordinators: [] });
    const groupRouting = new GroupRouting(leaders, groups);
    const transactions = new Transactions({ leaders, commands: cluster, coordinators: [] });
    const shares = new Shares(
      { leaders, deadlines, hosts: [{ send: (_call, done) => done(failed({ error: 'not-leader' })) }] },
      true,
    );
    this.connection = new Connection(this, {
      routePortsFor: () => ({ operations: this.connection.operations, sizeMax: 1 << 20 }) as never,
      // Only a connection with a native socket uses this.
      fastPath: undefined as never,
      tables: new Tables(this.subscriptions, { debug: () => undefined, info: () => undefined }, withoutStateTopics),
      heldMessages: new Semaphore(0),
      scheduler: quietScheduler({ cluster, clock }),
      operations: {
        queueEvents: new QueueEvents({
          clock,
          log: { info: () => undefined, debug: () => undefined },
          countWriteFailure: () => undefined,
        }),
        keyReads,
        ...quietLoginOperations(cluster, cluster.commands, clock),
        ...quietAuthorization(cluster.security, cluster.commands),
        administrationRefusal: () => undefined,
        routing,
        leaders,
        followerReads: this.subscriptions.followerReads,
        commands: cluster,
        services: noServices,
        nodeCommands,
        missing,
        produce,
        turns: quietTurns(leaders),
        fetch: this.fetch,
        groups,
        groupRouting,
        shares,
        localShares: shares,
        requestServers: new RequestServers(routing, groupRouting, deadlines),
        groupOffsets: new GroupOffsets(groupRouting, { routing, groups, transactions }),
        transactions,
        node,
        clock,
        limits,
        counts,
      },
      subscriptions: this.subscriptions,
      members: new Members({ groupRouting, deadlines, clock }, { perConnectionMax: 4, totalMax: 4 }),
      responses: new ResponseBatcher(),
      server: 'test',
      unreadSizeMax: 5000,
      log: { debug: none, info: none },
      count: { received: none, started: none, failed: none, closed: none },
      onClosed: none,
    });
    cluster.onChange((changed) => this.subscriptions.onTopicsChanged(changed.map(({ name }) => name)));
  }

  receive(bytes: Uint8Array): void {
    if (this.isClosed) return;
    const decoded = decodeClientMessage(bytes);
    if (decoded.ok) this.requestCounts.set(decoded.value.requestId, (this.requestCounts.get(decoded.value.requestId) ?? 0) + 1);
    const copy = bytes.slice();
    this.connection.onMessage(copy, true);
    // Without a receive buffer, the bytes are invalid once the call returns.
    copy.fill(0xee);
  }

  send({ parts }: Frame): void {
    this.#sent(Buffer.concat(parts));
  }

  #sent(frame: Uint8Array): void {
    expect([this.isClosed, this.hasConnectionError]).toEqual([false, false]);
    const decoded = decodeServerMessage(frame);
    if (!decoded.ok) throw new Error(decoded.error);
    const { requestId, body } = decoded.value;
    expect(body).toBeDefined();
    if (requestId > 0) this.responseCounts.set(requestId, (this.responseCounts.get(requestId) ?? 0) + 1);
    else if (body === 'error') this.hasConnectionError = true;
    if (this.isStalled) this.buffered += frame.length;
  }

  sendAll(messages: readonly Uint8Array[]): void {
    for (const message of messages) this.#sent(message);
  }

  bufferedSize(): number {
    return this.buffered;
  }

  close(code: number, reason: string): void {
    expect(this.hasConnectionError).toBe(true);
    expect(code === 1009 || (code > 4000 && code < 4100)).toBe(true);
    expect(reason.length).toBeGreaterThan(0);
    this.closes += 1;
    this.terminate();
  }

  terminate(): void {
    expect(this.isClosed).toBe(false);
    this.isClosed = true;
    this.connection.onClosed();
  }

  stall(isStalled: boolean): void {
    this.isStalled = isStalled;
    if (isStalled || this.isClosed || this.buffered === 0) return;
    this.buffered = 0;
    this.connection.onDrain();
  }
}

const name = fc.constantFrom('t', 't', 't', 'u', 'bad name', '');
const number = fc.oneof(fc.nat(5), fc.constantFrom(2 ** 32 - 1, 99, 1000));
const offsets = fc.oneof(fc.nat(8), fc.constant(Number.MAX_SAFE_INTEGER));
const id = fc.constantFrom(new Uint8Array(0), new Uint8Array(16), new Uint8Array(3), Buffer.from('1'.padStart(32, '0'), 'hex'));
const start = fc.oneof(
  fc.constantFrom({ beginning: {} }, { end: {} }, {}),
  offsets.map((offset) => ({ offset })),
  offsets.map((timestampMs) => ({ timestampMs })),
  fc
    .record({ topicId: id, offset: offsets, leaderEpoch: fc.option(number, { nil: undefined }) })
    .map((position) => ({ position })),
);
const batch = fc.oneof(
  fc.constantFrom(batchOf(['a']), batchOf(['a', 'b']), batchOf(['x'.repeat(900)])),
  fc.uint8Array({ maxLength: 80 }),
);

const body: fc.Arbitrary<Draft<ClientMessage>> = fc.oneof(
  fc.constantFrom<Draft<ClientMessage>>(
    { hello: { version: 1 } },
    { ping: {} },
    { allocateProducer: {} },
    adminMessage('describeNode'),
    adminMessage('constructor'),
    {},
  ),
  fc
    .record({
      acks: fc.nat(3),
      timeoutMs: number,
      minDurability: fc.nat(3),
      entries: fc.array(fc.record({ topic: name, partition: number, batch }), { maxLength: 3 }),
    })
    .map((produce) => ({ produce })),
  fc
    .record({
      subscriptionId: fc.nat(3),
      topic: name,
      partitions: fc.array(fc.record({ partition: number, start }), { maxLength: 2 }),
      start,
      credit: fc.nat(9000),
      includeNewPartitions: fc.boolean(),
    })
    .map((subscribe) => ({ subscribe })),
  fc.nat(3).map((subscriptionId) => ({ unsubscribe: { subscriptionId } })),
  fc
    .record({
      topic: name,
      partition: number,
      offset: offsets,
      maxBytes: number,
      minBytes: number,
      maxWaitMs: number,
      leaderEpoch: number,
      topicId: id,
    })
    .map((fetch) => ({ fetch })),
  fc.record({ topic: name, partitions: fc.array(number, { maxLength: 3 }), at: start }).map((listOffsets) => ({ listOffsets })),
  fc.record({ topics: fc.array(name, { maxLength: 3 }), createMissing: fc.boolean() }).map((metadata) => ({ metadata })),
  fc.record({ name, partitions: fc.nat(3), validateOnly: fc.boolean() }).map((createTopic) => ({ createTopic })),
  name.map((each) => adminMessage('deleteTopic', { topic: each })),
  fc
    .record({ name, partitions: fc.nat(4), validateOnly: fc.boolean() })
    .map(({ name: topic, ...rest }) => adminMessage('createPartitions', { topic, ...rest })),
  fc.constant(adminMessage('listTransactions')),
  name.map((each) => adminMessage('describeTopic', { topic: each })),
  name.map((each) => ({ describeTopic: { name: each } })),
);

const message = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .tuple(fc.integer({ min: 0, max: 4000 }), body)
      .map(([requestId, each]) => encodeClientMessage({ requestId, ...each })),
  },
  {
    weight: 2,
    arbitrary: fc.record({ subscriptionId: fc.nat(3), size: offsets }).map((credit) => encodeClientMessage({ credit })),
  },
);
const corrupted = fc.oneof(
  fc.tuple(message, fc.nat(60)).map(([bytes, size]) => bytes.subarray(0, size)),
  fc
    .tuple(message, fc.nat(60), fc.nat(255))
    .map(([bytes, at, value]) => bytes.map((byte, index) => (index === at % Math.max(1, bytes.length) ? value : byte))),
  fc.uint8Array({ maxLength: 60 }),
  fc.constant(new Uint8Array(5000)),
);

type Step = Uint8Array | number | 'all' | 'stall' | 'resume' | 'time' | 'full' | 'free' | 'microtasks';

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 20, arbitrary: message },
  { weight: 1, arbitrary: corrupted },
  { weight: 10, arbitrary: fc.nat(9) },
  { weight: 6, arbitrary: fc.constantFrom<Step>('all', 'stall', 'resume', 'time', 'full', 'free', 'microtasks') },
);

async function applyStep(harness: Harness, each: Step): Promise<void> {
  if (each instanceof Uint8Array) harness.receive(each);
  else if (typeof each === 'number') harness.shard.runOne(each);
  else if (each === 'all') harness.shard.runAll();
  else if (each === 'stall' || each === 'resume') harness.stall(each === 'stall');
  else if (each === 'full' || each === 'free') harness.shard.setFull(each === 'full');
  else if (each === 'time') harness.clock.advance(200);
  else for (let tick = 0; tick < 4; tick++) await undefined;
  if (!harness.isClosed && each === 'time') harness.connection.onTime(harness.clock.nowMs);
}

test('a connection keeps its invariants for arbitrary client input', { timeout: 120_000 }, async () => {
  let opened = 0;
  const property = fc.property(
    fc.boolean(),
    fc.array(step, { minLength: 3, maxLength: 80, size: 'max' }),
    async (sendsHello, steps) => {
      const harness = new Harness();
      if (sendsHello) harness.receive(encodeClientMessage({ requestId: 5000, hello: { version: 1 } }));
      for (const each of steps) await applyStep(harness, each);
      opened += harness.isClosed ? 0 : 1;
      harness.stall(false);
      harness.shard.free();
      for (let round = 0; round < 30; round++) {
        harness.shard.runAll();
        harness.clock.advance(20_000);
        for (let tick = 0; tick < 8; tick++) await undefined;
      }
      for (const [requestId, count] of harness.responseCounts)
        expect(count).toBeLessThanOrEqual(harness.requestCounts.get(requestId) ?? 0);
      expect(harness.connection.hasRequests && !harness.isClosed).toBe(false);
      expect(harness.sendBudget.used).toBeLessThanOrEqual(20_000);
      if (!harness.isClosed) harness.terminate();
      for (let round = 0; round < 40; round++) {
        harness.shard.runAll();
        harness.clock.advance(20_000);
        harness.tails.sweep();
      }
      expect(harness.closes).toBeLessThanOrEqual(1);
      expect([
        harness.subscriptions.count,
        harness.sendBudget.used,
        harness.tails.count,
        harness.fetch.waiting.size,
        harness.deadlines.count,
      ]).toEqual([0, 0, 0, 0, 0]);
    },
  );
  await fc.assert(property, { numRuns: Number(process.env['HOSTILE_RUNS'] ?? 600) });
  // Enough connections must survive, or the test would only cover closing.
  expect(opened).toBeGreaterThan(50);
});
