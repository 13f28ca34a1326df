// Reads a partition record by record without stalling the gateway's thread. Most of the gateway passes batches on whole, but
// filters, tables and dead letters must look inside them. There are two ways to do that:
//
// - `run` drives a *native scan*, which matches records in native code. The scan asks for reads and for the decompression of
//   large batches, and this file supplies them. It first tries the *key index*, which lists where each key's records are.
// - `read` and `scan` visit each record in JavaScript.
//
// Both work on *chunks*, which are copies of batches, because a shard's memory is valid only during its callback. Both are
// generators (steps.ts) that yield after a little work, so that other clients get the thread.

import { failed, ok, type Result } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { BatchHeader, hasValidCrc, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import type { Batches, Decompressed, KeyRead, PartitionOffsets, ReadResult, RecordProcessor } from '../../model/ports.js';
import type { CompactionBounds, ReadBounds } from '../../model/read-bounds.js';
import type { NativeScan } from '../../native/cursors.js';
import type { UncommittedRange } from '../../native/keys.js';
import { withoutAborted } from '../partitions/aborted-batches.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { type Steps, waitFor, waitForRelease } from './steps.js';

/** A private copy of consecutive batches. The batches of aborted transactions are empty. */
export interface Chunk extends Pick<Batches, 'base' | 'next' | 'leaderEpoch'> {
  readonly bytes: Buffer;
  /** Gives the memory back. Call it exactly once. */
  release(): void;
}

export interface ChunkRead {
  readonly bounds: ReadBounds;
  readonly chunk: Chunk | undefined;
}

/** Why a native scan has stopped. `unfinished` means that the key index needs another step, which the next scan takes. */
export type ScanEnd =
  | { readonly kind: 'done' }
  | { readonly kind: 'cancelled' }
  | { readonly kind: 'rejected' }
  | { readonly kind: 'no-batches'; readonly from: Offset; readonly offsets: PartitionOffsets }
  | { readonly kind: 'unfinished' }
  | { readonly kind: 'failed'; readonly failure: Failure };

type ReadStep = { readonly kind: 'read'; readonly from: Offset; readonly until: Offset };

export interface ScanSource {
  readonly routed: RoutedPartition;
  readonly isolation: Isolation;
  /** With `read_uncommitted`, the batches in these ranges count as aborted. */
  readonly uncommitted?: readonly UncommittedRange[] | undefined;
  /** The bytes of each read of the log. A read returns at least one batch. */
  readonly readSize?: number | undefined;
  /** Absent if the key index cannot help. */
  readonly select?: ((range: Omit<ReadStep, 'kind'>) => Steps<Result<KeyRead | undefined, Failure>>) | undefined;
  /** Sees each read before its records are used. If it returns false, the scan ends as `rejected`. */
  readonly accepts?: (from: Offset, bounds: CompactionBounds) => boolean;
}

export interface ScanOptions {
  readonly from: Offset;
  /** Returns the estimated cost of the visit, in units of about 100 ns, or `stop` to end the scan before the record. */
  visit(record: RecordScan): number | 'stop';
}

/** The cost after which a scan offers to give up the thread. */
const stepCost = 256;
/** Copying this many bytes costs about as much as visiting a record. */
export const bytesPerCost = 256;

/** Larger batches are decompressed on another thread. */
const inlineSizeMax = 256 << 10;
/**
 * The size classes of batches that are decompressed on another thread. A gateway holds one batch of each class at a time, so
 * that a few huge batches do not delay all large ones. Produce validation allows 64 MiB, which compaction can triple: it makes
 * a batch's timestamps relative to its delete horizon (KIP-534), and that lengthens each record.
 */
const pooledSizesMax = [4 << 20, 192 << 20];
const readSize = 256 << 10;
const chunksSizeMax = 8 << 20;
const tooManyBytes = 'it decompresses to too many bytes';
const noBytes = new Uint8Array(0);

/** Reads and decodes batches for one gateway thread, in short steps and within bounded memory. */
export class Scanner {
  readonly #records: RecordProcessor;
  readonly #chunks = new Semaphore(chunksSizeMax);
  readonly #pooled = pooledSizesMax.map((sizeMax) => ({ sizeMax, lock: new Semaphore(1) }));
  #inline: Buffer | undefined;

  constructor(records: RecordProcessor) {
    this.#records = records;
  }

  /** Reads the batches at `from`. Memory is reserved only when they arrive, so that a slow disk or leader holds none. */
  *read(
    { calls, route }: RoutedPartition,
    from: Offset,
    sizeMax: number,
    isolation: Isolation,
    uncommitted: readonly UncommittedRange[] = [],
  ): Steps<Result<ChunkRead, Failure>> {
    const hidden = uncommitted
      .filter(({ end }) => end >= from)
      .map(({ producerId, firstOffset }) => ({ producerId, firstOffset: firstOffset as Offset }))
      .sort((a, b) => a.firstOffset - b.firstOffset);
    const hide = (read: ReadResult) => (hidden.length === 0 ? read : { ...read, aborted: hidden });
    for (;;) {
      const result = yield* waitFor<Result<ChunkRead, Failure> | undefined>((done) =>
        calls.call<ReadResult>(
          (port, callback) => port.read(route.handle, from, sizeMax, callback, false, isolation),
          (read) => done(read.ok ? this.#tryCopy(hide(read.value)) : read),
        ),
      );
      if (result !== undefined) return result;
      yield* waitForRelease(this.#chunks);
    }
  }

  /** Copies batches out of the shard's memory. Returns `undefined` if too many copies exist. */
  #tryCopy(read: ReadResult): Result<ChunkRead, Failure> | undefined {
    const { batches, aborted: _, ...bounds } = read;
    if (batches === undefined) return ok({ bounds, chunk: undefined });
    const stored = Buffer.concat(batches.parts);
    const visible = withoutAborted({ ...read, batches: { ...batches, parts: [stored] } });
    if (!visible.ok) return visible;
    if (!this.#chunks.tryReserve(batches.size)) return undefined;
    const [bytes = stored] = visible.value.batches.parts;
    const chunk = {
      base: batches.base,
      next: batches.next,
      leaderEpoch: batches.leaderEpoch,
      bytes: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
      release: () => this.#chunks.release(batches.size),
    };
    return ok({ bounds, chunk });
  }

  /** Makes the reads that a native scan asks for, and runs its steps, while `isWanted`. */
  *run(scan: NativeScan, source: ScanSource, isWanted: () => boolean): Steps<ScanEnd> {
    let step = yield* this.#runOn(scan, undefined, isWanted);
    for (let count = 0; step.kind === 'read'; count++) step = yield* this.#runFrom(scan, step, source, isWanted, count === 0);
    return step;
  }

  /** Continues with what the key index has at the step's offset, and then with one read of the log if that is needed. */
  *#runFrom(
    scan: NativeScan,
    step: ReadStep,
    source: ScanSource,
    isWanted: () => boolean,
    isFirst: boolean,
  ): Steps<ScanEnd | ReadStep> {
    const selected = source.select === undefined ? ok(undefined) : yield* source.select(step);
    if (!selected.ok) return { kind: 'failed', failure: selected.error };
    if (selected.value?.isUnfinished === true) return { kind: 'unfinished' };
    if (!isWanted()) return { kind: 'cancelled' };
    const read = selected.value;
    // The index has no batches here, so the log is read. `isIsolated` means that the record at this offset is wanted and none
    // near it, so the read asks for 1 byte, which returns one batch.
    if (read?.batches === undefined)
      return yield* this.#runOnLog(scan, step.from, read?.isIsolated ? 1 : (source.readSize ?? readSize), source, isWanted);
    const { batches, indexEnd } = read;
    if (source.accepts?.(step.from, read) === false) return { kind: 'rejected' };
    scan.onRead(step.from, batches, read);
    const next = yield* this.#runOn(scan, { base: batches.base, bytes: batches.parts[0] ?? noBytes }, isWanted);
    if (next.kind !== 'read') return next;
    if (next.from >= indexEnd) return yield* this.#runOnLog(scan, next.from, readSize, source, isWanted);
    // The key index has returned a whole read of wanted batches at once. That about fills one message to the subscriber, so the
    // scan ends here. Most of what another read returned would not be sent.
    return isFirst && batches.size >= readSize ? { kind: 'done' } : next;
  }

  *#runOnLog(
    scan: NativeScan,
    from: Offset,
    sizeMax: number,
    source: ScanSource,
    isWanted: () => boolean,
  ): Steps<ScanEnd | ReadStep> {
    const read = yield* this.read(source.routed, from, sizeMax, source.isolation, source.uncommitted);
    if (!read.ok) return { kind: 'failed', failure: read.error };
    const { chunk, bounds } = read.value;
    try {
      if (!isWanted()) return { kind: 'cancelled' };
      if (bounds.logStart <= from && source.accepts?.(from, bounds) === false) return { kind: 'rejected' };
      if (chunk === undefined || bounds.logStart > from) return { kind: 'no-batches', from, offsets: bounds };
      scan.onRead(from, chunk, bounds);
      return yield* this.#runOn(scan, chunk, isWanted);
    } finally {
      chunk?.release();
    }
  }

  *#runOn(
    scan: NativeScan,
    chunk: { readonly base: Offset; readonly bytes: Uint8Array } | undefined,
    isWanted: () => boolean,
  ): Steps<ScanEnd | ReadStep> {
    const bytes = chunk?.bytes ?? noBytes;
    let [records, release]: [Decompressed, (() => void)?] = [ok(noBytes)];
    try {
      while (records.ok && records.value !== undefined) {
        yield;
        if (!isWanted()) return { kind: 'cancelled' };
        const step = scan.step(bytes, records.value);
        if (step === null) continue;
        if (step.kind !== 'decompress') return endOf(step);
        release?.();
        records = ok(noBytes);
        release = undefined;
        [records, release] = yield* this.#decompressInPool(bytes.subarray(step.at, step.at + step.size));
      }
      return { kind: 'failed', failure: damaged(chunk?.base ?? 0, records.ok ? tooManyBytes : records.error.message) };
    } finally {
      release?.();
    }
  }

  /**
   * Visits the records of the chunk in JavaScript, apart from transaction markers, and releases it. Returns the offset of the
   * first record that was not visited.
   */
  *scan(chunk: Chunk, options: ScanOptions): Steps<Result<Offset, Failure>> {
    const { bytes } = chunk;
    const { from } = options;
    const progress: Progress = { cost: 0, stoppedAt: undefined };
    let next = from;
    try {
      for (let at = 0; at < bytes.length;) {
        const parsed = BatchHeader.parse(bytes.subarray(at));
        if (!parsed.ok) return failed(damaged(next, `its header is invalid (${parsed.error})`));
        const header = parsed.value;
        const batch = bytes.subarray(at, at + header.size);
        at += header.size;
        if (header.lastOffset < from) continue;
        const problem = yield* this.#scanBatch(header, batch, options, progress);
        if (problem !== undefined) return failed(damaged(header.baseOffset, problem));
        next = progress.stoppedAt ?? ((header.lastOffset + 1) as Offset);
        if (progress.stoppedAt !== undefined) break;
      }
      return ok(next);
    } finally {
      chunk.release();
    }
  }

  /**
   * Returns what is wrong with the batch, if anything. The stored CRC is checked here, because `visit` may copy records into a
   * new batch, whose new CRC would hide the damage.
   */
  *#scanBatch(header: BatchHeader, batch: Buffer, options: ScanOptions, progress: Progress): Steps<string | undefined> {
    if (!hasValidCrc(batch, header, this.#records.crc32c)) return 'its CRC is wrong';
    const hasRecords = !header.isControl && header.recordsCount > 0;
    let records: Decompressed = ok(hasRecords ? recordsOf(batch, header) : new Uint8Array(0));
    if (hasRecords && header.compression !== 'none') records = this.#decompressInline(batch);
    let release: (() => void) | undefined;
    if (records.ok && records.value === undefined) [records, release] = yield* this.#decompressInPool(batch);
    try {
      if (!records.ok) return records.error.message;
      if (records.value === undefined) return tooManyBytes;
      progress.cost += 8 + (records.value.length * (header.compression === 'none' ? 1 : 8)) / bytesPerCost;
      if (progress.cost >= stepCost) yield* pause(progress);
      if (!hasRecords) return undefined;
      const record = new RecordScan(header, records.value, 'validated');
      while (visitSome(record, options, progress)) yield* pause(progress);
      return record.problem && `its records are invalid (${record.problem})`;
    } finally {
      release?.();
    }
  }

  /** Also returns the function that gives the memory back. */
  *#decompressInPool(batch: Uint8Array): Steps<[Decompressed, () => void]> {
    for (const { sizeMax, lock } of this.#pooled) {
      while (!lock.tryReserve(1)) yield* waitForRelease(lock);
      const records = yield* waitFor<Decompressed>((done) => void this.#records.decompressInPool(batch, sizeMax).then(done));
      if (records.ok && records.value !== undefined) return [records, () => lock.release(1)];
      lock.release(1);
      if (!records.ok) return [records, () => undefined];
    }
    return [ok(undefined), () => undefined];
  }

  #decompressInline(batch: Buffer): Decompressed {
    this.#inline ??= Buffer.allocUnsafeSlow(inlineSizeMax);
    const records = this.#records.decompressInto(batch, this.#inline);
    // Another scan may use the buffer while this one pauses.
    return records.ok && records.value !== undefined ? ok(Buffer.from(records.value)) : records;
  }
}

interface Progress {
  /** The work done since the scan last yielded, in the units of `stepCost`. */
  cost: number;
  stoppedAt: Offset | undefined;
}

/** Returns true if it stopped only for a pause. It is not a generator, because V8 optimizes loops in those poorly. */
function visitSome(record: RecordScan, { from, visit }: ScanOptions, progress: Progress): boolean {
  while (record.next()) {
    const cost = record.offset < from ? 0 : visit(record);
    if (cost === 'stop') {
      progress.stoppedAt = record.offset as Offset;
      return false;
    }
    progress.cost += 1 + cost;
    if (progress.cost >= stepCost) return true;
  }
  return false;
}

function* pause(progress: Progress): Steps {
  progress.cost = 0;
  yield;
}

function endOf({ kind, at, size, reason }: NonNullable<ReturnType<NativeScan['step']>>): ScanEnd | ReadStep {
  if (kind === 'read') return { kind, from: at as Offset, until: (at + size) as Offset };
  return kind === 'done' ? { kind } : { kind: 'failed', failure: damaged(at, reason) };
}

function damaged(offset: number, reason: string): Failure {
  return { error: 'corrupt-log', message: `the batch at offset ${offset} cannot be filtered: ${reason}` };
}
