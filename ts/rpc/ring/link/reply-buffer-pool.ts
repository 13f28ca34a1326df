// Memory for the batches that a shard, which stores partitions, reads for a gateway, which serves clients. A pooled buffer is
// shared memory that the two threads reuse. A dedicated buffer is allocated for one reply, and moves to the gateway by message
// port.

import { assert } from '@millrace/common/assert';
import { allocateShared } from '../memory.js';

/** Smaller buffers come from the allocator's arenas, so freeing them early would return no memory to the system. */
const sizeMin = 256 << 10;

/**
 * Frees a dedicated reply buffer now. All views of it become empty.
 *
 * The garbage collector would free it much later: V8 lets each thread collect about 64 MiB of dead buffers first, which no
 * memory budget accounts for.
 */
export function freeBuffer(bytes: Uint8Array | undefined): void {
  if (bytes === undefined || bytes.length < sizeMin || !(bytes.buffer instanceof ArrayBuffer)) return;
  bytes.buffer.transfer(0);
}

const bufferSizeMin = 64 << 10;
/** Number of size classes, 64 KiB to 1 MiB. Larger replies get a dedicated buffer. */
const sizeCount = 5;

/** A buffer for one reply, of at least the requested size. */
export interface ReplyBuffer {
  /** Identifies the buffer on both ends of the link. */
  readonly index: number;
  readonly bytes: Uint8Array;
  /** The gateway has received this buffer before, so sending its index is enough. */
  readonly isKnown: boolean;
}

interface PooledBuffer extends ReplyBuffer {
  isTaken: boolean;
  isKnown: boolean;
}

/**
 * A pool of shared buffers that hold read replies for one gateway until it releases them. Allocating a buffer per reply
 * would cost more than the read itself, mostly in garbage collection.
 *
 * Runs on the shard's thread. The gateway may read a buffer from the reply until it releases it.
 */
export class ReplyBufferPool {
  readonly #buffers: PooledBuffer[] = [];
  /** Free lists by size class. Each class is twice the size of the previous one. */
  readonly #free: PooledBuffer[][] = Array.from({ length: sizeCount }, () => []);
  readonly #sizeMax: number;
  #size = 0;

  /** The pool grows to at most `sizeMax` bytes. Replies that do not fit get a dedicated buffer. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /** Returns undefined if the reply needs a dedicated buffer. */
  take(size: number): ReplyBuffer | undefined {
    const least = sizeIndexOf(size);
    const fitting = this.#free.findIndex((free, index) => index >= least && free.length > 0);
    const found = this.#free[fitting]?.pop() ?? this.#allocate(least);
    if (found !== undefined) found.isTaken = true;
    return found;
  }

  #allocate(sizeIndex: number): PooledBuffer | undefined {
    const size = bufferSizeMin << sizeIndex;
    // The smallest size class may grow the pool only to half of its limit. Buffers are never freed, so one fetch of many small
    // replies would otherwise leave no room for larger ones for good.
    const sizeMax = sizeIndex === 0 ? this.#sizeMax / 2 : this.#sizeMax;
    if (sizeIndex >= sizeCount || this.#size + size > sizeMax) return undefined;
    this.#size += size;
    const buffer = { index: this.#buffers.length, bytes: allocateShared(size), isTaken: true, isKnown: false };
    this.#buffers.push(buffer);
    return buffer;
  }

  release(index: number): void {
    const buffer = this.#buffers[index];
    assert(buffer?.isTaken === true, () => `reply buffer ${index} was released twice`);
    buffer.isTaken = false;
    buffer.isKnown = true;
    this.#free[sizeIndexOf(buffer.bytes.length)]?.push(buffer);
  }
}

function sizeIndexOf(size: number): number {
  return Math.max(0, Math.ceil(Math.log2(size / bufferSizeMin)));
}
