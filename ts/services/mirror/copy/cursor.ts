// A cursor is a mirror's position in one partition of the Kafka cluster that it copies, the *source*. It decides which fetched
// batches continue *the copy*, the records that are already stored in this cluster. It does no I/O: broker-fetcher.ts fetches,
// and a `Sink` stores what the cursor accepts.
//
// The source's log can change below the position, for example in an unclean election. Say the copy has reached offset 100, and
// the source is truncated to 90 and grows to 120 again. Continuing at 100 would join two different histories. So after a start,
// an error or a change of leader, two checks come before any batch is accepted:
//
// - `validate` looks at the source's log start, and at where the leader epoch of the last copied batch ends there, here at 90.
//   This works even if the source no longer has that batch.
// - The *comparison*: the next fetch starts at 99 instead of 100, and the batch that it returns must be the one that was copied
//   last. This works without leader epochs, and also finds a source that was rolled back and has reused an epoch.
//
// A failed check throws a `StopError`, which stops the partition until an operator acts. Two more invariants hold:
//
// 1. Batches are accepted in offset order, each once.
// 2. The position passes over an offset only if the source returns a later batch for it, which means that it was compacted.

import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { attributeBits, type BatchHeader } from '@millrace/protocol/records/header';
import { StopError } from '../errors.js';
import type { EpochEnd, FetchedPartition } from '../source/logs.js';

interface BatchIdentity {
  readonly baseOffset: number;
  /** Absent if compaction has rewritten the batch. */
  readonly crc?: number | undefined;
}

export interface Position {
  /** The source offset that is copied next. */
  readonly offset: number;
  /** The source's leader epoch of the batch that ends before `offset`. */
  readonly leaderEpoch?: number | undefined;
  readonly lastBatch?: BatchIdentity | undefined;
}

/** The batches from one fetch that are to be stored. */
export interface Accepted {
  /** The position before them. The first batch may begin below it, if the source's log starts inside that batch. */
  readonly from: number;
  readonly batches: Uint8Array;
  /** `batches`, preceded by the already copied batch that was fetched again for the comparison, if there is one. */
  readonly allBatches: Uint8Array;
  readonly next: Position;
  /** Whether compaction has removed records between `from` and `next`. */
  readonly hasGaps: boolean;
}

/** Stores one partition's fetched batches in this cluster. Calls never overlap, and after a failure the next is `open`. */
export interface Sink {
  /** Returns the durable position. */
  open(): Promise<Position>;
  /** Stores the batches together with their position. It is also called for a fetch that has returned none. */
  write(accepted: Accepted, fetched: FetchedPartition): Promise<void>;
  close(): void;
}

const hasLostRecords = (header: BatchHeader) => header.recordsCount <= header.lastOffsetDelta;

/**
 * Returns what the comparison checks of a batch. An empty batch cannot be compared, because it may be a placeholder for any
 * batches that were removed.
 */
export function identityOf(header: BatchHeader): BatchIdentity | undefined {
  if (header.recordsCount === 0) return undefined;
  const isRewritten = hasLostRecords(header) || (header.attributes & attributeBits.deleteHorizon) !== 0;
  return { baseOffset: header.baseOffset, crc: isRewritten ? undefined : header.crc };
}

export class Cursor {
  #position: Position;
  #mustCompare = false;
  /** The fetch offset that the source has rejected as out of range, until `validate` has found out why. */
  #rejectedOffset: number | undefined;

  constructor(position: Position) {
    this.#position = position;
  }

  get position(): Position {
    return this.#position;
  }

  get fetchOffset(): number {
    return this.#position.offset - (this.#mustCompare ? 1 : 0);
  }

  markOutOfRange(): void {
    this.#rejectedOffset = this.fetchOffset;
  }

  /** `epochEnd` is where the position's leader epoch ends at the source. Throws a `StopError` if the position is lost. */
  validate(logStart: number, epochEnd: EpochEnd | undefined): void {
    const { offset, leaderEpoch, lastBatch } = this.#position;
    if (epochEnd !== undefined && epochEnd.endOffset >= 0 && epochEnd.endOffset < offset) {
      const message = `the source was truncated to offset ${epochEnd.endOffset}, but the copy has reached offset ${offset}`;
      throw new StopError('truncated', message, epochEnd.leaderEpoch === leaderEpoch ? epochEnd.endOffset : undefined);
    }
    if (logStart > offset)
      throw new StopError(
        'trimmed',
        `the source was trimmed: it deleted offsets ${offset} to ${logStart - 1} before they were copied`,
      );
    if (this.#rejectedOffset !== undefined && this.#rejectedOffset >= logStart)
      throw new StopError('truncated', `the source was truncated: it ends below offset ${offset}, which the copy has reached`);
    this.#rejectedOffset = undefined;
    this.#mustCompare = lastBatch !== undefined && logStart < offset;
  }

  /** Takes the response to a fetch at `fetchOffset`. Returns undefined while the comparison is outstanding. */
  accept(records: Uint8Array, highWatermark: number): Accepted | undefined {
    const from = this.#position.offset;
    let start = 0;
    let end = 0;
    let nextOffset = from;
    let last: BatchHeader | undefined;
    let hasGaps = false;
    for (const { header, at } of wholeBatchesOf(records)) {
      if (this.#mustCompare && header.lastOffset >= from - 1) this.#compare(header);
      end = at + header.size;
      if (last === undefined && header.lastOffset < from) {
        start = end;
        continue;
      }
      if (last !== undefined && header.baseOffset < nextOffset)
        throw new Error(`the source sent offset ${header.baseOffset} after offset ${last.lastOffset}`);
      hasGaps ||= header.baseOffset > nextOffset || hasLostRecords(header);
      nextOffset = header.lastOffset + 1;
      last = header;
    }
    // The high watermark of a new leader may be behind for a moment, so this is retried.
    if (highWatermark < from)
      throw new Error(`the source ends at offset ${highWatermark}, below the copy; it may have been truncated`);
    if (this.#mustCompare) return undefined;
    if (last !== undefined) this.#position = positionAfter(last);
    return { from, batches: records.subarray(start, end), allBatches: records.subarray(0, end), next: this.#position, hasGaps };
  }

  #compare(header: BatchHeader): void {
    const { offset, lastBatch: copied } = this.#position;
    const found = header.baseOffset < offset ? identityOf(header) : undefined;
    if (found !== undefined && copied !== undefined) {
      const hasSameOffsets = found.baseOffset === copied.baseOffset && header.lastOffset === offset - 1;
      const hasOtherBytes = found.crc !== undefined && copied.crc !== undefined && found.crc !== copied.crc;
      if (!hasSameOffsets || hasOtherBytes)
        throw new StopError(
          'truncated',
          `the source was truncated and written again: its offset ${offset - 1} differs from the copy`,
        );
      this.#position = positionAfter(header);
    }
    this.#mustCompare = false;
  }
}

function positionAfter(header: BatchHeader): Position {
  const leaderEpoch = header.leaderEpoch < 0 ? undefined : header.leaderEpoch;
  return { offset: header.lastOffset + 1, leaderEpoch, lastBatch: identityOf(header) };
}
