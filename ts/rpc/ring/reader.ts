// Reads from a ring: a queue in shared memory between two threads (layout.ts). The producer (writer.ts) publishes one slot for
// each message by advancing the ring's tail. This side reads up to the tail, and gives the space back by advancing the head. Each
// side wakes the other through a doorbell, which is an eventfd, and only if the other is waiting.

import { layout, slotSize } from './layout.js';
import { type RingMemory, RingViews, slotWord, word } from './memory.js';
import type { Doorbell } from './wakeup.js';

/** One published slot, valid until the next call of `next`. */
export interface RingSlot {
  /** Byte offset of the payload in `data`. */
  readonly offset: number;
  readonly size: number;
  readonly target: number;
  readonly flags: number;
  readonly requestId: number;
}

/**
 * The consumer side of a ring that JavaScript reads, used for replies. Such a ring has no leases, by which other threads keep
 * reading slots in place, so slots can be freed as soon as they are read. Rings with leases are consumed by the native
 * counterpart, native/src/ring/reader.rs.
 *
 * Used by a single thread.
 */
export class RingReader {
  /** The data area. A slot's bytes stay valid until `free`. */
  readonly data: Uint8Array;
  readonly #views: RingViews;
  readonly #producer: Doorbell;
  readonly #capacity: number;
  /** The end of the last slot returned or skipped. */
  #read: bigint;
  /** The read position as a byte offset in the data area. */
  #offset: number;
  /** Bytes between the read position and the tail as last loaded. More may have been published since. */
  #ahead = 0;
  readonly #slot = { offset: 0, size: 0, target: 0, flags: 0, requestId: 0 };

  constructor(memory: RingMemory, producer: Doorbell) {
    this.#views = new RingViews(memory);
    if (this.#views.flags[word.leaseCount] !== 0) throw new Error('a ring with leases must be consumed by native code');
    this.data = this.#views.data;
    this.#producer = producer;
    this.#capacity = memory.capacity;
    this.#read = Atomics.load(this.#views.positions, word.readPosition);
    this.#offset = Number(this.#read % BigInt(memory.capacity));
    this.awake();
  }

  /**
   * Returns the next published slot, skipping aborted slots and the padding at the end of the data area. The next call reuses the
   * returned object.
   */
  next(): RingSlot | undefined {
    const { slots } = this.#views;
    while (this.#hasMore()) {
      const offset = this.#offset;
      const header = offset >>> 2;
      this.#advance(slotSize(slots[header + slotWord.payloadSize] ?? 0));
      if (slots[header + slotWord.state] === layout.statePublished) return this.#decodeSlot(offset, header);
    }
    return undefined;
  }

  /** Frees everything read so far, and wakes the producer if its claim now fits. Call once per wake-up, not per slot. */
  free(): void {
    const { positions } = this.#views;
    Atomics.store(positions, word.readPosition, this.#read);
    Atomics.store(positions, word.floor, this.#read);
    Atomics.store(positions, word.head, this.#read);
    const wantedHead = Atomics.load(positions, word.wantedHead);
    if (wantedHead !== 0n && wantedHead <= this.#read) this.#producer.ring();
  }

  /** Announces that this thread is about to sleep. Returns true if it may sleep until its doorbell rings. */
  beforeSleep(): boolean {
    Atomics.store(this.#views.flags, word.sleeping, 1);
    if (!this.#hasMore()) return true;
    this.awake();
    return false;
  }

  /** Call after every wake-up, before reading, so that producers stop ringing the doorbell. */
  awake(): void {
    Atomics.store(this.#views.flags, word.sleeping, 0);
  }

  /** Rejects further claims. Slots already published can still be read. */
  close(): void {
    Atomics.store(this.#views.flags, word.closed, 1);
    this.#producer.ring();
  }

  /** Whether the producer has ended and everything it published has been read. */
  isDrained(): boolean {
    return Atomics.load(this.#views.flags, word.ended) !== 0 && !this.#hasMore();
  }

  #hasMore(): boolean {
    if (this.#ahead === 0) this.#ahead = Number(Atomics.load(this.#views.positions, word.tail) - this.#read);
    return this.#ahead > 0;
  }

  #advance(size: number): void {
    if (size > this.#ahead)
      throw new Error(`a slot of ${size} bytes crosses the tail at position ${this.#read + BigInt(this.#ahead)}`);
    this.#read += BigInt(size);
    this.#offset = (this.#offset + size) % this.#capacity;
    this.#ahead -= size;
  }

  #decodeSlot(offset: number, header: number): RingSlot {
    const { slots } = this.#views;
    const slot = this.#slot;
    slot.offset = offset + layout.slotHeaderSize;
    slot.size = slots[header + slotWord.payloadSize] ?? 0;
    slot.target = slots[header + slotWord.target] ?? 0;
    slot.flags = slots[header + slotWord.flags] ?? 0;
    slot.requestId = (slots[header + slotWord.requestIdLow] ?? 0) + (slots[header + slotWord.requestIdHigh] ?? 0) * 2 ** 32;
    return slot;
  }
}
