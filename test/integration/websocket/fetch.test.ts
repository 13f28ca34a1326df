import type { Clock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { Offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import type { FetchResult } from '../../../ts/gateway/operations/fetch-types.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { routedTopic } from './routed-topic.js';

const memorySize = 1000;

/** A `Fetch` over one in-memory shard, which responds only when the test lets it. */
class Harness {
  readonly shard = new MemoryShard();
  readonly tails = new Tails();
  readonly memory = new Semaphore(memorySize);
  readonly calls = new ShardCalls(this.shard, { sizeMax: 1 << 20, countMax: 100 });
  readonly results: FetchResult[] = [];
  isBorrowed = false;
  #now = 0;
  readonly deadlines: Deadlines;
  readonly fetch: Fetch;
  #timers: { readonly at: number; readonly callback: () => void }[] = [];

  constructor() {
    const clock: Clock = {
      monotonicMs: () => this.#now,
      wallMs: () => this.#now,
      after: (ms, callback) => {
        const timer = { at: this.#now + ms, callback };
        this.#timers.push(timer);
        return () => {
          this.#timers = this.#timers.filter((one) => one !== timer);
        };
      },
    };
    this.deadlines = new Deadlines(clock);
    this.fetch = new Fetch({
      tails: this.tails,
      deadlines: this.deadlines,
      memory: this.memory,
      sizeMax: 400,
      waitingMax: 10,
    });
  }

  routed(handle: number) {
    return { ...routedTopic(handle), calls: this.calls };
  }

  start(sizeMin: number, waitMs = 1000, offsets: readonly number[] = [0, 0], sizeMax = 200): () => void {
    const entries = offsets.map((offset, handle) => ({ routed: this.routed(handle), offset: offset as Offset, sizeMax }));
    return this.fetch.start({ entries, sizeMax: 400, sizeMin, waitMs, isBorrowed: this.isBorrowed }, (result) =>
      this.results.push(result),
    );
  }

  /** Appends a 100-byte batch whose tail notification includes the batch. */
  grow(handle: number): void {
    this.shard.store(handle, 1, new Uint8Array(100));
  }

  append(handle: number, size = 100): void {
    const partition = this.shard.partition(handle);
    const base = partition.end;
    partition.batches.push({ base, next: base + 1, leaderEpoch: 1, timestampMs: 0, bytes: new Uint8Array(size) });
    partition.watcher?.(partition.ends);
  }

  runOne(): void {
    this.shard.pending.shift()?.run();
  }

  /** Completes the shard's pending calls and returns how many there were of each kind. */
  runPending(): Readonly<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const { kind, run } of this.shard.pending.splice(0)) {
      counts[kind] = (counts[kind] ?? 0) + 1;
      run();
    }
    return counts;
  }

  /** Releases the latest result and returns the end offset of each entry's batches in it. */
  takeEndOffsets(): readonly (number | undefined)[] {
    const latest = this.results.pop();
    latest?.release();
    return latest?.results.map((result) => (result.ok ? result.value.batches?.next : -1)) ?? [];
  }

  settle(): void {
    for (let steps = 0; this.shard.pending.length > 0 && steps < 1000; steps++) this.runOne();
  }

  advanceTime(ms: number): void {
    this.#now += ms;
    const due = this.#timers.filter(({ at }) => at <= this.#now);
    this.#timers = this.#timers.filter(({ at }) => at > this.#now);
    for (const { callback } of due) callback();
  }

  /** Whether the whole memory budget is free. */
  get isMemoryFree(): boolean {
    let isFree = false;
    const probe = () => {
      isFree = true;
    };
    // Reserve in two steps, so that the second has to wait if even one byte is still in use.
    this.memory.reserve(1, () => this.memory.reserve(memorySize - 1, probe));
    if (isFree) this.memory.release(memorySize);
    return isFree;
  }
}

test('responds once and leaks no memory if an already watched partition grows during a pass', () => {
  const harness = new Harness();
  // Both partitions are already followed, so a new follower gets their offsets synchronously.
  for (const handle of [0, 1])
    harness.tails.follow(harness.routed(handle), { onOpened: () => undefined, onTail: () => undefined });
  harness.settle();
  harness.start(250);
  harness.runOne();
  for (const handle of [0, 1]) harness.append(handle);
  harness.runOne();
  for (const handle of [0, 1]) harness.append(handle);
  harness.settle();
  expect(harness.results.length).toBe(1);
  for (const result of harness.results) result.release();
  expect(harness.isMemoryFree).toBe(true);
  harness.advanceTime(5000);
  harness.settle();
  expect(harness.results.length).toBe(1);
});

test('does not wait when the minimum size exceeds what a partition may return', () => {
  const harness = new Harness();
  for (let count = 0; count < 5; count++) harness.append(0);
  harness.start(250, 1000, [0], 250);
  harness.settle();
  expect(harness.takeEndOffsets()).toEqual([2]);
});

test('responds as soon as the response is full, and a cancelled wait completes once and holds no memory', () => {
  const harness = new Harness();
  for (let count = 0; count < 3; count++) for (const handle of [0, 1]) harness.append(handle);
  // 400 of the 600 bytes fit, and the minimum size can never be reached.
  harness.start(100_000);
  harness.settle();
  expect(harness.results.length).toBe(1);
  harness.results.pop()?.release();
  const cancel = harness.start(100_000, 60_000);
  harness.settle();
  expect(harness.results.length).toBe(1);
  harness.results.pop()?.release();
  cancel();
  const empty = new Harness();
  const cancelWait = empty.start(1, 60_000);
  empty.settle();
  expect([empty.results.length, empty.fetch.waiting.size, empty.tails.count]).toEqual([0, 1, 2]);
  cancelWait();
  cancelWait();
  empty.fetch.completeAll();
  empty.advanceTime(100_000);
  empty.settle();
  expect([empty.results.length, empty.fetch.waiting.size, empty.deadlines.count]).toEqual([1, 0, 0]);
  for (const result of empty.results) result.release();
  expect([harness.isMemoryFree, empty.isMemoryFree]).toEqual([true, true]);
});

test('a repeated fetch waits without reading, then reads only the partitions that grew', () => {
  const harness = new Harness();
  harness.start(1);
  expect(harness.runPending()).toEqual({ hold: 2 });
  expect(harness.runPending()).toEqual({ watch: 2 });
  harness.grow(1);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.runPending()).toEqual({ hold: 1 });
  expect(harness.takeEndOffsets()).toEqual([undefined, 1]);
  // From now on, the offsets are known from the watches.
  harness.start(150, 1000, [0, 1]);
  expect(harness.shard.pending).toEqual([]);
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.shard.pending).toEqual([]);
  harness.grow(1);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.runPending()).toEqual({ hold: 2 });
  expect(harness.takeEndOffsets()).toEqual([1, 2]);
  // Nothing arrived, so the response uses the cached offsets.
  harness.start(1, 1000, [1, 2]);
  harness.advanceTime(1100);
  expect([harness.shard.pending.length, harness.results[0]?.results]).toEqual([
    0,
    [1, 2].map((highWatermark) => ({
      ok: true,
      value: { logStart: 0, lastStable: highWatermark, highWatermark, batches: undefined },
    })),
  ]);
  expect(harness.takeEndOffsets()).toEqual([undefined, undefined]);
  // A fetch that does not wait ignores cached offsets.
  harness.start(1, 0, [1, 2]);
  expect(harness.runPending()).toEqual({ hold: 2 });
  harness.takeEndOffsets();
  for (const count of [2, 2, 0]) {
    expect(harness.tails.count).toBe(count);
    harness.tails.sweep();
  }
  expect([harness.isMemoryFree, harness.tails.count]).toEqual([true, 0]);
});

test('wakes a waiting fetch for data that arrives between a read and the watch, or during other reads', () => {
  const late = new Harness();
  late.start(1);
  expect(late.runPending()).toEqual({ hold: 2 });
  late.grow(0);
  expect(late.runPending()).toEqual({ watch: 2 });
  expect(late.runPending()).toEqual({ hold: 1 });
  expect(late.takeEndOffsets()).toEqual([1, undefined]);
  // One partition's offsets are cached, and it grows while the other is being read.
  const harness = new Harness();
  harness.tails.follow(harness.routed(0), { onOpened: () => undefined, onTail: () => undefined });
  harness.settle();
  harness.start(1);
  harness.grow(0);
  harness.shard.runOne(1);
  expect(harness.runPending()).toEqual({ hold: 1 });
  expect(harness.shard.pending.map(({ kind }) => kind)).toEqual(['watch', 'hold']);
  harness.settle();
  expect(harness.takeEndOffsets()).toEqual([1, undefined]);
});

test('reports a change of only the log start offset within ten sweeps', () => {
  const harness = new Harness();
  for (const handle of [0, 1]) harness.grow(handle);
  const starts = () => harness.results.pop()?.results.map((result) => result.ok && result.value.logStart);
  const runFetch = () => {
    harness.start(1, 1000, [1, 1]);
    harness.settle();
    harness.advanceTime(1100);
    harness.settle();
  };
  runFetch();
  expect(starts()).toEqual([0, 0]);
  for (const handle of [0, 1]) harness.shard.partition(handle).logStart = 1;
  runFetch();
  expect(starts()).toEqual([0, 0]);
  for (let sweeps = 0; sweeps < 10; sweeps++) {
    runFetch();
    starts();
    harness.tails.sweep();
    harness.settle();
  }
  runFetch();
  expect(starts()).toEqual([1, 1]);
});

test('stops reading when the response is nearly full, and looks up the remaining partitions concurrently', () => {
  const harness = new Harness();
  const offsets = Array.from({ length: 12 }, () => 0);
  for (const handle of offsets.keys()) harness.append(handle, 190);
  harness.start(100_000, 60_000, offsets);
  expect(harness.runPending()).toEqual({ hold: 2, watch: 10 });
  expect(harness.shard.pending).toEqual([]);
  const [response] = harness.results;
  expect(response?.results.map((result) => result.ok && [result.value.highWatermark, result.value.batches?.size])).toEqual([
    [1, 190],
    [1, 190],
    ...offsets.slice(2).map(() => [1, undefined]),
  ]);
  harness.takeEndOffsets();
  // If no more data exists, a nearly full response still waits for its minimum size.
  const empty = new Harness();
  for (const handle of [0, 1]) empty.append(handle, 190);
  empty.start(400, 1000, [0, 0, 0]);
  empty.settle();
  expect(empty.results).toEqual([]);
  empty.advanceTime(1100);
  empty.settle();
  expect(empty.takeEndOffsets()).toEqual([1, 1, undefined]);
  expect([harness.isMemoryFree, empty.isMemoryFree]).toEqual([true, true]);
});

test('a lagging consumer gets current offsets for partitions that do not fit, without repeated lookups', () => {
  const harness = new Harness();
  // The consumer is caught up on the last partition.
  const offsets = [...Array.from({ length: 11 }, () => 0), 1];
  for (const handle of offsets.keys()) harness.append(handle, 190);
  const runFetch = (waitMs: number) => {
    harness.start(1, waitMs, offsets);
    const calls = harness.runPending();
    const ends = harness.results.at(-1)?.results.map((result) => result.ok && result.value.highWatermark);
    harness.takeEndOffsets();
    return [calls, ends?.slice(-2)];
  };
  expect(runFetch(1000)).toEqual([{ hold: 2, watch: 10 }, [1, 1]]);
  expect(runFetch(1000)).toEqual([{ hold: 2 }, [1, 1]]);
  for (const handle of [10, 11]) harness.append(handle, 190);
  expect(runFetch(1000)).toEqual([{ hold: 2 }, [2, 2]]);
  for (let sweeps = 0; sweeps < 2; sweeps++) harness.tails.sweep();
  harness.settle();
  expect(harness.tails.count).toBe(0);
  // A fetch that does not wait gets current offsets and leaves no watch open.
  expect(runFetch(0)).toEqual([{ hold: 2, describe: 10 }, [2, 2]]);
  expect([harness.tails.count, harness.isMemoryFree]).toEqual([0, true]);
});

test('looks up any number of partitions in one round if they became watched in the meantime', () => {
  const harness = new Harness();
  const offsets = Array.from({ length: 2000 }, () => 0);
  harness.grow(1999);
  harness.start(1, 1000, offsets);
  const firstRound = harness.shard.pending.splice(0);
  for (let handle = firstRound.length; handle < offsets.length; handle++)
    harness.tails.peek(harness.routed(handle), () => undefined);
  harness.runPending();
  for (const { run } of firstRound) run();
  expect([harness.runPending(), harness.runPending(), harness.runPending()]).toEqual([{ hold: 2 }, { hold: 1 }, {}]);
  expect(harness.takeEndOffsets()).toEqual([...offsets.slice(1).map(() => undefined), 1]);
});

test('looks up many empty partitions in bulk instead of reading them in turn', () => {
  const harness = new Harness();
  const offsets = Array.from({ length: 600 }, () => 0);
  harness.grow(599);
  harness.start(1, 1000, offsets);
  // Each round has as many reads as could fill the response, plus lookups for the next partitions.
  expect(harness.runPending()).toEqual({ hold: 2, watch: 256 });
  expect(harness.runPending()).toEqual({ hold: 2, watch: 256 });
  expect(harness.runPending()).toEqual({ hold: 2, watch: 82 });
  expect(harness.runPending()).toEqual({ hold: 1 });
  expect(harness.takeEndOffsets()).toEqual([...offsets.slice(1).map(() => undefined), 1]);
  expect(harness.isMemoryFree).toBe(true);
});

const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('grow' as const), handle: fc.nat(2) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('run' as const), handle: fc.nat(3) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom('fetch', 'start', 'settle', 'advance-time', 'sweep', 'forget', 'follow', 'jump'),
      handle: fc.nat(2),
    }),
  },
);

/** A consumer of three partitions with at most one fetch in flight. */
class Reader extends Harness {
  readonly #positions = [0, 0, 0];
  isFetching = false;
  /** Whether the current fetch accepts any amount of data. */
  #isEager = false;
  readonly #followed = new Set<number>();

  run({ kind, handle }: { readonly kind: string; readonly handle: number }): void {
    if (kind === 'grow') this.grow(handle);
    else if (kind === 'run') for (let left = handle; left > 0; left--) this.runOne();
    // Completes a call out of order, as if it came from another shard.
    else if (kind === 'jump') this.shard.runOne(handle);
    else if (kind === 'fetch') this.#runFetch(1, 1000);
    else if (kind === 'start') this.#runFetch(handle * 120, handle * 500);
    else if (kind === 'settle') this.#settle();
    else if (kind === 'advance-time') this.advanceTime(600);
    else if (kind === 'sweep') this.tails.sweep();
    else if (kind === 'follow') this.#follow(handle);
    // Toggles whether the partition's tails include their batches.
    else this.shard.partition(handle).tailHasBatches = !this.shard.partition(handle).tailHasBatches;
    this.#receive();
  }

  #runFetch(sizeMin: number, waitMs: number): void {
    if (this.isFetching) return;
    this.isFetching = true;
    this.#isEager = sizeMin <= 1;
    this.start(sizeMin, waitMs, [...this.#positions]);
    this.#receive();
  }

  /** Completes all calls and checks that no fetch is waiting for data that already exists. */
  #settle(): void {
    this.settle();
    this.#receive();
    if (this.isFetching && this.#isEager) expect(this.#positions).toEqual(this.#ends);
  }

  get #ends(): readonly number[] {
    return [0, 1, 2].map((handle) => this.shard.partition(handle).end);
  }

  /** Adds another follower of the partition. */
  #follow(handle: number): void {
    if (this.#followed.has(handle)) return;
    this.#followed.add(handle);
    this.tails.follow(this.routed(handle), { onOpened: () => undefined, onTail: () => undefined });
  }

  #receive(): void {
    const latest = this.results.pop();
    if (latest === undefined) return;
    this.isFetching = false;
    for (const [handle, result] of latest.results.entries()) {
      if (!result.ok) throw new Error(result.error.error);
      const { batches, highWatermark, logStart } = result.value;
      const partition = this.shard.partition(handle);
      expect([logStart, highWatermark <= partition.end]).toEqual([0, true]);
      if (batches === undefined) continue;
      expect([batches.base, batches.size]).toEqual([this.#positions[handle], (batches.next - batches.base) * 100]);
      this.#positions[handle] = batches.next;
    }
    latest.release();
  }

  /**
   * Completes everything in flight, then checks that all remaining data arrives without waiting and that new data wakes the
   * next fetch.
   */
  finish(): void {
    this.#settle();
    this.advanceTime(10_000);
    this.settle();
    this.#receive();
    expect(this.isFetching).toBe(false);
    for (let steps = 0; !this.isFetching; steps++) {
      expect(steps).toBeLessThan(500);
      this.#runFetch(1, 1000);
      this.#settle();
    }
    this.grow(1);
    this.#settle();
    expect([this.isFetching, this.fetch.waiting.size, this.deadlines.count]).toEqual([false, 0, 0]);
    expect(this.isMemoryFree).toBe(true);
  }
}

test('in any event order, a consumer gets every batch once, waits only when caught up and is woken by new data', async () => {
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const reader = new Reader();
    for (const each of steps) reader.run(each);
    reader.finish();
  });
  await fc.assert(property, { numRuns: 300 });
});

test('returns an oversized batch alone once memory for it is available', () => {
  const harness = new Harness();
  for (const handle of [0, 1]) harness.append(handle, 300);
  // Most of the budget is in use. The requested size would fit, but the actual batch does not.
  harness.memory.reserve(800, () => undefined);
  harness.start(1, 1000, [0, 0], 20);
  harness.settle();
  expect(harness.results.length).toBe(0);
  harness.memory.release(800);
  harness.settle();
  expect(harness.results.length).toBe(1);
  const [first, second] = harness.results[0]?.results ?? [];
  expect(first).toMatchObject({ ok: true, value: { highWatermark: 1, batches: { size: 300 } } });
  expect(second).toMatchObject({ ok: true, value: { highWatermark: 1, batches: undefined } });
  for (const result of harness.results) result.release();
  expect(harness.isMemoryFree).toBe(true);
});

test('does not starve an oversized batch when other partitions always have data', () => {
  const harness = new Harness();
  harness.append(0, 300);
  for (let count = 0; count < 4; count++) harness.append(1, 100);
  harness.start(1);
  harness.settle();
  expect(harness.results[0]?.results).toMatchObject([
    { value: { highWatermark: 1, batches: { size: 300 } } },
    { value: { highWatermark: 4, batches: undefined } },
  ]);
  harness.takeEndOffsets();
  expect(harness.isMemoryFree).toBe(true);
});

test('returns an oversized batch alone, never holding more memory than was reserved', () => {
  const harness = new Harness();
  const offsets = Array.from({ length: 12 }, () => 0);
  for (const handle of offsets.keys()) harness.append(handle, handle === 0 ? 300 : 190);
  harness.start(1, 1000, offsets);
  harness.settle();
  expect(harness.takeEndOffsets()).toEqual([1, ...offsets.slice(1).map(() => undefined)]);
  expect(harness.isMemoryFree).toBe(true);
});

test('returns the first batch without looking for a smaller one when every batch exceeds the response size', () => {
  const harness = new Harness();
  const offsets = Array.from({ length: 12 }, () => 0);
  for (const handle of offsets.keys()) harness.append(handle, 450);
  harness.start(1, 1000, offsets, 450);
  expect(harness.runPending()).toEqual({ hold: 1, watch: 11 });
  expect(harness.runPending()).toEqual({ hold: 1 });
  expect(harness.takeEndOffsets()).toEqual([1, ...offsets.slice(1).map(() => undefined)]);
  expect([harness.shard.pending, harness.isMemoryFree]).toEqual([[], true]);
  // The same holds when looking up the remaining partitions takes several rounds.
  const large = new Harness();
  const many = Array.from({ length: 300 }, () => 0);
  for (const handle of many.keys()) large.append(handle, 450);
  large.start(1, 1000, many, 450);
  expect(large.runPending()).toEqual({ hold: 1, watch: 256 });
  expect(large.runPending()).toEqual({ watch: 43 });
  expect(large.runPending()).toEqual({ hold: 1 });
  expect(large.takeEndOffsets().filter((next) => next !== undefined)).toEqual([1]);
});

test('returns an oversized batch with others if the reservation covers it', () => {
  const harness = new Harness();
  harness.append(0, 50);
  harness.append(1, 250);
  harness.start(1, 1000, [0, 0], 150);
  harness.settle();
  expect(harness.results[0]?.results).toMatchObject([
    { value: { batches: { size: 50 } } },
    { value: { batches: { size: 250 } } },
  ]);
  for (const result of harness.results) result.release();
  expect(harness.isMemoryFree).toBe(true);
});

test('a fetch that waits for more data releases the batches that it has read', () => {
  const harness = new Harness();
  harness.grow(0);
  harness.start(150, 1000, [0]);
  harness.settle();
  expect([harness.fetch.waiting.size, harness.shard.heldSize, harness.isMemoryFree]).toEqual([1, 0, true]);
  harness.grow(0);
  harness.settle();
  expect([harness.shard.heldSize, harness.takeEndOffsets(), harness.shard.heldSize]).toEqual([200, [2], 0]);
});

test('serves a borrowed fetch from the tail, and reads if the tail is too large, too small or evicted', () => {
  const harness = new Harness();
  harness.isBorrowed = true;
  harness.grow(0);
  harness.start(1, 1000, [0]);
  expect(harness.runPending()).toEqual({ read: 1 });
  expect(harness.takeEndOffsets()).toEqual([1]);
  harness.start(1, 1000, [1]);
  harness.settle();
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect([harness.shard.pending, harness.takeEndOffsets()]).toEqual([[], [2]]);
  // The tail is larger than the requested maximum.
  harness.start(1, 1000, [2], 50);
  harness.settle();
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.runPending()).toEqual({ read: 1 });
  harness.settle();
  expect(harness.takeEndOffsets()).toEqual([3]);
  // The tail is smaller than the requested minimum.
  harness.start(150, 1000, [3]);
  harness.settle();
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.results).toEqual([]);
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.runPending()).toEqual({ read: 1 });
  expect(harness.takeEndOffsets()).toEqual([5]);
  // The tail's batches were evicted from memory.
  harness.start(1, 1000, [5]);
  harness.settle();
  harness.shard.partition(0).tailHasBatches = false;
  harness.grow(0);
  expect(harness.runPending()).toEqual({ tail: 1 });
  expect(harness.runPending()).toEqual({ read: 1 });
  expect(harness.takeEndOffsets()).toEqual([6]);
  expect(harness.isMemoryFree).toBe(true);
});

test('responses shrink as slow consumers hold more of the fetch memory, so that later fetches need not wait', () => {
  const harness = new Harness();
  const [memory, sizeMax] = [new Semaphore(32 << 20), 8 << 20];
  const fetch = new Fetch({ ...harness.fetch.ports, memory, sizeMax });
  const entries = [{ routed: harness.routed(0), offset: 0 as Offset, sizeMax }];
  for (let count = 0; count < 10; count++) fetch.start({ entries, sizeMax, sizeMin: 1, waitMs: 0 }, () => undefined);
  expect([harness.shard.pending.length, memory.hasWaiting]).toEqual([10, false]);
});
