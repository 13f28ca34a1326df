// Decodes a shard's replies to reads, for gateway-end.ts. layout.ts describes them. Each starts with a header of words, which are
// 64-bit floats. What follows is the batches' bytes, or where to find them: slices of the shard's ring memory, a pooled buffer,
// or a region of a segment file. A tail is a notification of new batches in a watched partition, and is laid out like slices.
//
// `hot` gives access to that ring memory: the queues in shared memory through which recent batches were produced. Newer batches
// overwrite it, so a slice may be gone by the time its reply is decoded.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset as offsetOf } from '@millrace/protocol/offset';
import type { AbortedTransaction, Batches, HeldRead, PartitionOffsets, ReadResult, Tail } from '../../../model/ports.js';
import { boundsAt } from '../../../model/read-bounds.js';
import type { HotMemory, Slice } from './hot-memory.js';
import { readWord, readWords, replyKind, sliceWords, wordSize } from './layout.js';
import { freeBuffer } from './reply-buffer-pool.js';

/** A slot of the reply ring. Valid until the ring is freed. */
export interface ReplySlot {
  readonly handle: number;
  readonly kind: number;
  readonly requestId: number;
  /** The payload's byte offset in the data area. `word` is the same position in words. */
  readonly offset: number;
  readonly word: number;
  readonly size: number;
  /** The batches in ring memory that the reply refers to. */
  readonly slices: readonly Slice[];
  /** The bytes, if the reply arrived by message port. */
  readonly bytes?: Uint8Array | undefined;
  /** The index of the pooled reply buffer that holds `bytes`. */
  readonly memory?: number | undefined;
  readonly aborted?: readonly AbortedTransaction[] | undefined;
}

/** Decodes the three words with which a read header, a description and the reply to a watch begin. */
export function offsetsAt({ word }: ReplySlot, words: Float64Array): PartitionOffsets {
  return {
    logStart: offsetOf(words[word] ?? 0),
    highWatermark: offsetOf(words[word + 1] ?? 0),
    lastStable: offsetOf(words[word + 2] ?? 0),
  };
}

export function decodeTail(slot: ReplySlot, words: Float64Array, hot: HotMemory): Tail {
  const { logStart, highWatermark, lastStable } = offsetsAt(slot, words);
  const isCommitted = words[slot.word + readWord.isCommitted] === 1;
  return { logStart, highWatermark, lastStable, batches: hotBatches(hot, slot, words), isCommitted };
}

function countOf(slot: ReplySlot, words: Float64Array): number {
  return words[slot.word + readWord.count] ?? 0;
}

const noSlices: readonly Slice[] = [];

/** Decodes the slices of the reply whose payload starts at index `word`. */
export function decodeSlices(kind: number, word: number, words: Float64Array): readonly Slice[] {
  if (kind !== replyKind.slices && kind !== replyKind.tail) return noSlices;
  const slices: Slice[] = [];
  const count = words[word + readWord.count] ?? 0;
  for (let at = word + readWords; slices.length < count; at += sliceWords) slices.push(sliceAt(words, at));
  return slices;
}

function sliceAt(words: Float64Array, at: number): Slice {
  return {
    ring: words[at] ?? 0,
    position: (BigInt(words[at + 1] ?? 0) << 32n) | BigInt(words[at + 2] ?? 0),
    offset: words[at + 3] ?? 0,
    size: words[at + 4] ?? 0,
  };
}

/** The batches that a reply refers to, or undefined unless all of them are still in ring memory. */
function hotBatches(hot: HotMemory, slot: ReplySlot, words: Float64Array): Batches | undefined {
  const parts: Uint8Array[] = [];
  for (const slice of slot.slices) {
    const bytes = hot.find(slice);
    if (bytes === undefined) return undefined;
    parts.push(bytes);
  }
  return parts.length === 0 ? undefined : batchesOf(slot, words, parts);
}

function batchesOf(slot: ReplySlot, words: Float64Array, parts: readonly Uint8Array[]): Batches {
  const { word } = slot;
  const base = offsetOf(words[word + readWord.base] ?? 0);
  const next = offsetOf(words[word + readWord.next] ?? 0);
  let size = 0;
  for (const part of parts) size += part.length;
  const leaderEpoch = words[word + readWord.leaderEpoch] ?? 0;
  return { parts, size, base, next, leaderEpoch, generation: words[word + readWord.generation] };
}

function readOf<B extends Batches>({ word, aborted }: ReplySlot, words: Float64Array, batches: B | undefined) {
  return Object.assign(boundsAt(words, word), { batches, aborted: batches && aborted });
}

/**
 * Decodes the reply to `GatewayEnd.hold`, a read whose batches the gateway keeps until it calls `release`. Its batches, if any,
 * are in a buffer of their own.
 */
export function decodeHeldRead(slot: ReplySlot, words: Float64Array, release: () => void): HeldRead {
  const { bytes } = slot;
  return readOf(slot, words, bytes?.length ? { ...batchesOf(slot, words, [bytes]), release } : undefined);
}

/** Decodes a read reply that holds a file region. */
export function decodeFileRegionReply(slot: ReplySlot, words: Float64Array) {
  const at = (index: number) => words[slot.word + index] ?? 0;
  return {
    bounds: boundsAt(words, slot.word),
    batches: { ...batchesOf(slot, words, []), size: at(readWord.count) },
    lease: at(readWords),
    location: { file: at(readWords + 1), position: at(readWords + 2) },
  };
}

/** Completes a read. Returns false if its bytes have been evicted from ring memory. */
export function completeRead(
  slot: ReplySlot,
  words: Float64Array,
  data: Uint8Array,
  hot: HotMemory,
  done: (result: Result<ReadResult, Failure>) => void,
): boolean {
  if (countOf(slot, words) === 0) {
    done(ok(readOf(slot, words, undefined)));
    return true;
  }
  const batches =
    slot.kind === replyKind.bytes ? batchesOf(slot, words, [bytesOf(slot, words, data)]) : hotBatches(hot, slot, words);
  if (batches === undefined) return false;
  done(ok(readOf(slot, words, batches)));
  freeBuffer(slot.bytes);
  return true;
}

function bytesOf(slot: ReplySlot, words: Float64Array, data: Uint8Array): Uint8Array {
  if (slot.bytes !== undefined) return slot.bytes;
  const from = slot.offset + readWords * wordSize;
  return data.subarray(from, from + countOf(slot, words));
}
