// Lets a thread read batches in place in a ring, a queue in shared memory (layout.ts), although another thread owns the ring and
// reuses its space.
//
// The owner stores a floor, below which it may free bytes, and then checks the leases. A reader stores its lease, and then checks
// the floor. So at least one of them sees the other. Say a reader wants the batch at position 4096. If it then finds the floor at
// 4096 or lower, the batch is safe. If it finds 8192, it gives the lease up, and must read the batch from the log.

import { layout } from './layout.js';
import { type RingMemory, RingViews, word } from './memory.js';
import type { Doorbell } from './wakeup.js';

/**
 * One reader thread's lease on one ring (durability.md rule 17). While it holds a position, no byte from that position on
 * is overwritten. It is acquired and released once per wake-up, never per batch. Mirrors native/src/ring/lease.rs.
 *
 * Used by a single thread. Lease indices are assigned where the threads are started.
 */
export class Lease {
  readonly #views: RingViews;
  readonly #word: number;
  readonly #owner: Doorbell;
  #held: bigint = layout.leaseNone;

  constructor(memory: RingMemory, index: number, owner: Doorbell) {
    this.#views = new RingViews(memory);
    if (!(index >= 0 && index < (this.#views.flags[word.leaseCount] ?? 0)))
      throw new Error('the lease index is out of range for this ring');
    this.#word = word.leases + (index * layout.leaseStride) / 8;
    this.#owner = owner;
  }

  /**
   * Protects everything from a slot's position on. Returns false if the bytes may already be overwritten, in which case
   * they must be read by offset.
   */
  acquire(position: bigint): boolean {
    if (this.#held !== layout.leaseNone) throw new Error('the lease is already held: move or release it instead');
    Atomics.store(this.#views.positions, this.#word, position);
    if (Atomics.load(this.#views.positions, word.floor) > position) {
      this.#store(layout.leaseNone);
      return false;
    }
    this.#held = position;
    return true;
  }

  /** Bytes below this position may already be overwritten. It never decreases. */
  get floor(): bigint {
    return Atomics.load(this.#views.positions, word.floor);
  }

  /** Moves the lease forward, releasing everything below `position`. */
  moveTo(position: bigint): void {
    if (this.#held === layout.leaseNone || position < this.#held)
      throw new Error('a lease must be held and can only move forward');
    this.#store(position);
  }

  release(): void {
    if (this.#held !== layout.leaseNone) this.#store(layout.leaseNone);
  }

  /**
   * Stores the lease position and wakes the ring's owner if necessary. A producer may be waiting for the released space,
   * which only the owner can free.
   */
  #store(position: bigint): void {
    const { positions, flags } = this.#views;
    this.#held = position;
    Atomics.store(positions, this.#word, position);
    if (Atomics.load(positions, word.wantedHead) !== 0n && Atomics.load(flags, word.sleeping) !== 0) this.#owner.ring();
  }
}
