// The offsets that every read of a partition returns beside its batches: where the replica's log starts and ends, and how far
// compaction has come. The Rust storage engine, called the store, writes them as five numbers (native/src/binding/read_abi.rs).
// Every thread and node between it and the reader passes them on as a whole, so only this module lists the fields.
//
// Compaction runs while a reader reads, and can mislead it in two ways (docs/internals/keys.md).
//
// It can hide a key. Say the reader wants the state as of offset 100, and key `a` is at 80. Before the reader gets there, `a` is
// written again at 120, and compaction removes 80. Stopping at 100 would report that `a` has no value. So the reader must reach
// both its own end and the highest `replacedBelow` of its reads, here at least 121.
//
// It can hide a deletion. Say the reader has `b` from offset 10, and compaction removes the tombstone at 90 before that is read.
// The reader would keep `b` forever. It is safe if each read began at or above `purgedBelow`. `PartitionPass`
// (ts/gateway/tables/latest-reads.ts) says when a reader is safe below that.

import { type Offset, offset as offsetOf } from '@millrace/protocol/offset';

export interface PartitionOffsets {
  readonly logStart: Offset;
  readonly highWatermark: Offset;
  /** The last stable offset: every transaction that began below it has ended. At most the high watermark. */
  readonly lastStable: Offset;
}

/** How far compaction has come. Each field is absent or 0 if compaction has removed nothing. */
export interface CompactionBounds {
  /** Compaction may have removed tombstones below this offset. */
  readonly purgedBelow?: number;
  /** Compaction may have removed a record from the batches because a later record of its key, below this offset, replaced it. */
  readonly replacedBelow?: number;
}

export interface ReadBounds extends PartitionOffsets, CompactionBounds {}

/** `ReadBounds` as the store returns them, with plain numbers instead of the `Offset` type. */
export type StoreBounds = { readonly [Field in keyof PartitionOffsets]: number } & CompactionBounds;

/** How many elements of a `Float64Array` the bounds take. */
export const boundsWords = 5;

/** Decodes the bounds that start at index `at`. The object is new, so the caller may add the read's other fields to it. */
export function boundsAt(words: Float64Array, at: number): ReadBounds {
  return {
    logStart: offsetOf(words[at] ?? 0),
    highWatermark: offsetOf(words[at + 1] ?? 0),
    lastStable: offsetOf(words[at + 2] ?? 0),
    purgedBelow: words[at + 3] ?? 0,
    replacedBelow: words[at + 4] ?? 0,
  };
}

export function putBounds(words: Float64Array, at: number, bounds: StoreBounds): void {
  words[at] = bounds.logStart;
  words[at + 1] = bounds.highWatermark;
  words[at + 2] = bounds.lastStable;
  words[at + 3] = bounds.purgedBelow ?? 0;
  words[at + 4] = bounds.replacedBelow ?? 0;
}
