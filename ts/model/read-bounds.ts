// The offsets that every read returns beside its batches: where the replica's log starts and ends, and how far compaction has
// come. The store writes them (native/src/binding/read_abi.rs), and every hop up to the reader passes them on as a whole. Only
// this module lists them.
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

/** Each is absent or 0 if compaction has removed nothing. */
export interface CompactionBounds {
  /** Compaction may have removed tombstones below this offset. */
  readonly purgedBelow?: number;
  /** The batches may lack a record because one below this offset has replaced it. */
  readonly replacedBelow?: number;
}

export interface ReadBounds extends PartitionOffsets, CompactionBounds {}

/** The same numbers in the store's own terms, where an offset is a plain number. */
export type StoreBounds = { readonly [Field in keyof PartitionOffsets]: number } & CompactionBounds;

export const boundsWords = 5;

/** Returns a new object, to which the caller may add the read's other fields. */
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
