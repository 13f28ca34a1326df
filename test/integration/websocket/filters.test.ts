import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { FilteredFeed } from '../../../ts/gateway/subscriptions/filtered-feed.js';
import { randomRuns } from '../../support/random-runs.js';
import { FilterHarness, updates, type Wanted } from './filter-harness.js';
import { TableClient } from './table-client.js';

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
const aWanted: fc.Arbitrary<Wanted> = fc.record({
  ...common,
  headers: someHeaders,
  isolation: fc.constantFrom('read_committed', 'read_uncommitted'),
});
const aTable = fc.record({
  keys: common.keys,
  credit: common.credit,
  intervalMs: fc.constantFrom(0, 100),
  last: fc.constantFrom(0, 0, 2),
});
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
  weighted(2, fc.record({ subscribe: aWanted })),
  weighted(3, fc.record({ table: aTable })),
  weighted(2, fc.record({ tableCredit: fc.constantFrom(1, 2000), of: fc.nat() })),
  weighted(1, fc.record({ sync: fc.nat() })),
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
  latestValuesSizeMax: fc.constantFrom(1, 3000, 1 << 20, 1 << 20),
  readSizeMax: fc.constantFrom(1, 300, 1 << 20),
  pushSizeMax: fc.constantFrom(60, 1 << 20),
  alwaysYields: fc.boolean(),
});

type Step = typeof aStep extends fc.Arbitrary<infer T> ? T : never;

async function take(harness: FilterHarness, tables: TableClient[], step: Step): Promise<void> {
  const { subscribers } = harness;
  const pick = (index: number) => subscribers[index % subscribers.length];
  if ('write' in step) harness.write(step.write, step.producerId);
  // So many records that a scan pauses inside the batch.
  else if ('burst' in step) harness.write(Array.from({ length: 35 }, () => step.burst).flat());
  else if ('end' in step) harness.end(step.end, step.isCommit);
  else if ('subscribe' in step) harness.subscribe(step.subscribe);
  else if ('table' in step) tables.push(new TableClient(harness, step.table));
  else if ('tableCredit' in step) tables[step.of % tables.length]?.addCredit(step.tableCredit);
  else if ('sync' in step) tables[step.sync % tables.length]?.sync();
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

test('in any order of writes, transactions, compaction, credit and pauses, subscribers and tables get what the model selects', async () => {
  const property = fc.property(someOptions, fc.array(aStep, { minLength: 20, maxLength: 90 }), async (options, steps) => {
    const harness = new FilterHarness(options);
    const tables: TableClient[] = [];
    for (const step of steps) await take(harness, tables, step);
    await harness.settle();
    tables.push(new TableClient(harness));
    const all = [...harness.subscribers, ...tables];
    for (const subscriber of all) subscriber.addCredit(1 << 24);
    for (let count = 0; count < 12; count++) await harness.passTime(200);
    for (const subscriber of all) subscriber.expectComplete();
    expect(harness.tables.usage.size).toBeLessThanOrEqual(options.latestValuesSizeMax);

    for (const subscriber of all) subscriber.subscriptions.close();
    await harness.passTime(11 * 60_000);
    await harness.passTime(2000);
    expect([...harness.subscriptions.feeds]).toEqual([]);
    expect(harness.tables.usage.size).toBe(0);
  });
  await fc.assert(property, { numRuns: randomRuns(50) });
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

test("beyond 32 overlapping filters of one subject, records are selected in that client's own turns", async () => {
  const harness = new FilterHarness();
  const subscribe = (subject: string, index: number) =>
    harness.subscribe({ subject, keys: { keys: [`own-${subject}-${index}`], prefixes: ['k'] } });
  const subscribers = Array.from({ length: 100 }, (_, index) => [subscribe('eve', index), subscribe(`${index}`, 0)]).flat();
  await harness.settle();
  harness.write(updates(50, 5));
  await harness.passTime(150);
  expect(harness.encodedCount).toBe(100 + 32);
  for (const subscriber of subscribers) subscriber.expectComplete();
});
