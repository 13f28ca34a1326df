// Lets a gateway read recent ("hot") batches in place, in the shared-memory rings through which they reached their shard.
//
// The shard's reply only says where each batch is, and the ring may reuse that space before the gateway looks. So the gateway
// first takes a lease, which protects a ring from one position on. Say the replies of one tick name positions 100, 200 and 300,
// and the ring has already given up everything below 150. The lease is taken at 200, and the batch at 100 must be read from the
// log.

import type { Lease } from '../lease.js';

/** One batch in ring memory. */
export interface Slice {
  readonly ring: number;
  readonly position: bigint;
  readonly offset: number;
  readonly size: number;
}

/** The data area of one of the shard's batch rings, and this thread's lease on it. */
export interface HotRing {
  readonly data: Uint8Array;
  readonly lease: Lease;
}

/** Access to batches in ring memory, under leases that last for one tick (durability.md rule 17). */
export class HotMemory {
  readonly #rings: readonly HotRing[];
  /** The leased position of each ring, or undefined if the ring is not leased. */
  readonly #held: (bigint | undefined)[];

  constructor(rings: readonly HotRing[]) {
    this.#rings = rings;
    this.#held = rings.map(() => undefined);
  }

  /** Acquires one lease per ring, at the oldest slice. `find` reveals which slices were already evicted. */
  lease(slices: readonly Slice[]): void {
    const oldest = oldestOf(slices);
    for (let ring = 0; ring < oldest.length; ring++) {
      const position = oldest[ring];
      if (position !== undefined) this.#held[ring] = this.#acquire(ring, position, slices);
    }
  }

  /** Acquires the lease and returns its position. If the oldest slice was already evicted, uses the oldest remaining one. */
  #acquire(ring: number, position: bigint, slices: readonly Slice[]): bigint | undefined {
    const lease = this.#rings[ring]?.lease;
    if (lease === undefined) return undefined;
    if (lease.acquire(position)) return position;
    const floor = lease.floor;
    const next = oldestOf(slices.filter((slice) => slice.ring === ring && slice.position >= floor))[ring];
    return next === undefined ? undefined : this.#acquire(ring, next, slices);
  }

  release(): void {
    this.#held.forEach((position, ring) => {
      if (position !== undefined) this.#rings[ring]?.lease.release();
      this.#held[ring] = undefined;
    });
  }

  /** Returns the slice's bytes, or undefined if they may have been overwritten. */
  find(slice: Slice): Uint8Array | undefined {
    const held = this.#held[slice.ring];
    return held !== undefined && held <= slice.position ? this.#bytes(slice) : undefined;
  }

  #bytes({ ring, offset, size }: Slice): Uint8Array {
    const memory = this.#rings[ring];
    if (memory === undefined) throw new Error(`a slice refers to ring ${ring}, which is unknown to this thread`);
    return memory.data.subarray(offset, offset + size);
  }
}

/** The oldest position among the slices, indexed by ring. */
function oldestOf(slices: readonly Slice[]): (bigint | undefined)[] {
  const oldest: (bigint | undefined)[] = [];
  for (const { ring, position } of slices) {
    const known = oldest[ring];
    if (known === undefined || position < known) oldest[ring] = position;
  }
  return oldest;
}
