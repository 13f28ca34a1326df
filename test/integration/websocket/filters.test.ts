import { ok } from '@millrace/common/result';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { Access } from '../../../ts/gateway/authorization/access.js';
import { nodeQueue } from '../../../ts/gateway/requests/queue.js';
import { FilteredFeed } from '../../../ts/gateway/subscriptions/filtered-feed.js';
import { type LookupRequest, lookUpKey, RequestFlow } from '../../../ts/gateway/subscriptions/lookup.js';
import { MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { quietScheduler } from '../../support/gateway/quiet-scheduler.js';
import { randomRuns } from '../../support/random-runs.js';
import { FilterHarness, type Wanted, type Written } from './filter-harness.js';

const aKey = fc.constantFrom('a', 'a1', 'a12', 'b', 'b1', 'é', '');
const someHeaders = fc.dictionary(fc.constantFrom('h', 'hx'), fc.constantFrom('', 'x'), { noNullPrototype: true });
const aRecord = fc.record({
  key: fc.option(aKey, { freq: 10 }),
  isTombstone: fc.integer({ min: 0, max: 3 }).map((number) => number === 0),
  size: fc.constantFrom(0, 0, 0, 800),
  headers: someHeaders,
});
const common = {
  keys: fc.option(fc.record({ keys: fc.array(aKey, { maxLength: 3 }), prefixes: fc.array(aKey, { maxLength: 1 }) }), {
    nil: undefined,
  }),
  start: fc.constantFrom({ at: 'beginning' as const }, { at: 'beginning' as const }, { at: 'end' as const }),
  credit: fc.constantFrom(0, 1, 200, 1 << 20),
};
const aWanted: fc.Arbitrary<Wanted> = fc.oneof(
  fc.record({ ...common, headers: someHeaders, isolation: fc.constantFrom('read_committed', 'read_uncommitted') }),
  fc.record({ ...common, intervalMs: fc.constantFrom(0, 100) }),
);
const aProducer = fc.integer({ min: 1, max: 2 });
const weighted = <T>(weight: number, arbitrary: fc.Arbitrary<T>) => ({ weight, arbitrary });
const aStep = fc.oneof(
  weighted(
    6,
    fc.record({
      write: fc.array(aRecord, { minLength: 1, maxLength: 3 }),
      producerId: fc.option(aProducer, { freq: 2, nil: undefined }),
    }),
  ),
  weighted(1, fc.record({ burst: fc.array(aRecord, { minLength: 1, maxLength: 4 }) })),
  weighted(3, fc.record({ end: aProducer, isCommit: fc.boolean() })),
  weighted(3, fc.record({ subscribe: aWanted })),
  weighted(3, fc.record({ credit: fc.constantFrom(1, 100, 2000), of: fc.nat() })),
  weighted(1, fc.record({ flush: fc.nat() })),
  weighted(1, fc.record({ close: fc.nat() })),
  weighted(12, fc.record({ respond: fc.nat() })),
  weighted(2, fc.record({ passMs: fc.constantFrom(50, 1000) })),
  weighted(
    8,
    fc.constantFrom('turn', 'turn', 'turn', 'turn', 'settle', 'compact', 'index').map((action) => ({ action })),
  ),
);
const someOptions = fc.record({
  latestValuesSizeMax: fc.constantFrom(1, 700, 1 << 20, 1 << 20),
  readSizeMax: fc.constantFrom(1, 300, 1 << 20),
  pushSizeMax: fc.constantFrom(60, 1 << 20),
  alwaysYields: fc.boolean(),
});

type Step = typeof aStep extends fc.Arbitrary<infer T> ? T : never;

async function take(harness: FilterHarness, step: Step): Promise<void> {
  const { subscribers } = harness;
  const pick = (index: number) => subscribers[index % subscribers.length];
  if ('write' in step) harness.write(step.write, step.producerId);
  // So many records that a scan pauses inside the batch.
  else if ('burst' in step) harness.write(Array.from({ length: 35 }, () => step.burst).flat());
  else if ('end' in step) harness.end(step.end, step.isCommit);
  else if ('subscribe' in step) harness.subscribe(step.subscribe);
  else if ('credit' in step) pick(step.of)?.addCredit(step.credit);
  else if ('flush' in step) pick(step.flush)?.subscriptions.flush(7);
  else if ('close' in step) subscribers.splice(step.close % subscribers.length, 1)[0]?.subscriptions.close();
  else if ('respond' in step) harness.shard.runOne(step.respond);
  else if ('passMs' in step) harness.clock.advance(step.passMs);
  else if (step.action === 'turn') harness.takeTurn();
  else if (step.action === 'compact') harness.compact();
  else if (step.action === 'index') harness.extendIndex();
  else await harness.settle();
}

test('in any order of writes, transactions, compaction, credit and pauses, subscribers get what the model selects', async () => {
  const property = fc.asyncProperty(someOptions, fc.array(aStep, { minLength: 20, maxLength: 90 }), async (options, steps) => {
    const harness = new FilterHarness(options);
    for (const step of steps) await take(harness, step);
    await harness.settle();
    harness.subscribe({ intervalMs: 0 });
    for (const subscriber of harness.subscribers) subscriber.addCredit(1 << 24);
    await harness.passTime(1100);
    await harness.passTime(1100);
    for (const subscriber of harness.subscribers) subscriber.expectComplete();
    expect(harness.latestValuesSize).toBeLessThanOrEqual(options.latestValuesSizeMax);

    for (const subscriber of harness.subscribers) subscriber.subscriptions.close();
    await harness.passTime(6 * 60_000);
    await harness.passTime(2000);
    expect([...harness.subscriptions.feeds]).toEqual([]);
    expect(harness.latestValuesSize).toBe(0);
  });
  await fc.assert(property, { numRuns: randomRuns(50) });
});

const updates = (count: number, keysCount: number, size = 0): readonly Written[] =>
  Array.from({ length: count }, (_, index) => ({ key: `k${index % keysCount}`, size }));

test('a new table gets one record for each key, and the log is scanned only until it is indexed', async () => {
  const harness = new FilterHarness({ readSizeMax: 20_000 });
  for (let count = 0; count < 50; count++) harness.write(updates(200, 20));
  const first = harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  first.subscriptions.close();
  harness.extendIndex();
  const read = vi.spyOn(harness.shard, 'read');
  const second = harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  expect([first.received.length, second.received.length, read.mock.calls.length]).toEqual([20, 20, 0]);
  second.expectComplete();
});

test('a value that is evicted and loaded again within an interval still reaches the table', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1000 });
  const waiting = harness.subscribe({ intervalMs: 1000 });
  await harness.settle();
  harness.write([{ key: 'evicted' }, { key: 'large', size: 2000 }, { key: 'large' }]);
  await harness.settle();
  harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  await harness.passTime(1100);
  waiting.expectComplete();
});

test('a table of recently written keys does not wait for the rest of the log', async () => {
  const harness = new FilterHarness({ readSizeMax: 5000 });
  for (let count = 0; count < 50; count++) harness.write(updates(200, 20));
  harness.extendIndex();
  const table = harness.subscribe({ intervalMs: 0, keys: { keys: ['k3'], prefixes: [] } });
  await harness.settle();
  table.expectComplete();
  expect(harness.scannedSize).toBeLessThan(10_000);
});

test('tables with the same filter and interval share one batch in each interval, with one record for each key', async () => {
  const harness = new FilterHarness();
  const tables = [1, 2, 3].map(() => harness.subscribe({ intervalMs: 100, keys: { keys: ['k1', 'k2'], prefixes: [] } }));
  await harness.settle();
  for (let count = 0; count < 5; count++) {
    harness.write(updates(500, 10));
    await harness.passTime(10);
  }
  await harness.passTime(100);
  expect(tables.map(({ received }) => received.length)).toEqual([2, 2, 2]);
  expect(harness.encodedCount).toBe(1);
});

test('a subscriber that never has enough credit still gets the busiest key in every pass', async () => {
  const harness = new FilterHarness();
  const table = harness.subscribe({ intervalMs: 0, credit: 0 });
  for (let pass = 1; pass <= 5; pass++) {
    harness.write([...updates(50, 50, 100), { key: 'busy' }]);
    await harness.settle();
    table.addCredit(1 - table.credit);
    await harness.settle();
    expect(table.received.filter(({ key }) => key === 'busy')).toHaveLength(pass);
  }
});

test('a new table does not get deleted records that are still in memory', async () => {
  const harness = new FilterHarness();
  harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  harness.write([{ key: 'old' }, { key: 'new' }]);
  await harness.settle();
  harness.partition.logStart = 1;
  const table = harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  expect([...table.state.keys()]).toEqual(['new']);
});

test('a damaged batch is reported to the subscribers and is not sent with a new CRC', async () => {
  const harness = new FilterHarness();
  const subscriber = harness.subscribe({ keys: { keys: ['k'], prefixes: [] } });
  await harness.settle();
  harness.write([{ key: 'k', size: 20 }]);
  const { bytes } = harness.partition.batches[0] as { readonly bytes: Uint8Array };
  bytes[bytes.length - 5] = 0x21;
  await harness.settle();
  expect(subscriber.received).toEqual([]);
  expect(subscriber.events).toMatchObject([{ kind: 'failed', failure: { error: 'corrupt-log' } }]);
});

function lookUp(harness: FilterHarness, changes: Partial<LookupRequest> = {}) {
  const access = { checkFiltered: (_, filter) => ok(filter) } as Access;
  const request = { topic: 't', key: 'k', access, flow: new RequestFlow(), ...changes };
  return new Promise((resolve) => lookUpKey(harness.subscriptions, request, resolve));
}

test('a lookup finds a record whose tail has not arrived yet, and leaves nothing charged to the send budget', async () => {
  const harness = new FilterHarness();
  harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  harness.write([{ key: 'k' }]);
  const tails = harness.shard.pending.splice(0);
  const found = lookUp(harness);
  await harness.settle();
  harness.shard.pending.push(...tails);
  await harness.settle();
  expect(await found).toMatchObject({ value: { partition: 0 } });
  expect(harness.sendBudget.used).toBe(0);
});

/** Writes a large value, and then as many other batches as one catch-up reads. */
function writeOnePush(harness: FilterHarness): void {
  harness.write([{ key: 'k', size: 5000 }]);
  for (let count = 0; count < 16; count++) harness.write([{ key: 'other' }]);
}

test('a lookup that reads the history of its key reserves memory for one record, and counts the bytes that it scans', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1, readSizeMax: 1, pushSizeMax: 60 });
  for (let count = 0; count < 10; count++) writeOnePush(harness);
  const [queue, flow] = [nodeQueue(quietScheduler({ cluster: new MemoryCluster(), clock: harness.clock })), new RequestFlow()];
  const reserved = { count: 0, countMax: 0 };
  vi.spyOn(queue, 'tryReserveResult').mockImplementation(() => {
    reserved.countMax = Math.max(reserved.countMax, ++reserved.count);
    return () => void reserved.count--;
  });
  const found = new Promise((resolve) => queue.run(() => resolve(lookUp(harness, { flow }))));
  await harness.settle();
  expect(await found).toMatchObject({ value: { partition: 0 } });
  expect(reserved).toEqual({ count: 0, countMax: 1 });
  expect(flow.scannedSize).toBeGreaterThan(50_000);
});

test.each([{ waitingSizeMax: 1 }, { elementsMax: 1 }])(
  'a lookup that finds no memory with %o can be retried',
  async (settings) => {
    const harness = new FilterHarness({ latestValuesSizeMax: 1, readSizeMax: 1, pushSizeMax: 60 });
    for (let count = 0; count < 2; count++) writeOnePush(harness);
    const queue = nodeQueue(quietScheduler({ cluster: new MemoryCluster(), clock: harness.clock }, settings));
    const found = new Promise((resolve) => queue.run(() => resolve(lookUp(harness))));
    await harness.settle();
    expect(await found).toMatchObject({ error: { error: 'overloaded' } });
  },
);

test.each([
  [
    'fails with a retriable error if compaction has removed its record and the tombstone',
    'k',
    { error: { error: 'overloaded' } },
  ],
  ['returns its record if compaction has removed only other keys', 'other', { value: { partition: 0 } }],
])('a lookup that outlasts delete.retention.ms %s', async (_, deleted, expected) => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1, readSizeMax: 1 });
  harness.cluster.configs.set('t', { 'delete.retention.ms': '0' });
  for (const key of ['k', ...Array.from({ length: 40 }, (_, index) => `filler ${index}`)]) harness.write([{ key }]);
  harness.write([{ key: deleted, isTombstone: true }]);
  harness.write([{ key: 'last' }]);
  const flow = new RequestFlow();
  const found = lookUp(harness, { flow });
  // The first push has the key's old record.
  for (let count = 0; count < 1000 && flow.scannedSize === 0; count++) await harness.shard.runOne(0);
  harness.compact();
  harness.compact();
  await harness.settle();
  expect(await found).toMatchObject(expected);
});

test('a lookup that another deadline of the same tick has finished stops polling', async () => {
  const harness = new FilterHarness();
  const { deadlines } = harness.subscriptions;
  deadlines.add(100, { onDeadline: () => [...harness.subscriptions.feeds][0]?.fail({ error: 'internal' }) });
  const found = lookUp(harness);
  harness.clock.advance(130);
  expect(await found).toMatchObject({ ok: false });
  await harness.passTime(1000);
  expect(deadlines.count).toBe(0);
});

test('a table that leaves before its interval has ended still pays for its matches', async () => {
  const [harness, chargeFiltering] = [new FilterHarness(), vi.fn()];
  const quota = {
    pushSizeMax: Number.POSITIVE_INFINITY,
    mayPush: () => true,
    chargeSent: vi.fn(),
    filteringStepMs: 0.05,
    chargeFiltering,
  };
  const table = harness.subscribe({ intervalMs: 60_000, quota });
  await harness.settle();
  harness.write(updates(500, 5));
  await harness.settle();
  table.subscriptions.flush(7);
  await harness.settle();
  expect(chargeFiltering.mock.calls).toEqual([[0.1]]);
});

test('a lookup ends when its client has stopped waiting', async () => {
  const harness = new FilterHarness();
  harness.write([{ key: 'k' }]);
  const found = lookUp(harness, { isAbandoned: () => true });
  harness.clock.advance(200);
  await harness.settle();
  expect(await found).toMatchObject({ ok: false });
  expect(harness.subscriptions.count).toBe(0);
});

test('a record is not encoded for live subscribers that lack the credit for it', async () => {
  const harness = new FilterHarness();
  const subscriber = harness.subscribe({ keys: { keys: ['k'], prefixes: [] }, credit: 1 });
  await harness.settle();
  const encode = vi.spyOn(FilteredFeed.prototype, 'readFor');
  harness.write([{ key: 'k', size: 5000 }]);
  await harness.settle();
  subscriber.expectComplete();
  // The subscriber's own catch-up read encodes it, and is charged to its client.
  expect(encode).toHaveBeenCalledOnce();
  expect(harness.encodedCount).toBe(0);
  encode.mockRestore();
});

test('pushes report how far the feed is behind the partition', async () => {
  const harness = new FilterHarness({ readSizeMax: 1 });
  const table = harness.subscribe({ intervalMs: 0 });
  await harness.settle();
  harness.partition.tailHasBatches = false;
  for (const key of ['a', 'b', 'c']) harness.write([{ key }]);
  while (table.lagsMs.length < 3) {
    harness.shard.runOne(0);
    harness.clock.advance(100);
    await undefined;
  }
  const [first = 0] = table.lagsMs;
  expect(first).toBeGreaterThan(0);
  expect(table.lagsMs).toEqual([first, first + 100, 0]);
});

test('subscribers share the cost of their matches, and a filter whose client is over its quota is not matched', async () => {
  const harness = new FilterHarness();
  const subscribe = (key: string, allowedMs = Number.POSITIVE_INFINITY) => {
    const quota = {
      chargedMs: 0,
      filteringStepMs: 0.05,
      pushSizeMax: Number.POSITIVE_INFINITY,
      mayPush: (isFiltered = false): boolean => !isFiltered || quota.chargedMs <= allowedMs,
      chargeSent: () => undefined,
      chargeFiltering: (durationMs: number): void => {
        quota.chargedMs += durationMs;
      },
    };
    harness.subscribe({ quota, keys: { keys: [key], prefixes: ['k'] } });
    return quota;
  };
  const [alone, sharing, , limited] = [subscribe('a'), subscribe('b'), subscribe('b'), subscribe('c', 0.1)];
  for (let count = 0; count < 10; count++) {
    await harness.settle();
    harness.write(updates(250, 5));
  }
  await harness.settle();
  const shares = [alone, sharing, limited].map(({ chargedMs }) => chargedMs / alone.chargedMs);
  expect(shares).toEqual([1, expect.closeTo(0.5, 1), expect.closeTo(0.25, 0.8)]);
  for (const subscriber of harness.subscribers.slice(0, 3)) subscriber.expectComplete();
});

test.each([undefined, 0, 100])(
  "beyond 32 overlapping filters of one subject, records are selected in that client's own turns (interval %s)",
  async (intervalMs) => {
    const harness = new FilterHarness();
    const subscribe = (subject: string, index: number) =>
      harness.subscribe({ subject, intervalMs, keys: { keys: [`own-${subject}-${index}`], prefixes: ['k'] } });
    const subscribers = Array.from({ length: 100 }, (_, index) => [subscribe('eve', index), subscribe(`${index}`, 0)]).flat();
    await harness.settle();
    harness.write(updates(50, 5));
    await harness.passTime(150);
    expect(harness.encodedCount).toBe(100 + 32);
    for (const subscriber of subscribers) subscriber.expectComplete();
  },
);

test.each([60, 1 << 20])(
  'a value that is too large to send does not fail a table if it has been deleted (pushes of %i bytes)',
  async (pushSizeMax) => {
    const harness = new FilterHarness({ pushSizeMax });
    harness.write([{ key: 'large', size: 9 << 20 }]);
    harness.write(updates(5, 5));
    harness.write([{ key: 'large', isTombstone: true }]);
    const table = harness.subscribe({ intervalMs: 0 });
    await harness.settle();
    table.expectComplete();
  },
);
