import { type Isolation, offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { Start } from '../../../ts/gateway/partitions/start.js';
import { randomRuns } from '../../support/random-runs.js';
import { type Consumer, Fetcher, IsolationHarness } from './isolation-harness.js';

test('an open transaction holds committed readers back, and its marker releases them without its aborted records', async () => {
  const harness = new IsolationHarness();
  const readers = [harness.subscribe('read_committed'), new Fetcher(harness, 'read_committed').fetch()];
  const uncommitted = harness.subscribe('read_uncommitted');
  const seen = async () => {
    await harness.settle();
    return readers.map(({ offsets, position }) => ({ offsets, position }));
  };
  const both = (offsets: readonly number[], position: number) => readers.map(() => ({ offsets, position }));
  harness.write(1);
  harness.write(2, 7);
  harness.write(1, 8);
  harness.write(1);
  expect(await seen()).toEqual(both([0], 1));
  harness.end(7, false);
  expect(await seen()).toEqual(both([0], 3));
  harness.write(1, 7);
  harness.end(7, true);
  harness.end(8, true);
  expect(await seen()).toEqual(both([0, 3, 4, 6], 9));
  expect([uncommitted.offsets, harness.problems]).toEqual([[0, 1, 2, 3, 4, 6], []]);
});

test('a committed subscriber that starts at the end receives the transaction that was open then', async () => {
  const harness = new IsolationHarness();
  harness.write(2);
  harness.write(1, 7);
  const subscribers = (['read_committed', 'read_uncommitted'] as const).map((each) => harness.subscribe(each, { at: 'end' }));
  const byTime = harness.subscribe('read_committed', { at: 'timestamp', timestampMs: 3 });
  harness.write(1);
  await harness.settle();
  harness.end(7, true);
  await harness.settle();
  expect([...subscribers, byTime].map(({ start }) => start)).toEqual([2, 4, 2]);
  expect(subscribers.map(({ offsets }) => offsets)).toEqual([[2, 3], []]);
});

test('without transactions, subscribers of both isolation levels get each batch without a read', async () => {
  const harness = new IsolationHarness();
  const subscribers = [harness.subscribe('read_committed'), harness.subscribe('read_uncommitted')];
  await harness.settle();
  const read = vi.spyOn(harness.shard, 'read');
  for (let count = 0; count < 10; count++) {
    harness.write(1);
    await harness.settle();
  }
  expect(read).not.toHaveBeenCalled();
  expect(subscribers.map(({ offsets }) => offsets.length)).toEqual([10, 10]);
});

test('committed subscribers share each push of a partition with transactions', async () => {
  const harness = new IsolationHarness();
  const subscribers = Array.from({ length: 20 }, () => harness.subscribe('read_committed'));
  await harness.settle();
  for (const isCommit of [true, false, true]) {
    harness.write(1, 7);
    await harness.settle();
    harness.end(7, isCommit);
    await harness.settle();
  }
  expect(subscribers.map(({ offsets }) => offsets)).toEqual(subscribers.map(() => [0, 4]));
  expect(harness.subscriptions.cursors.native.takeCounters()).toMatchObject({ publishes: 3, deliveries: 60 });
});

test('a feed finds a transaction that began and was aborted between two tails without batches', async () => {
  const harness = new IsolationHarness();
  harness.partition.tailHasBatches = false;
  const subscribers = [harness.subscribe('read_committed'), harness.subscribe('read_uncommitted')];
  await harness.settle();
  harness.write(1, 7);
  harness.end(7, false);
  harness.write(1);
  await harness.settle();
  expect(subscribers.map(({ offsets }) => offsets)).toEqual([[2], [0, 2]]);
});

test('a committed subscriber without credit stops at a transaction that opened meanwhile', async () => {
  const harness = new IsolationHarness();
  const live = harness.subscribe('read_committed');
  const starved = harness.subscribe('read_committed', { at: 'beginning' }, 0);
  await harness.settle();
  harness.write(1);
  await harness.settle();
  harness.write(1, 7);
  harness.shard.runAll();
  live.subscriptions.close();
  starved.addCredit(1 << 20);
  await harness.settle();
  expect([starved.offsets, starved.position]).toEqual([[0], 1]);
});

interface ModelState {
  readonly harness: IsolationHarness;
  readonly fetchers: Consumer[];
}

function stepOf<T extends unknown[]>(
  weight: number,
  name: string,
  values: fc.Arbitrary<T>,
  apply: (run: ModelState, ...values: T) => unknown,
) {
  const arbitrary = values.map((each) => ({
    apply: (run: ModelState) => apply(run, ...each),
    toString: () => `${name} ${JSON.stringify(each)}`,
  }));
  return { weight, arbitrary };
}

const isolation = fc.constantFrom<Isolation>('read_committed', 'read_committed', 'read_uncommitted');
const count = fc.integer({ min: 1, max: 3 });
const producer = fc.nat(2);
const index = fc.nat(20);
const startOf = (kind: number, at: number): Start =>
  kind < 2 ? { at: kind === 0 ? 'beginning' : 'end' } : { at: 'offset', offset: offset(at) };

const step = fc.oneof(
  stepOf(5, 'write', fc.tuple(count), ({ harness }, records) => harness.write(records)),
  stepOf(4, 'write in transaction', fc.tuple(count, producer), ({ harness }, records, id) => harness.write(records, id)),
  stepOf(6, 'end', fc.tuple(producer, fc.boolean()), ({ harness }, id, isCommit) => harness.end(id, isCommit)),
  stepOf(10, 'run', fc.tuple(index), ({ harness }, at) => harness.shard.runOne(at)),
  stepOf(4, 'settle', fc.tuple(), ({ harness }) => harness.settle()),
  stepOf(2, 'compact', fc.tuple(index), ({ harness }, at) => harness.compact(at)),
  stepOf(1, 'tails have batches', fc.tuple(fc.boolean()), ({ harness }, tailHasBatches) =>
    Object.assign(harness.partition, { tailHasBatches }),
  ),
  stepOf(
    3,
    'subscribe',
    fc.tuple(isolation, fc.nat(2), index, fc.constantFrom(0, 200, 1 << 20)),
    ({ harness }, level, kind, at, credit) => harness.subscribe(level, startOf(kind, at % (harness.partition.end + 1)), credit),
  ),
  stepOf(1, 'fetch', fc.tuple(isolation), ({ harness, fetchers }, level) => fetchers.push(new Fetcher(harness, level).fetch())),
  stepOf(3, 'credit', fc.tuple(index, fc.nat(500)), ({ harness: { subscribers } }, at, size) =>
    subscribers[at % subscribers.length]?.addCredit(size),
  ),
  stepOf(1, 'unsubscribe', fc.tuple(index), ({ harness: { subscribers } }, at) =>
    subscribers.splice(at, 1)[0]?.subscriptions.close(),
  ),
);

test('in any order of transactions, compaction and responses, each reader gets exactly what its isolation level allows', async () => {
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), async (steps) => {
    const run: ModelState = { harness: new IsolationHarness(), fetchers: [] };
    const { harness } = run;
    for (const { apply } of steps) await apply(run);
    for (const subscriber of harness.subscribers) subscriber.addCredit(1 << 20);
    await harness.settle();
    expect(harness.problems).toEqual([]);
    const { lastStable, end } = harness.partition;
    for (const consumer of [...harness.subscribers, ...run.fetchers]) {
      const { offsets, position, start = Number.NaN } = consumer;
      const expected = harness.expectedOf(consumer);
      // It may also have records that were compacted later.
      expect(offsets.filter((each) => expected.includes(each))).toEqual(expected);
      expect(offsets).toEqual([...new Set(offsets)].sort((a, b) => a - b));
      expect(position).toBe(Math.max(start, consumer.isolation === 'read_committed' ? lastStable : end));
    }
  });
  await fc.assert(property, { numRuns: randomRuns(100) });
});
