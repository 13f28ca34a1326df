// Writes to a ring: a queue in shared memory between two threads (layout.ts). The writer claims a slot for a message, fills it in
// place and publishes it. The consumer reads the slots between the ring's head and its tail, and advances the head to free them.
//
// Say slots A and B are claimed in that order, and B is published first. The tail stays before A, so the consumer sees neither.
// Once A is published or aborted, the tail moves past both. If the consumer is asleep, its doorbell, an eventfd, then wakes it.

import { layout, slotSize } from './layout.js';
import { type RingMemory, RingViews, slotWord, word } from './memory.js';
import type { Doorbell } from './wakeup.js';

/** Negative results that `claim` returns instead of a byte offset. Nothing was written. */
export const claimError = {
  /** The ring is full. The needed space is recorded, and the consumer rings the doorbell once it is free. */
  wouldBlock: -1,
  /** The payload can never fit, so the batch needs its own aligned buffer (durability.md rule 19). */
  tooLarge: -2,
  /** The consumer has closed the ring. */
  closed: -3,
} as const;

/**
 * The only producer of a ring. Several threads can share a ring only through native/src/ring/writer.rs.
 *
 * A claim is just the byte offset of its payload in `data`, so claiming allocates nothing. Claims are taken in ring order
 * and may be published or aborted in any order. The slot headers record which are still open.
 *
 * Used by a single thread, until `end`.
 */
export class RingWriter {
  /** The data area. Between claim and publish, this thread owns the claimed bytes. */
  readonly data: Uint8Array;
  readonly #views: RingViews;
  readonly #consumer: Doorbell;
  readonly #capacity: number;
  /** The end of the slots visible to the consumer, as last stored. */
  #tail: bigint;
  /** The tail as a byte offset in the data area. */
  #tailOffset: number;
  /** Bytes claimed after the tail. */
  #open = 0;
  /** Bytes known to be free after the last claim. More may have been freed since. */
  #free = 0;
  /** The head at which the smallest blocked claim would fit, as last stored. 0 if none is blocked. */
  #wantedHead = 0n;

  constructor(memory: RingMemory, consumer: Doorbell) {
    this.#views = new RingViews(memory);
    this.data = this.#views.data;
    this.#consumer = consumer;
    this.#capacity = memory.capacity;
    this.#tail = Atomics.load(this.#views.positions, word.tail);
    this.#tailOffset = Number(this.#tail % BigInt(memory.capacity));
    this.#refresh();
  }

  /**
   * Claims a slot and returns the byte offset of its payload in `data`, or a negative `claimError`. The claim succeeds only
   * if `reserved` more bytes remain free for others.
   */
  claim(payloadSize: number, reserved = 0): number {
    if (payloadSize > this.#capacity / 4) return claimError.tooLarge;
    if (Atomics.load(this.#views.flags, word.closed) !== 0) return claimError.closed;
    const size = slotSize(payloadSize);
    const pad = this.#padBefore(size);
    if (!this.#ensureSpace(pad + size + reserved)) return claimError.wouldBlock;
    if (pad > 0) this.#take(pad - layout.slotHeaderSize, layout.statePad);
    return this.#take(payloadSize, layout.stateClaimed);
  }

  /**
   * Publishes the claim. The consumer sees it once all older claims are published or aborted. `requestId` must be a safe
   * integer.
   */
  publish(claim: number, target: number, flags: number, requestId: number): void {
    const { slots } = this.#views;
    const header = (claim - layout.slotHeaderSize) >>> 2;
    slots[header + slotWord.target] = target;
    slots[header + slotWord.flags] = flags;
    slots[header + slotWord.requestIdLow] = requestId;
    slots[header + slotWord.requestIdHigh] = requestId / 2 ** 32;
    this.#settle(header, layout.statePublished);
  }

  /** Leaves a hole that the consumer skips. */
  abort(claim: number): void {
    this.#settle((claim - layout.slotHeaderSize) >>> 2, layout.stateHole);
  }

  /** Marks the ring as ended. Claims that are still open are lost. */
  end(): void {
    Atomics.store(this.#views.flags, word.ended, 1);
    this.#ringIfAsleep();
  }

  /** The padding needed to reach the end of the data area if a slot of this size would cross it, otherwise 0. */
  #padBefore(size: number): number {
    const rest = this.#capacity - this.#claimOffset();
    return size > rest ? rest : 0;
  }

  #ensureSpace(size: number): boolean {
    if (size > this.#free || this.#wantedHead !== 0n) this.#refresh();
    if (size > this.#free) this.#requestSpace(size);
    if (size <= this.#free) return true;
    // The consumer cannot free slots that another thread is still reading in place. That thread may have finished since, and only
    // the consumer can check, so it is woken.
    this.#ringIfAsleep();
    return false;
  }

  /**
   * Records the space needed. The smallest request wins: blocked callers claim again after every wake-up, which records a
   * larger request again.
   */
  #requestSpace(size: number): void {
    const wantedHead = this.#tail + BigInt(this.#open + size - this.#capacity);
    if (this.#wantedHead === 0n || wantedHead < this.#wantedHead) this.#wantedHead = wantedHead;
    Atomics.store(this.#views.positions, word.wantedHead, this.#wantedHead);
    this.#refresh();
  }

  /** Reloads the head. A recorded request is cleared only when the head reaches it, even if a smaller claim fits meanwhile. */
  #refresh(): void {
    const head = Atomics.load(this.#views.positions, word.head);
    this.#free = this.#capacity - this.#open - Number(this.#tail - head);
    if (this.#wantedHead === 0n || this.#wantedHead > head) return;
    this.#wantedHead = 0n;
    Atomics.store(this.#views.positions, word.wantedHead, 0n);
  }

  #take(payloadSize: number, state: number): number {
    const offset = this.#claimOffset();
    const { slots } = this.#views;
    slots[(offset >>> 2) + slotWord.payloadSize] = payloadSize;
    slots[(offset >>> 2) + slotWord.state] = state;
    const size = slotSize(payloadSize);
    this.#open += size;
    this.#free -= size;
    return offset + layout.slotHeaderSize;
  }

  #claimOffset(): number {
    return (this.#tailOffset + this.#open) % this.#capacity;
  }

  #settle(header: number, state: number): void {
    this.#views.slots[header + slotWord.state] = state;
    const settled = this.#settledSize();
    if (settled === 0) return;
    this.#tail += BigInt(settled);
    this.#tailOffset = (this.#tailOffset + settled) % this.#capacity;
    this.#open -= settled;
    Atomics.store(this.#views.positions, word.tail, this.#tail);
    this.#ringIfAsleep();
  }

  /** Bytes from the tail to the oldest open claim. */
  #settledSize(): number {
    const { slots } = this.#views;
    let size = 0;
    while (size < this.#open) {
      const header = ((this.#tailOffset + size) % this.#capacity) >>> 2;
      if (slots[header + slotWord.state] === layout.stateClaimed) break;
      size += slotSize(slots[header + slotWord.payloadSize] ?? 0);
    }
    return size;
  }

  #ringIfAsleep(): void {
    if (Atomics.load(this.#views.flags, word.sleeping) !== 0) this.#consumer.ring();
  }
}
