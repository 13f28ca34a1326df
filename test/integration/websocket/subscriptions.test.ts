import type { Offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import type { Start } from '../../../ts/gateway/partitions/start.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { type Frame, frameOf } from '../../../ts/gateway/sockets/frame.js';
import { Flow, SendBudget, type SocketWriter } from '../../../ts/gateway/subscriptions/backpressure.js';
import type { SubscriberEvent } from '../../../ts/gateway/subscriptions/ports.js';
import { ConnectionSubscriptions, Subscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import type { PartitionRoute, TopicRoute } from '../../../ts/model/ports.js';
import { localLeaders, quietFollowerReads } from '../../support/gateway/local-leaders.js';
import { ManualFastPath } from '../../support/gateway/manual-fast-path.js';
import { type ManualClock, MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';

// Model-based test of subscriptions. For any order of tails, shard responses, credit, full sockets and topic changes, each
// subscriber must get every batch from its start offset once and in order, and never more than its credit allows.

const frameSizeMax = 400;

/** The largest batch (600 bytes) plus framing. One such frame may exceed the remaining budget. */
const largestFrame = 700;

interface Push {
  readonly topicId: string;
  readonly partition: number;
  readonly base: number;
  readonly next: number;
  readonly size: number;
  readonly count: number;
}

function encode(push: Push): Frame {
  return frameOf(new TextEncoder().encode(JSON.stringify(push)));
}

class Client implements SocketWriter {
  readonly flow: Flow;
  readonly subscriptions: ConnectionSubscriptions;
  readonly events: SubscriberEvent[] = [];
  /** The model: the offset at which each partition's next push must start. `credit` tracks the remaining credit. */
  readonly expected = new Map<number, number>();
  topicId = '';
  /** Whether it subscribes to all partitions, including future ones. */
  readsAll = false;
  credit = 0;
  creditMax = Number.POSITIVE_INFINITY;
  batchMax = 0;
  buffered = 0;
  isStalled = false;
  readonly canSendFile = false;
  isClosed = false;
  state: 'new' | 'requested' | 'subscribed' | 'failed' | 'closed' = 'new';
  readonly #harness: Harness;

  constructor(harness: Harness) {
    this.#harness = harness;
    this.flow = new Flow(this, this);
    this.subscriptions = new ConnectionSubscriptions(harness.subscriptions, this.flow, this);
    harness.sendBudget.open(this.flow);
  }

  onWritable(): void {
    this.subscriptions.onWritable();
  }

  onStalled(): void {
    // This test only needs to observe `terminate`.
  }

  subscribe(
    start: Start,
    credit: number,
    partitions: readonly number[],
    includesNew = false,
    excluded: readonly number[] = [],
  ): void {
    if (this.state !== 'new') return;
    this.state = 'requested';
    this.credit = credit;
    this.readsAll = includesNew;
    const named = partitions.map((partition) => ({ partition, start: undefined }));
    const request = { id: 1, topic: 't', partitions: named, start, credit, includesNew, excluded };
    this.subscriptions.subscribe(request, (result) => {
      this.state = result.ok ? 'subscribed' : 'failed';
      if (!result.ok) return;
      this.topicId = result.value.topicId;
      for (const { partition, offset } of result.value.partitions) this.expected.set(partition, offset);
    });
  }

  onEvent({ detail, partition }: SubscriberEvent): void {
    this.events.push({ detail, partition, subscriptionId: 1, topicId: '' as never });
    if (detail.kind === 'deleted') this.state = 'closed';
    else if (detail.kind === 'failed') {
      this.expected.delete(partition);
      this.readsAll = false;
    } else {
      if (detail.kind === 'added') expect(this.expected.has(partition)).toBe(false);
      // An event right after the subscribe response explains why its offset differs from the requested one.
      const known = this.expected.get(partition);
      if (detail.kind === 'offset-out-of-range' && known !== detail.offset)
        expect(detail.requested).toBe(known ?? detail.requested);
      if (detail.kind === 'offset-out-of-range') expect(detail.offset).toBeGreaterThan(detail.requested);
      if (detail.kind === 'topic-replaced') this.renewed.add(partition);
      this.expected.set(partition, detail.offset);
    }
  }

  readonly renewed = new Set<number>();

  send({ parts }: Frame): void {
    const frame = JSON.parse(Buffer.concat(parts).toString()) as Push;
    expect(this.state).toBe('subscribed');
    const expected = this.expected.get(frame.partition);
    expect(expected).toBeDefined();
    // The first batch may start before the requested offset. There must be no gaps or duplicates.
    expect(frame.base).toBeLessThanOrEqual(expected ?? 0);
    expect(frame.next).toBeGreaterThan(expected ?? 0);
    if (!this.#isFirst(frame.partition)) expect(frame.base).toBe(expected);
    this.#seen.add(frame.partition);
    this.expected.set(frame.partition, frame.next);
    this.#pay(frame);
    if (this.isStalled) this.buffered += frame.size + 96;
  }

  readonly #seen = new Set<number>();

  #isFirst(partition: number): boolean {
    return !this.#seen.has(partition);
  }

  #pay({ size, count }: Push): void {
    expect(this.credit).toBeGreaterThan(0);
    if (count > 1) expect(size).toBeLessThanOrEqual(Math.max(this.credit, 0));
    this.credit -= size;
  }

  bufferedSize(): number {
    return this.buffered;
  }

  stall(isStalled: boolean): void {
    this.isStalled = isStalled;
    if (isStalled || this.buffered === 0 || this.isClosed) return;
    this.buffered = 0;
    this.#harness.sendBudget.onDrain(this.flow);
  }

  addCredit(size: number): void {
    this.credit += size;
    this.subscriptions.addCredit(1, size);
  }

  terminate(): void {
    this.close();
    this.#harness.terminatedCount += 1;
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.state = 'closed';
    this.subscriptions.close();
    this.#harness.sendBudget.close(this.flow);
  }
}

class Harness {
  readonly clock: ManualClock;
  readonly cluster = new MemoryCluster();
  readonly shard = new MemoryShard();
  readonly deadlines: Deadlines;
  readonly sendBudget: SendBudget;
  readonly subscriptions: Subscriptions;
  readonly tails = new Tails();
  readonly clients: Client[] = [];
  terminatedCount = 0;
  #batchNumber = 0;

  constructor(options: {
    readonly partitions: number;
    readonly budget: number;
    readonly round: number;
  }) {
    const fastPath = new ManualFastPath({ pushSizeMax: frameSizeMax }, options.budget);
    this.clock = fastPath.clock;
    this.deadlines = new Deadlines(this.clock);
    this.cluster.add('t', options.partitions);
    const calls = new ShardCalls(this.shard, { sizeMax: 1 << 20, countMax: 1000 });
    const settings = { sizeMax: options.budget, roundSizeMax: options.round, stallMsMin: 1000, unreadSizeMax: 4000 };
    this.sendBudget = new SendBudget(settings, this.clock, this.deadlines);
    const routing = new Routing(this.cluster, [calls]);
    this.subscriptions = new Subscriptions({
      ...fastPath.options,
      leaders: localLeaders(routing, this.deadlines, this.clock),
      followerReads: quietFollowerReads(routing),
      tails: this.tails,
      sendBudget: this.sendBudget,
      deadlines: this.deadlines,
      limits: { subscriptionsMax: 10, partitionsMax: 100, creditMax: Number.MAX_SAFE_INTEGER, readsMax: 3 },
      frame: ({ topic, route }, { base, next, size }) => {
        const count = this.shard
          .partition(route.handle)
          .batches.filter((batch) => batch.base >= base && batch.next <= next).length;
        return encode({ topicId: topic.topicId, partition: route.partition, base, next, size, count });
      },
    });
    this.cluster.onChange((changed) => this.subscriptions.onTopicsChanged(changed.map(({ name }) => name)));
  }

  client(): Client {
    const client = new Client(this);
    this.clients.push(client);
    return client;
  }

  handle(partition: number): number | undefined {
    const routes = this.cluster.topics.get('t')?.partitions ?? [];
    return routes[partition % Math.max(1, routes.length)]?.handle;
  }

  store(partition: number, records: number, size: number): void {
    const handle = this.handle(partition);
    if (handle === undefined) return;
    this.shard.store(handle, records, new Uint8Array(size).fill(this.#batchNumber++));
  }

  /** Runs everything that is pending. */
  async settle(): Promise<void> {
    for (let round = 0; round < 200; round++) {
      this.shard.runAll();
      await flushMicrotasks();
      this.clock.advance(120);
      if (this.shard.pending.length === 0 && round > 10) return;
    }
  }
}

/** Runs pending microtasks. */
async function flushMicrotasks(): Promise<void> {
  for (let round = 0; round < 4; round++) await undefined;
}

const offsetOf = (value: number) => value as Offset;
const start = fc.oneof(
  fc.constantFrom<Start>({ at: 'beginning' }, { at: 'end' }),
  fc.nat(20).map((offset): Start => ({ at: 'offset', offset: offsetOf(offset) })),
  fc
    .nat(20)
    .map((offset): Start => ({ at: 'position', position: { topicId: undefined, offset: offsetOf(offset), leaderEpoch: 1 } })),
);

type Step = (harness: Harness) => void;
const clientIndex = fc.nat(5);
const clientAt = (harness: Harness, index: number) => harness.clients[index % Math.max(1, harness.clients.length)];

const step: fc.Arbitrary<{ text: string; step: Step }> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .tuple(fc.nat(3), fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 600 }))
      .map(([partition, records, size]) => ({
        text: `store ${partition} ${records} ${size}`,
        step: (harness: Harness) => harness.store(partition, records, size),
      })),
  },
  {
    weight: 12,
    arbitrary: fc.nat(20).map((at) => ({ text: `run ${at}`, step: (harness: Harness) => harness.shard.runOne(at) })),
  },
  { weight: 2, arbitrary: fc.constant({ text: 'run all', step: (harness: Harness) => harness.shard.runAll() }) },
  {
    weight: 3,
    arbitrary: fc
      .tuple(start, fc.integer({ min: 0, max: 1500 }), fc.uniqueArray(fc.nat(1), { maxLength: 2 }), fc.boolean())
      .map(([from, credit, partitions, includesNew]) => ({
        text: `subscribe ${JSON.stringify(from)} ${credit} [${partitions}] ${includesNew}`,
        step: (harness: Harness) =>
          harness.clients.length < 6 && harness.client().subscribe(from, credit, partitions, includesNew),
      })),
  },
  {
    weight: 6,
    arbitrary: fc.tuple(clientIndex, fc.integer({ min: 1, max: 1500 })).map(([index, size]) => ({
      text: `credit ${index} ${size}`,
      step: (harness: Harness) => clientAt(harness, index)?.addCredit(size),
    })),
  },
  {
    weight: 4,
    arbitrary: fc.tuple(clientIndex, fc.boolean()).map(([index, isStalled]) => ({
      text: `stall ${index} ${isStalled}`,
      step: (harness: Harness) => clientAt(harness, index)?.stall(isStalled),
    })),
  },
  {
    weight: 1,
    arbitrary: clientIndex.map((index) => ({
      text: `close ${index}`,
      step: (harness: Harness) => clientAt(harness, index)?.close(),
    })),
  },
  {
    weight: 1,
    arbitrary: clientIndex.map((index) => ({
      text: `unsubscribe ${index}`,
      step: (harness: Harness) => {
        const client = clientAt(harness, index);
        if (client?.state === 'subscribed' && client.subscriptions.unsubscribe(1)) client.state = 'closed';
      },
    })),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.nat(1), fc.boolean()).map(([partition, hasBatches]) => ({
      text: `forget ${partition} ${hasBatches}`,
      step: (harness: Harness) => setTailHasBatches(harness, partition, hasBatches),
    })),
  },
  {
    weight: 1,
    arbitrary: fc
      .boolean()
      .map((isFull) => ({ text: `full ${isFull}`, step: (harness: Harness) => harness.shard.setFull(isFull) })),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.nat(1), fc.nat(30)).map(([partition, upTo]) => ({
      text: `trim ${partition} ${upTo}`,
      step: (harness: Harness) => trim(harness, partition, upTo),
    })),
  },
  {
    weight: 1,
    arbitrary: fc
      .integer({ min: 1, max: 3000 })
      .map((ms) => ({ text: `time ${ms}`, step: (harness: Harness) => harness.clock.advance(ms) })),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom('overloaded' as const, 'not-leader' as const, undefined, undefined).map((error) => ({
      text: `reads fail ${error}`,
      step: (harness: Harness) => {
        harness.shard.readFailure = error === undefined ? undefined : { error };
      },
    })),
  },
  {
    weight: 1,
    arbitrary: fc.integer({ min: 1, max: 2 }).map((partitions) => ({
      text: `recreate ${partitions}`,
      step: (harness: Harness) => harness.cluster.recreate('t', partitions),
    })),
  },
  { weight: 3, arbitrary: fc.constant({ text: 'grow', step: (harness: Harness) => harness.cluster.grow('t', 3) }) },
);

function setTailHasBatches(harness: Harness, partition: number, hasBatches: boolean): void {
  const handle = harness.handle(partition);
  if (handle !== undefined) harness.shard.partition(handle).tailHasBatches = hasBatches;
}

/** Simulates retention, which removes whole batches. */
function trim(harness: Harness, partition: number, upTo: number): void {
  const handle = harness.handle(partition);
  if (handle === undefined) return;
  const kept = harness.shard.partition(handle);
  kept.batches = kept.batches.filter((batch, index) => index === kept.batches.length - 1 || batch.next > upTo);
  kept.logStart = Math.max(kept.logStart, kept.batches[0]?.base ?? kept.logStart);
}

function missing(harness: Harness, client: Client): number {
  let size = 0;
  for (const [partition, next] of client.expected) {
    const handle = harness.handle(partition);
    const batches = handle === undefined ? [] : harness.shard.partition(handle).batches;
    for (const batch of batches) if (batch.next > next) size += batch.bytes.length;
  }
  return size;
}

async function check(harness: Harness): Promise<void> {
  harness.shard.free();
  harness.shard.readFailure = undefined;
  for (const client of harness.clients) client.stall(false);
  await harness.settle();
  // Grant exactly the credit needed, so that any credit lost by the gateway fails the test.
  for (const client of harness.clients)
    if (client.state === 'subscribed') client.addCredit(Math.max(1, missing(harness, client) - client.credit));
  await harness.settle();
  for (const client of harness.clients) {
    if (client.state !== 'subscribed') continue;
    const all = harness.cluster.topics.get('t')?.partitions ?? [];
    if (client.readsAll) expect(client.expected.size).toBe(all.length);
    for (const [partition, next] of client.expected) {
      const handle = harness.handle(partition);
      expect([partition, next]).toEqual([partition, handle === undefined ? next : harness.shard.partition(handle).end]);
    }
  }
  for (const client of harness.clients) client.close();
  expect([harness.subscriptions.count, harness.sendBudget.used, [...harness.subscriptions.feeds].length]).toEqual([0, 0, 0]);
  await harness.settle();
  expect([harness.tails.count, harness.sendBudget.stalledCount, harness.subscriptions.readScheduler.reads]).toEqual([0, 0, 0]);
}

const options = fc.record({
  partitions: fc.integer({ min: 1, max: 2 }),
  budget: fc.constantFrom(700, 5000, 1e6),
  round: fc.constantFrom(300, 4000),
});

test('every subscriber gets every batch from its start offset once, in order and within its credit', {
  timeout: 240_000,
}, async () => {
  let liveCount = 0;
  const steps = fc.array(step, { minLength: 1, maxLength: 120, size: 'max' });
  const property = fc.property(options, steps, async (chosen, scenario) => {
    const harness = new Harness(chosen);
    for (const each of scenario) {
      each.step(harness);
      await flushMicrotasks();
      const unsent = harness.clients.reduce((sum, { buffered, isClosed }) => sum + (isClosed ? 0 : buffered), 0);
      expect(unsent).toBeLessThanOrEqual(chosen.budget + largestFrame);
    }
    await check(harness);
    liveCount += harness.subscriptions.cursors.native.takeCounters().deliveries;
  });
  await fc.assert(property, { numRuns: Number(process.env['SUBSCRIPTION_RUNS'] ?? 1500) });
  expect(liveCount).toBeGreaterThan(0);
});

test('concurrent catch-up reads exceed the budget by one batch in total, not by one each', async () => {
  const harness = new Harness({ partitions: 1, budget: 700, round: 300 });
  harness.store(0, 1, 400);
  for (const client of [harness.client(), harness.client(), harness.client()]) {
    client.stall(true);
    client.subscribe({ at: 'beginning' }, 1500, [0]);
  }
  const { pending } = harness.shard;
  for (let others = 0; others >= 0; others = pending.findIndex(({ kind }) => kind !== 'read')) {
    harness.shard.runOne(others);
    await flushMicrotasks();
  }
  // A reader is waiting for budget, so all charges are refreshed while the in-flight reads are not in any buffer yet.
  harness.clock.advance(100);
  await flushMicrotasks();
  harness.shard.runAll();
  await flushMicrotasks();
  const unsent = harness.clients.reduce((sum, { buffered }) => sum + buffered, 0);
  expect([unsent > 0, unsent <= 700 + largestFrame]).toEqual([true, true]);
  await check(harness);
});

test.each(['socket', 'quota'])('partitions catch up in turn when each push fills the %s', async (limit) => {
  const harness = new Harness({ partitions: 3, budget: 1e6, round: 4000 });
  for (let batch = 0; batch < 30; batch++) harness.store(batch, 1, 300);
  const client = harness.client();
  let isThrottled = false;
  const chargeSent = () => {
    isThrottled = true;
  };
  if (limit === 'quota') client.flow.quota = { pushSizeMax: frameSizeMax, mayPush: () => !isThrottled, chargeSent };
  client.subscribe({ at: 'beginning' }, 1e6, [0, 1, 2]);
  for (let push = 0; push < 9; push++) {
    client.stall(limit === 'socket');
    await harness.settle();
    isThrottled = false;
    if (limit === 'quota') client.onWritable();
    else client.stall(false);
  }
  expect([...client.expected.values()]).toEqual([3, 3, 3]);
});

test('accepts a start offset that the client learned before the gateway did', () => {
  const harness = new Harness({ partitions: 1, budget: 1e6, round: 4000 });
  harness.client().subscribe({ at: 'end' }, 1000, [0]);
  harness.settle();
  harness.store(0, 3, 30);
  const late = harness.client();
  late.subscribe({ at: 'offset', offset: offsetOf(3) }, 1000, [0]);
  harness.settle();
  expect([late.state, late.expected.get(0), late.events]).toEqual(['subscribed', 3, []]);
});

test('does not restart a failed partition when the topic changes', async () => {
  const harness = new Harness({ partitions: 2, budget: 1e6, round: 4000 });
  harness.store(0, 1, 30);
  harness.shard.readFailure = { error: 'corrupt-log' };
  const client = harness.client();
  client.subscribe({ at: 'beginning' }, 1000, [], true);
  await harness.settle();
  harness.shard.readFailure = undefined;
  harness.cluster.grow('t', 3);
  await harness.settle();
  const eventNames = () => client.events.map(({ detail, partition }) => `${detail.kind} ${partition}`);
  expect(eventNames()).toEqual(['failed 0', 'added 2']);
  // A recreated topic has new partitions, so the failure no longer applies.
  harness.cluster.recreate('t', 3);
  await harness.settle();
  expect(eventNames().slice(2).sort()).toEqual(['added 0', 'topic-replaced 1', 'topic-replaced 2']);
});

test('an offline partition does not block the others, and is added once it is online', async () => {
  const harness = new Harness({ partitions: 2, budget: 1e6, round: 4000 });
  const routed = harness.cluster.topics.get('t') as TopicRoute;
  const [first, second] = routed.partitions as [PartitionRoute, PartitionRoute];
  const offline = { ...second, handle: -1, offlineReason: { error: 'disk-full' } as const };
  harness.cluster.topics.set('t', { ...routed, partitions: [first, offline] });
  const subscribe = (partitions: readonly number[], includesNew: boolean) => {
    const client = harness.client();
    client.subscribe({ at: 'beginning' }, 1000, partitions, includesNew);
    return client;
  };
  const all = subscribe([0], true);
  // Subscriptions that list the partition, or that do not include new ones, must fail instead of waiting for it.
  const others = [subscribe([1], true), subscribe([], false)];
  await harness.settle();
  expect([all.state, [...all.expected.keys()]]).toEqual(['subscribed', [0]]);
  expect(others.map(({ state }) => state)).toEqual(['failed', 'failed']);
  harness.cluster.topics.set('t', routed);
  harness.cluster.grow('t', 2);
  await harness.settle();
  expect(all.events.map(({ detail, partition }) => `${detail.kind} ${partition}`)).toEqual(['added 1']);
});

test('excluded partitions are left out, and a subscription that excludes all of them still gets new ones', async () => {
  const harness = new Harness({ partitions: 2, budget: 1e6, round: 4000 });
  const clients = [[0], [0, 1]].map((excluded) => {
    const client = harness.client();
    client.subscribe({ at: 'beginning' }, 1000, [], true, excluded);
    return client;
  });
  await harness.settle();
  expect(clients.map(({ state, expected }) => [state, ...expected.keys()])).toEqual([['subscribed', 1], ['subscribed']]);
  harness.cluster.grow('t', 3);
  await harness.settle();
  for (const { events } of clients)
    expect(events.map(({ detail, partition }) => `${detail.kind} ${partition}`)).toEqual(['added 2']);
});

test('a revoked subscription gets no later batch, and the others continue', async () => {
  const harness = new Harness({ partitions: 1, budget: 1e6, round: 4000 });
  const [revoked, kept, starting] = [harness.client(), harness.client(), harness.client()];
  const failure = { error: 'topic-authorization-failed' } as const;
  starting.subscribe({ at: 'beginning' }, 1e6, [], true);
  starting.subscriptions.revoke(() => failure);
  for (const client of [revoked, kept]) client.subscribe({ at: 'beginning' }, 1e6, [], true);
  await harness.settle();
  harness.store(0, 1, 30);
  await harness.settle();
  expect(harness.subscriptions.cursors.native.takeCounters().deliveries).toBeGreaterThan(0);
  revoked.subscriptions.revoke(() => failure);
  kept.subscriptions.revoke(() => undefined);
  // `Client.send` fails on a push for a failed partition.
  harness.store(0, 1, 30);
  harness.cluster.grow('t', 3);
  await harness.settle();
  expect(revoked.events).toMatchObject([{ partition: 0, detail: { kind: 'failed', failure } }]);
  expect([starting.state, kept.expected.get(0), harness.subscriptions.count]).toEqual(['failed', 2, 1]);
});

test('a busy partition gets all the credit that an idle one does not use', async () => {
  const harness = new Harness({ partitions: 2, budget: 1e6, round: 4000 });
  const client = harness.client();
  client.subscribe({ at: 'beginning' }, 1200, []);
  await harness.settle();
  for (const partition of [0, 1]) harness.store(partition, 1, 10);
  await harness.settle();
  for (let count = 0; count < 118; count++) harness.store(0, 1, 10);
  await harness.settle();
  expect([client.expected.get(0), client.credit]).toEqual([119, 0]);
});

test('partitions take turns when each credit covers only one batch', async () => {
  const harness = new Harness({ partitions: 3, budget: 1e6, round: 4000 });
  for (let count = 0; count < 30; count++) harness.store(count, 1, 100);
  const client = harness.client();
  client.subscribe({ at: 'beginning' }, 0, []);
  for (let count = 0; count < 9; count++) {
    client.addCredit(100);
    await harness.settle();
  }
  expect([...client.expected.values()]).toEqual([3, 3, 3]);
});
