// The TypeScript wrapper of the Rust storage engine. `DataDirectory` locks and recovers a data directory. `LogStore` is one
// shard's part of it: the partitions that one thread owns. A partition is named by its handle, the store's own number for it, so
// a parameter called `partition` is a handle and not Kafka's partition number.
//
// The store is asynchronous. The caller starts an operation with a request id of its own choice, and calls `tick`, which does one
// bounded round of work. The result arrives from that tick or a later one, as an event with the same id (log-events.ts).
//
// Most produced batches do not pass through this file. They reach the store through rings, which are queues in shared memory, and
// a read of recent batches returns slices of that memory (slices.ts). Frequent calls exchange their numbers in a `Float64Array`,
// whose elements are called words.

import { randomBytes } from 'node:crypto';
import { assert } from '@millrace/common/assert';
import { type Clock, expiryTimeOf } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { CompactionSettings, TopicSettings } from '../model/config/topic-settings.js';
import type { Acks, AppendCondition } from '../model/ports.js';
import { boundsAt, boundsWords, type StoreBounds } from '../model/read-bounds.js';
import { StoreCleaning } from './cleaning.js';
import { type Failure, orThrow, resultOf } from './failure.js';
import type {
  BindingDataDirectory,
  BindingDoorbell,
  BindingOpenOptions,
  BindingStore,
  BindingWakeup,
  EpochEnd,
  NewPartition,
  NodeEpoch,
  PartitionState,
  ProposedIsr,
  RecoveredLog,
  RecoveryReport,
  Role,
  StoreCounters,
  Topic,
} from './generated/addon.js';
import { StoreHandovers } from './handovers.js';
import type { StoreKeyIndexes } from './key-index.js';
import { loadAddon } from './load.js';
import { deliverEvents, eventWords, headerWords, type LogEvents, type StoreFailure, storeFailureOf } from './log-events.js';
import { Consensus } from './raft.js';
import type { StoreRepair } from './repair.js';
import { NativeReplication } from './replication.js';
import { decodeFileRegion, decodeSlice, type FileRegion, type HotSlice, logSliceWords } from './slices.js';
import { type TailCallback, TailReader, type TailRequest } from './tails.js';
import type { StoreTiering } from './tiering.js';
import { StoreTransactions } from './transactions.js';

export type { TopicSettings } from '../model/config/topic-settings.js';
export type {
  EpochEnd,
  NewPartition,
  PartitionState,
  RecoveryReport,
  StoreCounters,
  Topic,
  TopicUsage,
} from './generated/addon.js';
export type { Ack, FileRead, LogEvents, Rejection, RejectionReason, StoreFailure, TimestampMatch } from './log-events.js';
export type { FileRegion, HotSlice } from './slices.js';
export type { Tail, TailCallback, TailRequest } from './tails.js';

export type IoName = BindingOpenOptions['io'];
export type PartitionOperation = Parameters<BindingStore['startOperation']>[2];

/** The log's time source. It is injected so that a simulator can replace it. */
type LogClock = Omit<Clock, 'after'>;

type Defaulted = 'io' | 'mustExist' | 'quarantineCorrupt';

export interface DataDirectoryOptions
  extends Omit<BindingOpenOptions, Defaulted | 'nonce' | 'wallMs'>,
    Partial<Pick<BindingOpenOptions, Defaulted>> {
  readonly clock: LogClock;
}

// Native code holds only the addresses of ring memory, and garbage collecting an unreferenced store would act like a crash
// at an arbitrary time. This set keeps open objects alive until they are closed.
const open = new Set<DataDirectory | LogStore>();

/**
 * A recovered data directory owned by this process. Opening it blocks. The lock is held until the directory and all its
 * stores are closed.
 *
 * Used only on the thread that opened it, but any thread can open a store with its `id`.
 */
export class DataDirectory {
  readonly id: number;
  readonly report: RecoveryReport;
  readonly #native: BindingDataDirectory;

  private constructor(native: BindingDataDirectory) {
    this.#native = native;
    this.id = native.id;
    this.report = native.report();
    open.add(this);
  }

  static open(options: DataDirectoryOptions): Result<DataDirectory, Failure> {
    const { clock, io = 'auto', quarantineCorrupt = false, mustExist = false, ...rest } = options;
    const complete = { ...rest, io, quarantineCorrupt, mustExist, nonce: randomBytes(16), wallMs: clock.wallMs() };
    const opened = resultOf(loadAddon().openDataDirectory(complete));
    return opened.ok ? ok(new DataDirectory(opened.value)) : opened;
  }

  /** Returns the reason if the directory has another format. It changes nothing, and a missing directory passes. */
  static checkFormat(data: string): Failure | undefined {
    return loadAddon().checkDataFormat(data) ?? undefined;
  }

  /** The last sequence of a directory's copy of the metadata log, or 0 if it has none. The newest copy has the highest. */
  static metadataSequence(data: string): Result<number, Failure> {
    return resultOf(loadAddon().metadataSequence(data));
  }

  /** The partitions of the shards that have not been opened as stores. */
  recoveredLogs(): readonly RecoveredLog[] {
    return this.#native.recoveredLogs();
  }

  /** The topics as recovery read them. */
  topics(): readonly Topic[] {
    return this.#native.topics();
  }

  /** Hands over the metadata log. Can be called once. */
  takeConsensus(): Result<Consensus, Failure> {
    const taken = resultOf(this.#native.takeConsensus());
    return taken.ok ? ok(new Consensus(taken.value)) : taken;
  }

  /** The shard that a partition belongs to. */
  shardOf(topic: string, index: number): Result<number, Failure> {
    return resultOf(this.#native.shardOf(topic, index));
  }

  close(): void {
    open.delete(this);
    this.#native.close();
  }
}

/**
 * `pending` means that the read completes with an event carrying its request id. `empty` means that there are no records
 * between the offset and the limit yet.
 */
export type ReadOutcome = 'pending' | 'empty' | readonly HotSlice[];

export interface ReadResult<Outcome> {
  readonly bounds: StoreBounds;
  readonly found: Outcome;
}

export interface Extent extends StoreBounds {
  /** Total size of the segments, in bytes. */
  readonly size: number;
  readonly segmentsCount: number;
  /** False on a follower, and on a new leader until its high watermark has reached the start of its epoch. */
  readonly isHighWatermarkKnown: boolean;
  /** The highest position that a consumer can have reached. With a single replica, this is the high watermark. */
  readonly logEnd: number;
  /** Alternating node IDs and durable ends of the followers that have reported. Undefined with a single replica. */
  readonly followers: readonly number[] | undefined;
}

/** What a native read (native/src/binding/read_abi.rs) returns when the result is a zero-copy file region. */
const fileRegionResult = -100;

/** Numbers per producer: id, epoch, last sequence, timestamp, coordinator epoch, and first offset of its open transaction. */
const producerWords = 6;
const eventsPerCall = 512;
const slicesMax = 256;

/**
 * One shard's store. Errors are returned as values, and results arrive as events, in one N-API call per wake-up.
 *
 * Runs on the thread that opened it. `close` drains it so that nothing needs replaying. `release` alone is equivalent to a
 * crash, and equally safe.
 */
export class LogStore {
  readonly transactions: StoreTransactions;
  readonly cleaning: StoreCleaning;
  readonly keyIndexes: StoreKeyIndexes;
  readonly handovers: StoreHandovers;
  readonly repair: StoreRepair;
  readonly tiering: StoreTiering;
  /** Calls that need no conversion of their arguments or results are made on it directly. */
  readonly binding: BindingStore;
  readonly #clock: LogClock;
  #mayExpire = true;
  readonly #words = new Float64Array(headerWords + eventsPerCall * eventWords);
  readonly #readWords = new Float64Array(boundsWords + slicesMax * logSliceWords);
  readonly #tails: TailReader;
  #isDelivering = false;
  /** Keeps the memory of attached rings alive, because native code uses it until `release`. */
  readonly #memory: Uint8Array[] = [];
  /** When `tick` must be called again even if no I/O completes. Undefined if there is no deadline. */
  deadlineMs: number | undefined;

  private constructor(native: BindingStore, clock: LogClock) {
    this.binding = native;
    this.cleaning = new StoreCleaning(native);
    this.keyIndexes = native;
    this.handovers = new StoreHandovers(native);
    this.repair = native;
    this.tiering = native;
    this.#tails = new TailReader(native);
    this.transactions = new StoreTransactions(native);
    this.#clock = clock;
    this.#syncExpiry();
    open.add(this);
  }

  /** `directory` is the id of an open data directory. Each shard is opened once. A partition does nothing until `setRole`. */
  static open(directory: number, shard: number, clock: LogClock): Result<LogStore, Failure> {
    const opened = resultOf(loadAddon().openStore(directory, shard, clock.monotonicMs(), clock.wallMs()));
    return opened.ok ? ok(new LogStore(opened.value, clock)) : opened;
  }

  /** Attaches a ring and returns the number by which slices refer to it. `memory` must start at the ring's first byte. */
  attachRing(memory: Uint8Array, producers: BindingDoorbell[] = []): Result<number, Failure> {
    this.#memory.push(memory);
    return resultOf(this.binding.attachRing(memory, producers));
  }

  /** Like `attachRing`, for the ring to which a follower copies its newest batches. */
  attachFollowerRing(memory: Uint8Array): Result<number, Failure> {
    this.#memory.push(memory);
    return resultOf(this.binding.attachFollowerRing(memory));
  }

  partition(handle: number): PartitionState | undefined {
    return this.binding.partition(handle) ?? undefined;
  }

  /** The offset below which every in-sync replica has deleted its records. Undefined unless this node leads the partition. */
  lowWatermark(handle: number): number | undefined {
    return this.binding.lowWatermark(handle) ?? undefined;
  }

  /** The frequently changing fields of `partition`, for callers that poll them often. */
  extent(handle: number): Extent | undefined {
    const words = this.#readWords;
    if (!this.binding.extent(handle, words)) return undefined;
    const followersCount = words[boundsWords + 4] ?? -1;
    const followersAt = boundsWords + 5;
    return Object.assign(boundsAt(words, 0), {
      size: words[boundsWords] ?? 0,
      segmentsCount: words[boundsWords + 1] ?? 0,
      isHighWatermarkKnown: words[boundsWords + 2] === 1,
      logEnd: words[boundsWords + 3] ?? 0,
      followers: followersCount < 0 ? undefined : Array.from(words.subarray(followersAt, followersAt + 2 * followersCount)),
    });
  }

  /**
   * Creates partitions and returns their handles. They can be given a role at once. A `done` event follows for each
   * partition once its directory is durable.
   */
  createPartitions(requestId: number, partitions: readonly NewPartition[]): Result<readonly number[], Failure> {
    return resultOf(this.binding.createPartitions(exact(requestId), partitions));
  }

  /**
   * Appends a batch that is too large for a ring, or the several batches of an import. The bytes are copied, so the caller may
   * reuse them on return.
   */
  appendLarge(
    partition: number,
    requestId: number,
    batch: Uint8Array,
    acks: Acks = 'all',
    condition?: AppendCondition,
  ): Failure | undefined {
    return this.binding.append(partition, exact(requestId), false, acks === 'all', batch, condition) ?? undefined;
  }

  /** Like `appendLarge`, for a coordinator on this shard, which may write batches that clients may not. */
  appendInternal(partition: number, requestId: number, batch: Uint8Array): Failure | undefined {
    return this.binding.append(partition, exact(requestId), true, true, batch) ?? undefined;
  }

  /**
   * Starts a partition operation, which ends with a `done` or `operationFailed` event. `to` is the offset for operations that
   * take one.
   */
  startOperation(partition: number, requestId: number, operation: PartitionOperation, to = 0): Failure | undefined {
    return this.binding.startOperation(partition, exact(requestId), operation, exact(to)) ?? undefined;
  }

  /** Applies new topic settings. Absent fields stay unchanged, and durability changes only through `startOperation`. */
  configure(partition: number, settings: TopicSettings): Failure | undefined {
    return this.binding.configure(partition, settings) ?? undefined;
  }

  /** Applies the topic's committed compaction settings. Without any, the topic is not compacted. */
  configureCompaction(partition: number, settings: CompactionSettings | undefined): Failure | undefined {
    return this.binding.configureCompaction(partition, settings) ?? undefined;
  }

  /**
   * Applies the partition's committed state. `nodeId` is this node. Fails if it is to lead in an epoch that may already have
   * written to the partition, which then has no role.
   */
  setRole(partition: number, nodeId: number, role: Role): Failure | undefined {
    return this.binding.setRole(partition, nodeId, role) ?? undefined;
  }

  /** Sets the nodes that may join in-sync replica sets. */
  setActiveNodes(nodes: readonly NodeEpoch[]): void {
    this.binding.setActiveNodes(nodes);
  }

  /** Call after an `isrProposed` event. */
  takeIsrProposals(): readonly ProposedIsr[] {
    return this.binding.takeIsrProposals();
  }

  /**
   * The largest known epoch that does not exceed `leaderEpoch`, and its end offset. Undefined if `leaderEpoch` is newer
   * than any known.
   */
  epochEnd(partition: number, leaderEpoch: number): EpochEnd | undefined {
    return this.binding.epochEnd(partition, leaderEpoch) ?? undefined;
  }

  /** Up to `countMax` of the partition's producers, most recent first, in `producerWords` numbers each. */
  producers(partition: number, countMax: number): Float64Array {
    const words = new Float64Array(Math.max(1, countMax) * producerWords);
    return words.subarray(0, this.binding.producers(partition, words) * producerWords);
  }

  /** Starts replication for this store's partitions. It must be closed before the store. */
  openReplication(receiveSizeMax: number, silenceMs: number, onWake: () => void): NativeReplication {
    return new NativeReplication(this.binding, receiveSizeMax, silenceMs, onWake);
  }

  /** Sets the number of the partition's watchers. Only a watched partition produces `advanced` events. */
  watchPartition(partition: number, watchersCount: number): void {
    this.binding.watchPartition(partition, watchersCount);
  }

  /** Runs one tick. Returns true if more work is ready immediately. */
  tick(events: LogEvents): boolean {
    this.#assertNotDelivering();
    this.binding.tick(this.#clock.monotonicMs(), this.#syncExpiry(), this.#words);
    return this.#deliver(events);
  }

  /** Like `tick`, but if any I/O is in flight, blocks the thread until some completes. */
  wait(events: LogEvents): void {
    this.#assertNotDelivering();
    this.binding.wait(this.#clock.monotonicMs(), this.#syncExpiry(), this.#words);
    this.#deliver(events);
  }

  /**
   * Tells the store whether it may delete data by age, whenever that changes. It may not while the clock gives no expiry time.
   * Returns the wall-clock time for the store's next tick.
   */
  #syncExpiry(): number {
    const expiryMs = expiryTimeOf(this.#clock);
    const mayExpire = Number.isFinite(expiryMs);
    const wallMs = mayExpire ? expiryMs : this.#clock.wallMs();
    if (mayExpire !== this.#mayExpire) this.binding.setMayExpire(mayExpire, this.#clock.monotonicMs(), wallMs);
    this.#mayExpire = mayExpire;
    return wallMs;
  }

  /** Delivers the events in the buffer, then those that did not fit in it. */
  #deliver(events: LogEvents): boolean {
    const words = this.#words;
    const hasMore = words[1] === 1;
    const deadline = words[2] ?? -1;
    this.deadlineMs = deadline < 0 ? undefined : deadline;
    this.#isDelivering = true;
    try {
      deliverEvents(words, events);
      while (words[3] === 1) {
        this.binding.takeEvents(words);
        deliverEvents(words, events);
      }
    } finally {
      this.#isDelivering = false;
    }
    return hasMore;
  }

  // The event buffer is being read while handlers run, so a handler may append and read but must not tick.
  #assertNotDelivering(): void {
    assert(!this.#isDelivering, 'an event handler must not start another tick');
  }

  /**
   * Reads whole batches, starting with the one that contains `offset` and ending below `limit` and the high watermark. Returns at
   * most `sizeMax` bytes, but at least one batch.
   */
  read(
    partition: number,
    requestId: number,
    offset: number,
    limit: number,
    sizeMax: number,
  ): Result<ReadResult<ReadOutcome>, StoreFailure> {
    const words = this.#readWords;
    const result = this.binding.read(partition, exact(requestId), exact(offset), exact(limit), sizeMax, false, words);
    return this.#decodeRead(result);
  }

  /**
   * Like `read`, for callers that can send from files. Batches that were verified earlier may be returned as a zero-copy
   * file region.
   */
  readInPlace(
    partition: number,
    requestId: number,
    offset: number,
    limit: number,
    sizeMax: number,
  ): Result<ReadResult<ReadOutcome | FileRegion>, StoreFailure> {
    const words = this.#readWords;
    const result = this.binding.read(partition, exact(requestId), exact(offset), exact(limit), sizeMax, true, words);
    if (result !== fileRegionResult) return this.#decodeRead(result);
    return ok({ bounds: boundsAt(words, 0), found: decodeFileRegion(words, boundsWords) });
  }

  /**
   * Like `read`, in the log as it was in an earlier generation. Compaction starts a new one each time that it replaces segment
   * files. It fails as out of range once those files are deleted.
   */
  reread(
    partition: number,
    requestId: number,
    generation: number,
    offset: number,
    sizeMax: number,
  ): Result<ReadResult<ReadOutcome>, StoreFailure> {
    return this.#decodeRead(
      this.binding.reread(partition, exact(requestId), generation, exact(offset), sizeMax, this.#readWords),
    );
  }

  #decodeRead(result: number): Result<ReadResult<ReadOutcome>, StoreFailure> {
    const words = this.#readWords;
    const at = boundsWords;
    // The result is the number of slices, -1 for a pending read, or -1 minus the index of a failure code.
    if (result < -1) return failed(storeFailureOf(-1 - result, words[at] ?? 0, words[at + 1] ?? 0, words[at + 2] ?? 0));
    return ok({ bounds: boundsAt(words, 0), found: this.#found(result) });
  }

  #found(result: number): ReadOutcome {
    if (result === -1) return 'pending';
    return result === 0 ? 'empty' : this.#slices(result);
  }

  #slices(count: number): readonly HotSlice[] {
    assert(count <= slicesMax, 'the read returned more slices than fit in the buffer');
    const slices: HotSlice[] = [];
    for (let index = 0; index < count; index++) slices.push(decodeSlice(this.#readWords, boundsWords + index * logSliceWords));
    return slices;
  }

  /** Reads the newly committed batches of many partitions from ring memory, in one N-API call per tick. */
  readTails(wanted: readonly TailRequest[], onTail: TailCallback): void {
    this.#tails.read(wanted, onTail);
  }

  /** Copies the bytes announced by a read event, once. Returns false if the target is too small or no such read is waiting. */
  takeRead(partition: number, requestId: number, target: Uint8Array): boolean {
    return this.binding.takeRead(partition, exact(requestId), target) !== null;
  }

  /** Searches for the first record at or after a timestamp. The result arrives as a `found` event. */
  find(partition: number, requestId: number, timestamp: number): Failure | undefined {
    return this.binding.find(partition, exact(requestId), timestamp) ?? undefined;
  }

  /** Returns true if all rings are empty and this thread may sleep. */
  beforeSleep(): boolean {
    return this.binding.beforeSleep();
  }

  /** Call after every wake-up, before the tick, so that producers stop ringing the doorbell. */
  awake(): void {
    this.binding.awake();
  }

  /**
   * Calls back on this thread when a tick has work to do, and keeps the event loop alive until closed. Completions that
   * need no JavaScript are handled without it. For stores whose rings have doorbells.
   */
  watch(callback: () => void): BindingWakeup {
    return orThrow(this.binding.watch(callback));
  }

  counters(): StoreCounters {
    const counters = this.binding.counters();
    assert(counters !== null, 'the store was released');
    return counters;
  }

  /**
   * Drains, checkpoints and releases the store, blocking meanwhile. Unless this fails, the next start has nothing to
   * replay.
   */
  close(events: LogEvents): Failure | undefined {
    this.#assertNotDelivering();
    const failure = this.binding.close(this.#clock.monotonicMs(), this.#clock.wallMs()) ?? undefined;
    this.binding.takeEvents(this.#words);
    this.#deliver(events);
    this.release();
    return failure;
  }

  /**
   * Frees everything, after waiting for the kernel to finish with the store's memory. Safe to call at any time and
   * repeatedly.
   */
  release(): void {
    this.binding.release();
    this.#memory.length = 0;
    open.delete(this);
  }
}

function exact(value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, () => `${value} is not a valid offset or request id`);
  return value;
}
