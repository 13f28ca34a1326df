// Reads the requests that a gateway, which serves client connections, sends to a shard, which stores partitions, and encodes the
// replies. They travel through rings, which are queues in shared memory. layout.ts describes the messages, gateway-end.ts is the
// other end, and ts/shard decides what to reply. A word is a 64-bit float.
//
// The batches of a read are returned in one of four forms. Slices point to where they still are in ring memory. Bytes are a copy,
// in the reply ring or sent by message port. A pooled buffer is a copy in shared memory, which the gateway gives back. A file
// region is a range of a segment file for `sendfile`, which stays unchanged until the gateway releases its lease.

import { assert } from '@millrace/common/assert';
import type { Failure } from '@millrace/protocol/errors';
import type { AbortedTransaction } from '../../../model/ports.js';
import { putBounds, type StoreBounds } from '../../../model/read-bounds.js';
import type { RingReader, RingSlot } from '../reader.js';
import type { RingWriter } from '../writer.js';
import type { Slice } from './hot-memory.js';
import type { LargeAppend, ShardLinkPort } from './large-batches.js';
import {
  appendedWords,
  failureSizeMax,
  fileRegionWords,
  inRingSizeMax,
  readWord,
  readWords,
  replyKind,
  slicesMax,
  sliceWords,
  wordSize,
} from './layout.js';
import { type ReplyBuffer, ReplyBufferPool } from './reply-buffer-pool.js';

export interface ShardRings {
  readonly requests: RingReader;
  readonly requestWords: Float64Array;
  readonly replies: RingWriter;
  readonly replyWords: Float64Array;
  readonly replyCapacity: number;
}

/** A leased file region of batches, as the log reports it. */
export interface LeasedRegion {
  readonly lease: number;
  readonly file: number;
  readonly position: number;
  readonly size: number;
}

/** The header that precedes the batches in a read reply. */
export interface ReadHead {
  readonly bounds: StoreBounds;
  readonly base: number;
  readonly next: number;
  readonly leaderEpoch: number;
  /** Whether all the batches are below the last stable offset, and overlap no aborted transaction. */
  readonly isCommitted?: boolean;
  /** The version of the log that was read. Compaction rewrites batches, and so starts a new one. */
  readonly generation?: number;
}

export interface AppendedReply {
  readonly requestId: number;
  readonly base: number;
  readonly next: number;
  readonly timestampMs: number;
  readonly leaderEpoch: number;
  readonly logStart: number;
  readonly flags: number;
}

export interface ReadSize {
  readonly size: number;
  /** Space in the reply ring that the gateway has reserved for the bytes. */
  readonly reservedSize: number;
  /** Whether the gateway accepts a pooled reply buffer, which it must release later. */
  readonly allowPooledBuffer: boolean;
  readonly aborted?: readonly AbortedTransaction[] | undefined;
}

/** Maximum acknowledgements sent in one slot. They take a sixteenth of the smallest ring. */
const appendsPerReply = 64;

/**
 * A shard's end of its link to one gateway.
 *
 * Runs on the shard's thread. The results of requests never wait, because the gateway reserves half of the ring for them
 * (`linkLimits`). Acknowledgements and failures queue for the other half. Notifications can find the ring full, which `tail`
 * reports.
 */
export class ShardEnd {
  readonly #rings: ShardRings;
  readonly #port: ShardLinkPort;
  readonly #pool: ReplyBufferPool;
  readonly #appends = new Float64Array(appendsPerReply * appendedWords);
  #appendsCount = 0;
  /** Bounded by what the gateway may have in flight. */
  readonly #unsent: { readonly kind: number; readonly handle: number; readonly requestId: number; readonly bytes: Uint8Array }[] =
    [];

  constructor(rings: ShardRings, port: ShardLinkPort, poolSizeMax: number) {
    this.#rings = rings;
    this.#port = port;
    this.#pool = new ReplyBufferPool(poolSizeMax);
  }

  onLargeAppend(callback: (append: LargeAppend) => void): void {
    this.#port.receive(callback);
  }

  /** The next request, valid until the next call. Its words start at `offset / 8` in `requestWords`. */
  next(): RingSlot | undefined {
    return this.#rings.requests.next();
  }

  word(slot: RingSlot, index: number): number {
    return this.#rings.requestWords[slot.offset / wordSize + index] ?? 0;
  }

  /** Frees the ring space of the requests read in this tick. */
  freeRequests(): void {
    this.#rings.requests.free();
  }

  appended({ requestId, base, next, timestampMs, leaderEpoch, logStart, flags }: AppendedReply): void {
    if (this.#appendsCount === appendsPerReply) this.flush();
    const words = this.#appends;
    const at = this.#appendsCount * appendedWords;
    words[at] = requestId;
    words[at + 1] = base;
    words[at + 2] = next;
    words[at + 3] = timestampMs;
    words[at + 4] = leaderEpoch;
    words[at + 5] = logStart;
    words[at + 6] = flags;
    this.#appendsCount += 1;
  }

  /** Sends the acknowledgements collected in this tick. */
  flush(): void {
    if (this.#appendsCount > 0) {
      const bytes = new Uint8Array(this.#appends.buffer, 0, this.#appendsCount * appendedWords * wordSize);
      this.#unsent.push({ kind: replyKind.appended, handle: 0, requestId: 0, bytes: bytes.slice() });
      this.#appendsCount = 0;
    }
    const { replies, replyCapacity } = this.#rings;
    for (let next = this.#unsent[0]; next !== undefined; next = this.#unsent[0]) {
      // The gateway wakes this thread once there is space.
      const claim = replies.claim(next.bytes.length, replyCapacity / 2);
      if (claim < 0) return;
      replies.data.set(next.bytes, claim);
      replies.publish(claim, next.handle, next.kind, next.requestId);
      this.#unsent.shift();
    }
  }

  failed(handle: number, requestId: number, failure: Failure): void {
    this.flush();
    this.#unsent.push({ kind: replyKind.failed, handle, requestId, bytes: failureBytes(failure) });
    this.flush();
  }

  respond(handle: number, requestId: number, words: ArrayLike<number>): void {
    if (this.#fitsInRing(words.length * wordSize)) this.#reply(replyKind.result, handle, requestId, words);
    else this.#port.send({ kind: replyKind.result, requestId, words: Float64Array.from(words) }, []);
  }

  #fitsInRing(size: number): boolean {
    return size <= inRingSizeMax(this.#rings.replyCapacity);
  }

  slices(
    handle: number,
    requestId: number,
    head: ReadHead,
    batches: readonly Slice[],
    aborted?: readonly AbortedTransaction[],
  ): void {
    if (aborted !== undefined || !this.#fitsInRing(sliceReplySize(batches) * wordSize)) {
      const words = new Float64Array(sliceReplySize(batches));
      putSlices(words, 0, head, batches);
      this.#port.send({ kind: replyKind.slices, requestId, words, aborted }, []);
      return;
    }
    const claim = this.#claim(sliceReplySize(batches) * wordSize);
    putSlices(this.#rings.replyWords, claim / wordSize, head, batches);
    this.#rings.replies.publish(claim, handle, replyKind.slices, requestId);
  }

  /** Replies with a file region, which stays unchanged until its lease is released. */
  fileRegion(handle: number, requestId: number, head: ReadHead, { lease, file, position, size }: LeasedRegion): void {
    const claim = this.#claim((readWords + fileRegionWords) * wordSize);
    const { replyWords, replies } = this.#rings;
    const at = claim / wordSize;
    putHead(replyWords, at, head, size);
    replyWords.set([lease, file, position], at + readWords);
    replies.publish(claim, handle, replyKind.fileRegion, requestId);
  }

  /** Asks the gateway to release a lease. Returns false if the ring has no space now. */
  recalled(handle: number, lease: number): boolean {
    const claim = this.#rings.replies.claim(wordSize, this.#replyReserve);
    if (claim < 0) return false;
    this.#publish(claim, replyKind.recalled, handle, 0, [lease]);
    return true;
  }

  /** Replies that the read needs `size` bytes and returned nothing. */
  sizeRequired(handle: number, requestId: number, size: number): void {
    this.#reply(replyKind.sizeRequired, handle, requestId, [size]);
  }

  /** Replies with bytes read from a file. `fill` copies them into the target and returns their header. */
  bytes(
    handle: number,
    requestId: number,
    { size, reservedSize, allowPooledBuffer, aborted }: ReadSize,
    fill: (target: Uint8Array) => ReadHead,
  ): void {
    if (aborted !== undefined) {
      this.#sendDedicated(requestId, size, fill, aborted);
      return;
    }
    if (size > reservedSize || !this.#fitsInRing(size)) {
      const buffer = allowPooledBuffer && size > 0 ? this.#pool.take(size) : undefined;
      if (buffer === undefined) this.#sendDedicated(requestId, size, fill);
      else this.#sendPooled(handle, requestId, buffer, size, fill);
      return;
    }
    const claim = this.#claim(readWords * wordSize + size);
    const from = claim + readWords * wordSize;
    const head = fill(this.#rings.replies.data.subarray(from, from + size));
    putHead(this.#rings.replyWords, claim / wordSize, head, size);
    this.#rings.replies.publish(claim, handle, replyKind.bytes, requestId);
  }

  #sendDedicated(
    requestId: number,
    size: number,
    fill: (target: Uint8Array) => ReadHead,
    aborted?: readonly AbortedTransaction[],
  ): void {
    const bytes = new Uint8Array(size);
    const words = new Float64Array(readWords);
    putHead(words, 0, fill(bytes), size);
    this.#port.send({ kind: replyKind.bytes, requestId, words, bytes, aborted }, [bytes.buffer]);
  }

  /**
   * Replies with a pooled buffer. On first use the buffer itself must reach the gateway, so that reply goes by message
   * port.
   */
  #sendPooled(
    handle: number,
    requestId: number,
    buffer: ReplyBuffer,
    size: number,
    fill: (target: Uint8Array) => ReadHead,
  ): void {
    const bytes = buffer.bytes.subarray(0, size);
    const words = new Float64Array(readWords + 1);
    putHead(words, 0, fill(bytes), size);
    words[readWords] = buffer.index;
    if (buffer.isKnown) this.#reply(replyKind.pooledBuffer, handle, requestId, words);
    else this.#port.send({ kind: replyKind.bytes, requestId, words, bytes, memory: buffer.index }, []);
  }

  /** Returns a reply buffer to the pool once the gateway has finished with it. */
  releaseBuffer(index: number): void {
    this.#pool.release(index);
  }

  /**
   * Whether one `tail` notification can carry these slices. A longer list might never be sent, even into an empty ring, because a
   * notification must leave three quarters of the ring free for replies.
   */
  fitsInTail(batches: readonly Slice[]): boolean {
    return batches.length <= slicesMax && this.#fitsInRing(sliceReplySize(batches) * wordSize);
  }

  /**
   * Notifies the gateway of a new high watermark. Returns false if the ring has no space now, in which case the next
   * notification covers it.
   */
  tail(handle: number, head: ReadHead, batches: readonly Slice[]): boolean {
    const claim = this.#rings.replies.claim(sliceReplySize(batches) * wordSize, this.#replyReserve);
    if (claim < 0) return false;
    putSlices(this.#rings.replyWords, claim / wordSize, head, batches);
    this.#rings.replies.publish(claim, handle, replyKind.tail, 0);
    return true;
  }

  /** Bytes that an unsolicited notification must leave free for replies. */
  get #replyReserve(): number {
    return (this.#rings.replyCapacity * 3) / 4;
  }

  #reply(kind: number, handle: number, requestId: number, words: ArrayLike<number>): void {
    this.#publish(this.#claim(words.length * wordSize), kind, handle, requestId, words);
  }

  #publish(claim: number, kind: number, handle: number, requestId: number, words: ArrayLike<number>): void {
    this.#rings.replyWords.set(words, claim / wordSize);
    this.#rings.replies.publish(claim, handle, kind, requestId);
  }

  #claim(size: number): number {
    const claim = this.#rings.replies.claim(size);
    assert(claim >= 0, () => `no space for a reply of ${size} bytes: the gateway has exceeded its in-flight limits`);
    return claim;
  }

  beforeSleep(): boolean {
    return this.#rings.requests.beforeSleep();
  }

  awake(): void {
    this.#rings.requests.awake();
  }
}

function failureBytes(failure: Failure): Uint8Array {
  const bytes = new TextEncoder().encode(JSON.stringify(failure));
  const excess = bytes.length - failureSizeMax;
  const { message = '' } = failure;
  if (excess <= 0 || message === '') return bytes;
  // Each character takes at least one byte.
  return failureBytes({ ...failure, message: message.slice(0, Math.max(0, message.length - excess)) });
}

function putSlices(words: Float64Array, start: number, head: ReadHead, batches: readonly Slice[]): void {
  let at = start;
  putHead(words, at, head, batches.length);
  at += readWords;
  for (const { ring, position, offset, size } of batches) {
    words[at] = ring;
    words[at + 1] = Number(position >> 32n);
    words[at + 2] = Number(position & 0xffffffffn);
    words[at + 3] = offset;
    words[at + 4] = size;
    at += sliceWords;
  }
}

function putHead(words: Float64Array, at: number, head: ReadHead, count: number): void {
  putBounds(words, at, head.bounds);
  words[at + readWord.base] = head.base;
  words[at + readWord.next] = head.next;
  words[at + readWord.leaderEpoch] = head.leaderEpoch;
  words[at + readWord.isCommitted] = head.isCommitted === true ? 1 : 0;
  words[at + readWord.generation] = head.generation ?? 0;
  words[at + readWord.count] = count;
}

/** The reply's size in words. */
function sliceReplySize(batches: readonly Slice[]): number {
  assert(batches.length <= slicesMax, 'too many batches for one reply');
  return readWords + batches.length * sliceWords;
}
