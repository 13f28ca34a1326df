import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset as offsetOf } from '@millrace/protocol/offset';
import type { AbortedTransaction, Batches, HeldRead, PartitionOffsets, ReadResult, Tail } from '../../../model/ports.js';
import type { HotMemory, Slice } from './hot-memory.js';
import { readWords, replyKind, sliceWords, wordSize } from './layout.js';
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

/** Indexes of words in the read header. */
const baseWord = 3;
const isCommittedWord = 6;
const generationWord = 7;
const purgedBelowWord = 8;
const replacedBelowWord = 9;
const countWord = 10;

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
  const isCommitted = words[slot.word + isCommittedWord] === 1;
  return { logStart, highWatermark, lastStable, batches: hotBatches(hot, slot, words), isCommitted };
}

function countOf(slot: ReplySlot, words: Float64Array): number {
  return words[slot.word + countWord] ?? 0;
}

const noSlices: readonly Slice[] = [];

/** Decodes the slices of the reply whose payload starts at index `word`. */
export function decodeSlices(kind: number, word: number, words: Float64Array): readonly Slice[] {
  if (kind !== replyKind.slices && kind !== replyKind.tail) return noSlices;
  const slices: Slice[] = [];
  const count = words[word + countWord] ?? 0;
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
  const at = slot.word + baseWord;
  const base = offsetOf(words[at] ?? 0);
  const next = offsetOf(words[at + 1] ?? 0);
  let size = 0;
  for (const part of parts) size += part.length;
  return { parts, size, base, next, leaderEpoch: words[at + 2] ?? 0, generation: words[slot.word + generationWord] };
}

/** Decodes the reply to `hold`. Its batches, if any, are in a buffer of their own. */
export function decodeHeldRead(slot: ReplySlot, words: Float64Array, release: () => void): HeldRead {
  const { logStart, highWatermark, lastStable } = offsetsAt(slot, words);
  const { bytes, aborted } = slot;
  const purgedBelow = words[slot.word + purgedBelowWord];
  const replacedBelow = words[slot.word + replacedBelowWord];
  if (bytes === undefined || bytes.length === 0)
    return { logStart, highWatermark, lastStable, purgedBelow, replacedBelow, batches: undefined };
  return {
    logStart,
    highWatermark,
    lastStable,
    purgedBelow,
    replacedBelow,
    batches: { ...batchesOf(slot, words, [bytes]), release },
    aborted,
  };
}

/** Decodes a read reply that holds a file region. */
export function decodeFileRegionReply({ word }: ReplySlot, words: Float64Array) {
  const at = (index: number) => words[word + index] ?? 0;
  return {
    logStart: offsetOf(at(0)),
    highWatermark: offsetOf(at(1)),
    lastStable: offsetOf(at(2)),
    purgedBelow: at(purgedBelowWord),
    replacedBelow: at(replacedBelowWord),
    batches: {
      base: offsetOf(at(baseWord)),
      next: offsetOf(at(baseWord + 1)),
      leaderEpoch: at(baseWord + 2),
      generation: at(generationWord),
    },
    size: at(countWord),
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
  const { logStart, highWatermark, lastStable } = offsetsAt(slot, words);
  const purgedBelow = words[slot.word + purgedBelowWord];
  const replacedBelow = words[slot.word + replacedBelowWord];
  if (countOf(slot, words) === 0) {
    done(ok({ logStart, highWatermark, lastStable, purgedBelow, replacedBelow, batches: undefined }));
    return true;
  }
  const batches =
    slot.kind === replyKind.bytes ? batchesOf(slot, words, [bytesOf(slot, words, data)]) : hotBatches(hot, slot, words);
  if (batches === undefined) return false;
  done(ok({ logStart, highWatermark, lastStable, purgedBelow, replacedBelow, batches, aborted: slot.aborted }));
  freeBuffer(slot.bytes);
  return true;
}

function bytesOf(slot: ReplySlot, words: Float64Array, data: Uint8Array): Uint8Array {
  if (slot.bytes !== undefined) return slot.bytes;
  const from = slot.offset + readWords * wordSize;
  return data.subarray(from, from + countOf(slot, words));
}
