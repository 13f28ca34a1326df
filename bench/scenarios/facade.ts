// Appends through the TypeScript façade that a shard uses, and counts the calls between JavaScript and Rust and the system
// calls.
// ```
// node dist/bench/scenarios/facade.js --directory DIR --case CASE [--quick]
// ```
import { existsSync } from 'node:fs';
import type { LogEvents, LogStore as Store, StoreCounters } from '../../ts/native/log.js';
import type { RingWriter as Writer } from '../../ts/ring/writer.js';
import { markers } from '../harness/counters.js';
import { parseScenarioContext } from '../harness/scenario.js';

// The compiled file is in dist/bench/scenarios. The modules under test are imported as types and loaded from dist at run time.
const dist = new URL('../../', import.meta.url);
const load = (path: string): Promise<unknown> => import(new URL(path, dist).href);
const { DataDirectory, LogStore } = (await load('native/log.js')) as typeof import('../../ts/native/log.js');
const { initialiseRing } = (await load('native/ring.js')) as typeof import('../../ts/native/ring.js');
const { watchEvent } = (await load('native/wakeup.js')) as typeof import('../../ts/native/wakeup.js');
const { crc32c } = (await load('native/codec.js')) as typeof import('../../ts/native/codec.js');
const { allocateRing, ringBytes } = (await load('ring/memory.js')) as typeof import('../../ts/ring/memory.js');
const { RingWriter } = (await load('ring/writer.js')) as typeof import('../../ts/ring/writer.js');
const { noDoorbell, Wakeup } = (await load('ring/wakeup.js')) as typeof import('../../ts/ring/wakeup.js');
const { BatchPlan } = (await load('wire/records/build.js')) as typeof import('../../ts/wire/records/build.js');

const partitionsCount = 8;
const windowSize = 4 << 20;
const batchSizes = new Map([
  ['64 KiB batches', 64 << 10],
  ['1 KiB batches', 1 << 10],
]);
const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };

/**
 * A closed-loop producer and a shard on one thread. It keeps as many bytes in flight as the window allows, round-robin over
 * the partitions.
 */
class ClosedLoopProducer implements LogEvents {
  readonly #store: Store;
  readonly #writer: Writer;
  readonly #handles: readonly number[];
  readonly #batch: Uint8Array;
  readonly #wakeup = new Wakeup(() => this.#tick());
  #nextRequestId = 0;
  #acknowledged = 0;
  #wanted = 0;
  #onIdle: () => void = () => undefined;
  /** Calls from Rust into JavaScript. The event loop's wake-up is the only one. */
  callbacks = 0;

  constructor(store: Store, writer: Writer, handles: readonly number[], batch: Uint8Array) {
    this.#store = store;
    this.#writer = writer;
    this.#handles = handles;
    this.#batch = batch;
  }

  /** Appends `count` batches and resolves when all are acknowledged. */
  async append(count: number): Promise<void> {
    this.#wanted += count;
    const watch = watchEvent(this.#store.wakeupDescriptor(), () => {
      this.callbacks += 1;
      this.#wakeup.wake();
    });
    // Stands in for a shard's timers.
    const timer = setInterval(() => this.#wakeup.wake(), 20);
    await new Promise<void>((resolve) => {
      this.#onIdle = resolve;
      this.#wakeup.wake();
    });
    clearInterval(timer);
    watch.close();
  }

  stop(): void {
    this.#wakeup.stop();
  }

  #tick(): boolean {
    this.#feed();
    const hasMore = this.#store.tick(this);
    if (this.#acknowledged === this.#wanted) this.#onIdle();
    return hasMore;
  }

  #feed(): void {
    const size = this.#batch.length;
    while (this.#nextRequestId < this.#wanted && (this.#nextRequestId - this.#acknowledged + 1) * size <= windowSize) {
      const claim = this.#writer.claim(size);
      if (claim < 0) return;
      this.#writer.data.set(this.#batch, claim);
      this.#writer.publish(claim, this.#handles[this.#nextRequestId % this.#handles.length] ?? 0, 0, this.#nextRequestId);
      this.#nextRequestId += 1;
    }
  }

  appended(): void {
    this.#acknowledged += 1;
    // The current tick is about to end, so schedule another to refill the window.
    this.#wakeup.wake();
  }

  done(): void {
    this.#wakeup.wake();
  }

  rejected(): void {
    throw new Error('an append was rejected');
  }

  controlFailed(): void {
    throw new Error('failed to create a partition');
  }

  read(): void {
    throw new Error('unexpected read event');
  }

  found(): void {
    throw new Error('unexpected search event');
  }

  offline(): void {
    throw new Error('the disk failed');
  }
}

interface Snapshot {
  readonly counters: StoreCounters;
  readonly callbacks: number;
  readonly atMs: number;
}

async function main(): Promise<void> {
  const { directory, case: requestedCase, isQuick } = parseScenarioContext();
  const caseName = requestedCase === '' ? '64 KiB batches' : requestedCase;
  const batchSize = batchSizes.get(caseName);
  if (batchSize === undefined) throw new Error(`unknown case "${caseName}"`);
  const measurement = await measure(directory, batchSize, (isQuick ? 64 : 512) << 20);
  console.log(
    JSON.stringify({ scenario: 'facade', case: caseName, ack: 'stable media', sync: 'linked fdatasync', ...measurement }),
  );
}

async function measure(data: string, batchSize: number, size: number): Promise<Readonly<Record<string, number>>> {
  const directory = orThrow(DataDirectory.open({ data, shards: 1, journalSize: 128 << 20, batchSizeMax: 1 << 20, clock }));
  const store = orThrow(LogStore.open(directory.id, 0, clock));
  const memory = allocateRing(initialiseRing, { capacity: 64 << 20 });
  orThrow(store.attachRing(ringBytes(memory)));
  const topic = orThrow(directory.ensureTopic('bench', partitionsCount, { durability: 'fsync' }));
  const config = topic.settings;
  const leaderEpoch = directory.report.incarnation;
  const wanted = Array.from({ length: partitionsCount }, (_, index) => ({ topic: topic.id, index, leaderEpoch, config }));
  const handles = orThrow(store.createPartitions(0, wanted));
  const load = new ClosedLoopProducer(store, new RingWriter(memory, noDoorbell), handles, batchOf(batchSize));
  const now = (): Snapshot => ({ counters: store.counters(), callbacks: load.callbacks, atMs: performance.now() });
  const count = Math.ceil(size / batchSize);
  // Warm up, because the journal file grows on first use.
  await load.append(Math.ceil(count / 4));
  const descriptor = store.wakeupDescriptor();
  existsSync(markers.begin);
  const before = now();
  await load.append(count);
  const after = now();
  existsSync(markers.end);
  const measurement = { ...measurementBetween(before, after, batchSize), wakeup_descriptor: descriptor };
  load.stop();
  store.close(load);
  directory.close();
  return measurement;
}

function measurementBetween(before: Snapshot, after: Snapshot, batchSize: number): Readonly<Record<string, number>> {
  const increase = (name: keyof StoreCounters) => after.counters[name] - before.counters[name];
  const batches = increase('appendedBatches');
  const mb = (batches * batchSize) / 1e6;
  // Subtract the call that read the counters.
  const calls = increase('crossings') - 1;
  const callbacks = after.callbacks - before.callbacks;
  return {
    ours_mb_per_s: (mb * 1000) / (after.atMs - before.atMs),
    crossings_per_mb: (calls + callbacks) / mb,
    calls_per_mb: calls / mb,
    callbacks_per_mb: callbacks / mb,
    crossings_per_batch: (calls + callbacks) / batches,
    system_calls_per_commit: increase('systemCalls') / increase('commits'),
    batches_per_commit: batches / increase('commits'),
    turns_per_commit: increase('turns') / increase('commits'),
    crossings_so_far: after.counters.crossings,
    system_calls: increase('systemCalls'),
    commits: increase('commits'),
    calls,
    callbacks,
  };
}

/** Builds a single-record batch of exactly `size` bytes. */
function batchOf(size: number): Uint8Array {
  const planOf = (valueSize: number) => new BatchPlan([{ timestamp: Date.now(), key: null, value: new Uint8Array(valueSize) }]);
  const overhead = planOf(size).size - size;
  // The record's own length field may be a byte shorter for the smaller value.
  const plan = [overhead, overhead - 1].map((less) => planOf(size - less)).find((candidate) => candidate.size === size);
  if (plan === undefined) throw new Error(`cannot build a batch of exactly ${size} bytes`);
  const batch = new Uint8Array(size);
  plan.write(batch, crc32c);
  return batch;
}

function orThrow<T>(result: { ok: true; value: T } | { ok: false; error: { message: string } }): T {
  if (!result.ok) throw new Error(result.error.message);
  return result.value;
}

await main();
