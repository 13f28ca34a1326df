// Copies one partition to the backup's bucket, on the node that leads it (share.ts). The batches are stored in *chunks* of about
// 8 MiB (../chunk.ts), and long lists of chunks are stored in *pages* (../bucket/pages.ts). A copy inherits the chunks of the
// previous backup. If those end at offset 1000 and the log at 1200, it uploads only offsets 1000 to 1199.
//
// The log changes between and during backups. Where the chunks may no longer fit it, the copy *starts again*: it forgets them,
// and reads from the log start.
//
// 1. If the log no longer has the chunks' last batch, it was truncated, and the copy starts again.
// 2. A *gap* is an offset that compaction has removed before it was copied. Say an older chunk has key `a` at 40, and offset 1100
//    is missing. That may have been the tombstone of `a`, which a restore would bring back, or a transaction's marker. So a copy
//    that meets a gap and has older chunks starts again.
// 3. A copy without older chunks goes on past a gap, and up to the high watermark, so it also has the record that replaced the
//    missing one. If it has run for longer than delete.retention.ms, the gap may be a tombstone for a record that it has just
//    copied. What it copied before the gap is then *unconfirmed*, and is read once more. If any of that is gone, it starts again.
// 4. Chunks that retention has passed are dropped, and the copy of a compacted log starts again once it is twice the log's size.
// 5. Chunks whose records are in tiered storage are dropped too, because the backup refers to those segments instead. If a later
//    backup needs the records after all, the copy starts again.

import type { PartitionUsage, StoredBatches } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { slicesOf } from '@millrace/common/collections';
import { batchesOf, type StoredBatch } from '@millrace/protocol/records/batches';
import type { BatchHeader } from '@millrace/protocol/records/header';
import { type BackupChunk, type ChunkPage, copiedSizeOf, type PartitionIndex } from '../bucket/manifest.js';
import { pageEntriesMax, readPage } from '../bucket/pages.js';
import { ChunkBuilder, chunkSizeTarget } from '../chunk.js';
import { type ClusterClient, hasCode } from '../cluster-client.js';
import { BackupError } from '../errors.js';
import { inBackground, type Job } from '../job.js';
import { packedSizeMax, type Uploader } from './uploader.js';

interface CopyPorts {
  readonly job: Job;
  readonly cluster: ClusterClient;
  readonly uploader: Uploader;
}

export interface SourcePartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

export interface CopyRequest {
  readonly log: Pick<PartitionUsage, 'logStartOffset' | 'highWatermark' | 'size'>;
  readonly isCompacted: boolean;
  readonly deleteRetentionMs: number;
  readonly endOffset: number;
  /** The offset below which tiered storage keeps the records for this backup. */
  readonly tieredUntil: number;
  /** Whether the copy counts as complete although it has missed records. */
  readonly allowsGaps: boolean;
}

/** Everything that a node needs to continue a copy. */
export interface CopyState extends PartitionIndex {
  /**
   * Absent if the chunks come from an earlier backup, or from a node that did not finish copying. They must then be compared with
   * the log first.
   */
  readonly position?: { readonly nextOffset: number; readonly lastBatch: LastBatch | undefined } | undefined;
}

type BatchListener = (batch: StoredBatch) => void;

type LastBatch = BackupChunk['lastBatch'] & { readonly endOffset: number };

/** This many small chunks in a row are read again as one, so that frequent backups do not grow the manifest without limit. */
const smallChunksMax = 16;
/** A finished copy lists at most this many chunks outside its pages. */
const unpagedChunksMax = 2 * smallChunksMax;
const restartsMax = 10;

export class PartitionCopy {
  readonly #ports: CopyPorts;
  readonly #source: SourcePartition;
  #pages: readonly ChunkPage[];
  #chunks: BackupChunk[] = [];
  #tieredUntil: number;
  #builder = new ChunkBuilder();
  #lastBatch: LastBatch | undefined;
  #nextOffset = 0;
  #compactedUntilMs: number | undefined;
  /** Whether the copy has missed records. */
  #hasGap = false;
  /** Whether the chunks have not been compared with the log yet. */
  #isInherited: boolean;
  /**
   * Copied records whose tombstones or markers may have been missed (rule 3). While it is set, `state` reports no chunks, so that
   * no later backup builds on them.
   */
  #unconfirmed: { readonly baseOffset: number; readonly endOffset: number; readonly recordsCount: number } | undefined;

  constructor(ports: CopyPorts, source: SourcePartition, state: CopyState) {
    this.#ports = ports;
    this.#source = source;
    this.#pages = state.pages ?? [];
    this.#tieredUntil = state.tieredUntil ?? 0;
    this.#compactedUntilMs = state.compactedUntilMs;
    this.#isInherited = state.position === undefined;
    this.#continueAfter(state.chunks);
    if (state.position === undefined) return;
    this.#nextOffset = state.position.nextOffset;
    this.#lastBatch = state.position.lastBatch;
  }

  /** Its chunks may still be uploading, and its position is valid only after `copy` has returned. */
  get state(): CopyState {
    if (this.#unconfirmed !== undefined) return { chunks: [] };
    return {
      pages: this.#pages.length === 0 ? undefined : this.#pages,
      chunks: this.#chunks,
      tieredUntil: this.#tieredUntil || undefined,
      compactedUntilMs: this.#compactedUntilMs,
      position: { nextOffset: this.#nextOffset, lastBatch: this.#lastBatch },
    };
  }

  /** Copies at least up to `endOffset`. Returns false if some records were gone before they were read. */
  async copy(request: CopyRequest, onBatch: BatchListener): Promise<boolean> {
    await this.#dropOutdated(request);
    for (let restartsCount = 0; !(await this.#readUntilEnd(request, onBatch)); restartsCount++) {
      if (restartsCount === restartsMax) {
        throw new BackupError(
          `${this.#name} loses records faster than they can be copied; raise its retention.ms or delete.retention.ms, or the upload rate`,
        );
      }
      this.#restartAt(Math.max(request.tieredUntil, await this.#ports.cluster.offsetOf(this.#source, 'beginning')));
    }
    await this.#closeChunk();
    if (this.#chunks.length > unpagedChunksMax) await this.#moveToPages();
    return !this.#hasGap || request.allowsGaps;
  }

  get #name(): string {
    return `${this.#source.topic}-${this.#source.partition}`;
  }

  async #dropOutdated({ log, isCompacted, tieredUntil }: CopyRequest): Promise<void> {
    const startOffset = Math.max(log.logStartOffset, tieredUntil);
    if (this.#tieredUntil > startOffset) this.#restartAt(startOffset);
    this.#tieredUntil = tieredUntil;
    const mayHaveDiverged = this.#isInherited || log.highWatermark < this.#nextOffset;
    if (mayHaveDiverged && this.#nextOffset >= startOffset && !(await this.#isLastBatchInLog())) this.#restartAt(startOffset);
    this.#pages = this.#pages.filter(({ endOffset }) => endOffset > startOffset);
    this.#chunks = this.#chunks.filter(({ endOffset }) => endOffset > startOffset);
    if (this.#isInherited) {
      const smallFrom = this.#chunks.findLastIndex(({ size }) => size >= packedSizeMax) + 1;
      if (isCompacted && copiedSizeOf(this.state) > 2 * log.size) this.#restartAt(startOffset);
      else if (this.#chunks.length - smallFrom >= smallChunksMax) this.#continueAfter(this.#chunks.slice(0, smallFrom));
      await this.#trimFirstPage(startOffset);
    }
    if (this.#nextOffset < startOffset) this.#restartAt(startOffset);
    this.#isInherited = false;
  }

  /** Without this, up to a page of deleted records would stay in the bucket. */
  async #trimFirstPage(startOffset: number): Promise<void> {
    const [first, ...others] = this.#pages;
    if (first === undefined || first.baseOffset >= startOffset) return;
    const kept = (await readPage<BackupChunk>(this.#ports.job, first)).filter(({ endOffset }) => endOffset > startOffset);
    if (kept.length < first.entriesCount) this.#pages = [await this.#putPage(kept), ...others];
  }

  /** Moves all but the newest chunks to pages. It fills the last page first, so that frequent backups do not add small pages. */
  async #moveToPages(): Promise<void> {
    const { job, uploader } = this.#ports;
    await uploader.flush();
    const last = this.#pages.at(-1);
    const reopened = last !== undefined && last.entriesCount < pageEntriesMax ? await readPage<BackupChunk>(job, last) : [];
    const pages = this.#pages.slice(0, reopened.length > 0 ? -1 : undefined);
    for (const some of slicesOf([...reopened, ...this.#chunks.slice(0, -smallChunksMax)], pageEntriesMax))
      pages.push(await this.#putPage(some));
    this.#pages = pages;
    this.#chunks = this.#chunks.slice(-smallChunksMax);
  }

  async #putPage(chunks: readonly BackupChunk[]): Promise<ChunkPage> {
    return { ...(await this.#ports.uploader.putPage(chunks)), lastBatch: (chunks.at(-1) as BackupChunk).lastBatch };
  }

  /** Returns false if the copy has to start again. */
  async #readUntilEnd(
    { endOffset: requestedEnd, isCompacted, deleteRetentionMs }: CopyRequest,
    onBatch: BatchListener,
  ): Promise<boolean> {
    const tombstonesExpireMs = performance.now() + deleteRetentionMs;
    const baseOffset = this.#nextOffset;
    let recordsCount = 0;
    const hasOlderChunks = this.#pages.length + this.#chunks.length > 0;
    let endOffset = requestedEnd;
    let isThinned = false;
    let readAhead: Promise<StoredBatches | undefined> | undefined;
    while (this.#nextOffset < endOffset) {
      const fetched = await (readAhead ?? this.#fetch(this.#nextOffset));
      if (fetched === undefined) return false;
      readAhead = fetched.nextOffset < endOffset ? inBackground(this.#fetch(fetched.nextOffset)) : undefined;
      const batches = [...batchesOf(fetched.batches)];
      if (!(await this.#continuesHistory(batches[0]?.header))) return false;
      if (isCompacted && countRecords(batches) < fetched.nextOffset - this.#nextOffset) {
        if (hasOlderChunks) return false;
        if (performance.now() > tombstonesExpireMs) this.#unconfirmed = { baseOffset, endOffset: this.#nextOffset, recordsCount };
        isThinned = true;
        this.#hasGap = true;
        endOffset = Math.max(endOffset, fetched.highWatermark);
      }
      if (isThinned) this.#compactedUntilMs = batches.reduce(laterTimestamp, this.#compactedUntilMs ?? 0);
      batches.forEach(onBatch);
      recordsCount += countRecords(batches);
      await this.#append(batches, fetched.nextOffset);
    }
    return this.#confirm();
  }

  /** Reads the unconfirmed range again. Returns false if compaction has removed records from it since they were copied. */
  async #confirm(): Promise<boolean> {
    if (this.#unconfirmed === undefined) return true;
    const { baseOffset, endOffset, recordsCount } = this.#unconfirmed;
    let count = 0;
    for (let offset = baseOffset; offset < endOffset;) {
      const fetched = await this.#fetch(offset);
      if (fetched === undefined) return false;
      count += countRecords([...batchesOf(fetched.batches)].filter(({ header }) => header.baseOffset < endOffset));
      offset = fetched.nextOffset;
    }
    if (count !== recordsCount) return false;
    this.#unconfirmed = undefined;
    return true;
  }

  /** Returns undefined if the offset is outside the log. */
  #fetch(offset: number): Promise<StoredBatches | undefined> {
    const fetching = this.#ports.cluster.call(async (admin) => {
      const fetched = await admin.fetchBatches({ ...this.#source, offset });
      if (fetched.nextOffset > offset) return fetched;
      // A new leader may not know the high watermark yet.
      throw errorForName('offset-not-available', `${this.#name} now ends at offset ${offset}, earlier than before; try again`);
    });
    return fetching.catch(undefinedIfOutOfRange);
  }

  /** A log can only have diverged where its leader epoch changes. */
  async #continuesHistory(next: BatchHeader | undefined): Promise<boolean> {
    return next === undefined || next.leaderEpoch === this.#lastBatch?.leaderEpoch || this.#isLastBatchInLog();
  }

  async #isLastBatchInLog(): Promise<boolean> {
    if (this.#lastBatch === undefined) return true;
    const { endOffset, leaderEpoch, crc } = this.#lastBatch;
    const { cluster } = this.#ports;
    if ((await cluster.offsetOf(this.#source, 'end')) < endOffset) return false;
    const fetched = await cluster
      .fetchBatches({ ...this.#source, offset: endOffset - 1, maxBytes: 1 })
      .catch(undefinedIfOutOfRange);
    const [batch] = fetched === undefined ? [] : batchesOf(fetched.batches);
    return batch?.header.lastOffset === endOffset - 1 && batch.header.leaderEpoch === leaderEpoch && batch.header.crc === crc;
  }

  async #append(batches: readonly StoredBatch[], nextOffset: number): Promise<void> {
    for (const batch of batches) this.#builder.add(batch);
    const last = batches.at(-1)?.header;
    if (last !== undefined) this.#lastBatch = { endOffset: last.lastOffset + 1, leaderEpoch: last.leaderEpoch, crc: last.crc };
    this.#ports.job.progress.doneCount += nextOffset - this.#nextOffset;
    this.#nextOffset = nextOffset;
    if (this.#builder.size >= chunkSizeTarget) await this.#closeChunk();
  }

  async #closeChunk(): Promise<void> {
    if (this.#builder.size === 0 || this.#lastBatch === undefined) return;
    const { leaderEpoch, crc } = this.#lastBatch;
    const stored = await this.#ports.uploader.add(this.#builder.finish());
    this.#chunks.push({ ...stored, lastBatch: { leaderEpoch, crc } });
    this.#builder = new ChunkBuilder();
    if (this.#chunks.length >= pageEntriesMax + smallChunksMax) await this.#moveToPages();
  }

  #continueAfter(chunks: readonly BackupChunk[]): void {
    const last = chunks.at(-1) ?? this.#pages.at(-1);
    this.#chunks = [...chunks];
    this.#builder = new ChunkBuilder();
    this.#lastBatch = last && { ...last.lastBatch, endOffset: last.endOffset };
    this.#nextOffset = last?.endOffset ?? 0;
  }

  #restartAt(logStartOffset: number): void {
    this.#ports.job.progress.totalCount += Math.max(0, this.#nextOffset - logStartOffset);
    this.#pages = [];
    this.#continueAfter([]);
    this.#nextOffset = logStartOffset;
    this.#compactedUntilMs = undefined;
    this.#unconfirmed = undefined;
    this.#hasGap = true;
  }
}

function countRecords(batches: readonly StoredBatch[]): number {
  return batches.reduce((sum, { header }) => sum + header.recordsCount, 0);
}

function laterTimestamp(timestamp: number, { header }: StoredBatch): number {
  return Math.max(timestamp, header.maxTimestamp);
}

function undefinedIfOutOfRange(error: unknown): undefined {
  if (!hasCode(error, 'offset-out-of-range')) throw error;
  return undefined;
}
