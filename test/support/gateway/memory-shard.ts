import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { layout } from '@millrace/protocol/records/header';
import type { Durability } from '../../../ts/model/config/topic-settings.js';
import type {
  AbortedTransaction,
  Appended,
  AppendSubmitStatus,
  Batches,
  HeldRange,
  HeldRead,
  KnownProducer,
  LargerBatch,
  PartitionDescription,
  PartitionOffsets,
  ReadResult,
  ShardPort,
  SubmitStatus,
  Tail,
  TransactionPort,
} from '../../../ts/model/ports.js';

// An in-memory shard for tests. Calls complete only when the test runs them, in any order.

export interface StoredBatch {
  readonly base: number;
  readonly next: number;
  readonly leaderEpoch: number;
  readonly timestampMs: number;
  readonly bytes: Uint8Array;
  /** Set for a batch of a transaction. `isCommit` is set for its marker. */
  readonly transaction?: { readonly producerId: number; readonly isCommit?: boolean } | undefined;
}

export class MemoryPartition {
  batches: StoredBatch[] = [];
  logStart = 0;
  leaderEpoch = 1;
  durability: Durability = 'fsync';
  /** If false, tails omit their batches, as if those had been evicted from memory. */
  tailHasBatches = true;
  /** Base offset of a batch that fails to read as corrupt. */
  damaged: number | undefined;
  watcher: ((tail: Tail) => void) | undefined;
  /** The offset up to which the watcher has been notified. */
  notifiedEnd = 0;

  get end(): number {
    return this.batches.at(-1)?.next ?? this.logStart;
  }

  get ends(): PartitionOffsets {
    return { logStart: this.logStart as Offset, highWatermark: this.end as Offset, lastStable: this.lastStable as Offset };
  }

  get lastStable(): number {
    return this.#transactions().find(({ marker }) => marker === undefined)?.firstOffset ?? this.end;
  }

  /** The aborted transactions that overlap the offsets from `from` up to `until`. */
  abortedWithin(from: number, until: number): readonly AbortedTransaction[] {
    return this.#transactions()
      .filter(({ firstOffset, marker }) => marker?.transaction?.isCommit === false && marker.base >= from && firstOffset < until)
      .map(({ producerId, firstOffset }) => ({ producerId, firstOffset }));
  }

  isCommitted(from: number, until: number): boolean {
    return until <= this.lastStable && this.abortedWithin(from, until).length === 0;
  }

  #transactions(): readonly (AbortedTransaction & { marker?: StoredBatch })[] {
    const all: (AbortedTransaction & { marker?: StoredBatch })[] = [];
    for (const batch of this.batches) {
      if (batch.transaction === undefined) continue;
      const { producerId, isCommit } = batch.transaction;
      const open = all.find((each) => each.producerId === producerId && each.marker === undefined);
      if (open === undefined && isCommit === undefined) all.push({ producerId, firstOffset: batch.base as Offset });
      else if (open !== undefined && isCommit !== undefined) open.marker = batch;
    }
    return all;
  }
}

function batchesOf(stored: readonly StoredBatch[]): Batches {
  const [first] = stored;
  const last = stored.at(-1);
  if (first === undefined || last === undefined) throw new Error('no batches');
  return {
    parts: stored.map(({ bytes }) => bytes.slice()),
    size: stored.reduce((sum, { bytes }) => sum + bytes.length, 0),
    base: first.base as Offset,
    next: last.next as Offset,
    leaderEpoch: last.leaderEpoch,
  };
}

export interface Pending {
  readonly kind: string;
  run(): void;
}

export class MemoryShard implements ShardPort {
  readonly partitions = new Map<number, MemoryPartition>();
  readonly pending: Pending[] = [];
  /** Called when a call is added to `pending`. */
  onPending: () => void = () => undefined;
  isFull = false;
  /** Bytes that `hold` returned and that have not been released. */
  heldSize = 0;
  /** Handles of partitions whose appends return `blocked`. */
  readonly held = new Set<number>();
  isClosed = false;
  /** If set, every append fails with this. */
  appendFailure: Failure | undefined;
  /** If set, every read fails with this. */
  readFailure: Failure | undefined;
  /** A minimal transaction port: it rejects transactional writes and lists no open transactions. */
  readonly transactions: TransactionPort = {
    beginVerification: () => 'closed',
    confirmVerification: () => 'closed',
    writeMarker: () => 'closed',
    openTransactions: (done) => this.#call('openTransactions', () => done(ok([]))),
  };
  #spaceCallbacks: (() => void)[] = [];

  partition(handle: number): MemoryPartition {
    let partition = this.partitions.get(handle);
    if (partition === undefined) {
      partition = new MemoryPartition();
      this.partitions.set(handle, partition);
    }
    return partition;
  }

  setFull(isFull: boolean): void {
    if (isFull) this.isFull = true;
    else this.free();
  }

  /** Clears the full state and wakes the callers waiting for space. */
  free(): void {
    this.isFull = false;
    const spaceCallbacks = this.#spaceCallbacks;
    this.#spaceCallbacks = [];
    for (const callback of spaceCallbacks) callback();
  }

  /** Appends a batch directly, as if another producer had written it. */
  store(
    handle: number,
    records: number,
    bytes: Uint8Array,
    timestampMs = 0,
    transaction?: StoredBatch['transaction'],
  ): StoredBatch {
    const partition = this.partition(handle);
    const base = partition.end;
    const { leaderEpoch } = partition;
    const batch = { base, next: base + records, leaderEpoch, timestampMs, bytes, transaction };
    partition.batches.push(batch);
    this.notifyTail(handle);
    return batch;
  }

  notifyTail(handle: number): void {
    const partition = this.partition(handle);
    if (partition.watcher === undefined) return;
    this.#later('tail', () => {
      const { watcher, notifiedEnd, end } = partition;
      if (watcher === undefined || notifiedEnd === end) return;
      const newBatches = partition.batches.filter(({ base }) => base >= notifiedEnd);
      partition.notifiedEnd = end;
      if (!partition.tailHasBatches || newBatches.length === 0) return watcher(partition.ends);
      const batches = batchesOf(newBatches);
      const isCommitted = partition.isCommitted(batches.base, batches.next);
      watcher({ ...partition.ends, batches, isCommitted });
    });
  }

  append(handle: number, batch: Uint8Array, done: (result: Result<Appended, Failure>) => void): AppendSubmitStatus {
    if (this.isClosed) return 'closed';
    if (this.held.has(handle)) return 'blocked';
    if (this.isFull) return 'full';
    const bytes = batch.slice();
    this.#later('append', () => done(this.appendNow(handle, bytes)));
    return 'accepted';
  }

  protected appendNow(handle: number, bytes: Uint8Array): Result<Appended, Failure> {
    if (this.appendFailure !== undefined) return failed(this.appendFailure);
    if (bytes.length < layout.headerSize || bytes[layout.magic] !== 2) return failed({ error: 'corrupt-batch' });
    const partition = this.partition(handle);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    view.setBigInt64(layout.baseOffset, BigInt(partition.end));
    view.setInt32(layout.leaderEpoch, partition.leaderEpoch);
    const timestampMs = Number(view.getBigInt64(layout.maxTimestamp));
    const stored = this.store(handle, view.getInt32(layout.lastOffsetDelta) + 1, bytes, timestampMs);
    return ok({
      base: stored.base as Offset,
      next: stored.next as Offset,
      leaderEpoch: stored.leaderEpoch,
      logStart: partition.logStart as Offset,
      timestampMs,
      durability: partition.durability,
      isDuplicate: false,
    });
  }

  read(...[handle, offset, sizeMax, done, , isolation]: Parameters<ShardPort['read']>): SubmitStatus {
    return this.#call('read', () => done(this.#read(this.partition(handle), offset, sizeMax, isolation)));
  }

  hold(
    handle: number,
    { offset, sizeMax, isolation }: HeldRange,
    done: (result: Result<HeldRead | LargerBatch, Failure>) => void,
  ): SubmitStatus {
    return this.#call('hold', () => {
      const read = this.#read(this.partition(handle), offset, sizeMax, isolation);
      if (!read.ok) return done(read);
      const { batches } = read.value;
      if (batches !== undefined && batches.size > sizeMax) return done(ok({ sizeNeeded: batches.size }));
      if (batches === undefined) return done(read);
      this.heldSize += batches.size;
      const release = () => {
        this.heldSize -= batches.size;
      };
      done(ok({ ...read.value, batches: { ...batches, release } }));
    });
  }

  #read(partition: MemoryPartition, offset: number, sizeMax: number, isolation?: Isolation): Result<ReadResult, Failure> {
    if (this.readFailure !== undefined) return failed(this.readFailure);
    if (offset < partition.logStart || offset > partition.end) return failed({ error: 'offset-out-of-range' });
    const taken: StoredBatch[] = [];
    const isCommitted = isolation === 'read_committed';
    const end = isCommitted ? partition.lastStable : partition.end;
    let size = 0;
    for (const batch of partition.batches) {
      if (batch.next <= offset) continue;
      if (batch.base >= end) break;
      if (taken.length > 0 && (batch.base === partition.damaged || size + batch.bytes.length > sizeMax)) break;
      if (batch.base === partition.damaged) {
        return failed({ error: 'corrupt-log', message: `the batch with offset ${batch.base} is damaged` });
      }
      taken.push(batch);
      size += batch.bytes.length;
    }
    if (taken.length === 0) return ok(partition.ends);
    const batches = batchesOf(taken);
    const aborted = isCommitted ? partition.abortedWithin(batches.base, batches.next) : [];
    return ok({ ...partition.ends, batches, aborted: aborted.length > 0 ? aborted : undefined });
  }

  /** It has no key index. */
  select(...[, , done]: Parameters<ShardPort['select']>): SubmitStatus {
    done(ok(undefined));
    return 'accepted';
  }

  find(...[handle, timestampMs, done, isolation]: Parameters<ShardPort['find']>): SubmitStatus {
    return this.#call('find', () => {
      const found = this.partition(handle).batches.find((batch) => batch.timestampMs >= timestampMs);
      const isHidden = isolation === 'read_committed' && (found?.base ?? 0) >= this.partition(handle).lastStable;
      if (found === undefined || isHidden) return done(ok(undefined));
      done(ok({ offset: found.base as Offset, timestampMs: found.timestampMs, leaderEpoch: found.leaderEpoch }));
    });
  }

  epochEnd(
    handle: number,
    leaderEpoch: number,
    done: (result: Result<{ readonly leaderEpoch: number; readonly end: Offset }, Failure>) => void,
  ): SubmitStatus {
    return this.#call('epochEnd', () => {
      const last = this.partition(handle).batches.findLast((batch) => batch.leaderEpoch <= leaderEpoch);
      done(ok({ leaderEpoch: last?.leaderEpoch ?? 0, end: (last?.next ?? this.partition(handle).logStart) as Offset }));
    });
  }

  describe(handle: number, done: (result: Result<PartitionDescription, Failure>) => void): SubmitStatus {
    return this.#call('describe', () => {
      const partition = this.partition(handle);
      const size = partition.batches.reduce((sum, { bytes }) => sum + bytes.length, 0);
      const { ends, leaderEpoch } = partition;
      done(ok({ ...ends, logEnd: ends.highWatermark, isHighWatermarkKnown: true, leaderEpoch, size, segmentsCount: 1 }));
    });
  }

  raiseLogStart(handle: number, to: Offset | undefined, done: (result: Result<Offset, Failure>) => void): SubmitStatus {
    return this.#call('raiseLogStart', () => {
      const partition = this.partition(handle);
      const start = to ?? partition.end;
      if (start > partition.end) return done(failed({ error: 'offset-out-of-range' }));
      partition.logStart = Math.max(partition.logStart, start);
      done(ok(partition.logStart as Offset));
    });
  }

  producers(_handle: number, done: (result: Result<readonly KnownProducer[], Failure>) => void): SubmitStatus {
    return this.#call('producers', () => done(ok([])));
  }

  watch(handle: number, tail: (tail: Tail) => void, done: (result: Result<PartitionOffsets, Failure>) => void): SubmitStatus {
    return this.#call('watch', () => {
      const partition = this.partition(handle);
      if (partition.watcher !== undefined) throw new Error('a partition is watched twice');
      partition.watcher = tail;
      partition.notifiedEnd = partition.end;
      done(ok(partition.ends));
    });
  }

  unwatch(handle: number): void {
    this.partition(handle).watcher = undefined;
  }

  onSpace(callback: () => void): void {
    this.#spaceCallbacks.push(callback);
  }

  #call(kind: string, run: () => void): SubmitStatus {
    if (this.isClosed) return 'closed';
    if (this.isFull) return 'full';
    this.#later(kind, run);
    return 'accepted';
  }

  #later(kind: string, run: () => void): void {
    this.pending.push({ kind, run });
    this.onPending();
  }

  /** Completes the pending call at index `at`, modulo the number pending. */
  runOne(at: number): void {
    const [next] = this.pending.splice(at % Math.max(1, this.pending.length), 1);
    next?.run();
  }

  runAll(): void {
    let count = 0;
    for (let next = this.pending.shift(); next !== undefined; next = this.pending.shift()) {
      count += 1;
      if (count > 10_000) throw new Error('pending calls never stop');
      next.run();
    }
  }
}
