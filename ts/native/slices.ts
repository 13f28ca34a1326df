// The two forms in which the store returns batches without copying them, and their decoders. Recent batches are still in a ring,
// the queue in shared memory through which they reached the store. Older ones can be sent from their segment file with
// `sendfile`. In both cases the reader holds a lease: a claim that keeps the bytes from being overwritten or removed.

/** A whole batch in ring memory. Other threads read it under a lease at `position`. */
export interface HotSlice {
  readonly ring: number;
  readonly position: bigint;
  /** Byte offset in the ring's data area. */
  readonly offset: number;
  readonly size: number;
  readonly base: number;
  readonly next: number;
}

/** A zero-copy file region of whole batches. It stays unchanged until the lease is released. */
export interface FileRegion {
  readonly lease: number;
  readonly file: number;
  readonly position: number;
  readonly size: number;
  readonly base: number;
  /** The offset after the last batch. */
  readonly next: number;
  /** The leader epoch of the last batch. */
  readonly leaderEpoch: number;
}

/** Decodes a file region as native/src/binding/event_abi.rs encodes it. */
export function decodeFileRegion(words: Float64Array, at: number): FileRegion {
  return {
    lease: words[at] ?? 0,
    file: words[at + 1] ?? 0,
    position: words[at + 2] ?? 0,
    size: words[at + 3] ?? 0,
    base: words[at + 4] ?? 0,
    next: words[at + 5] ?? 0,
    leaderEpoch: words[at + 6] ?? 0,
  };
}

/** Numbers per slice, as native/src/binding/read_abi.rs encodes it. */
export const logSliceWords = 7;

export function decodeSlice(words: Float64Array, at: number): HotSlice {
  return {
    ring: words[at] ?? 0,
    position: (BigInt(words[at + 1] ?? 0) << 32n) | BigInt(words[at + 2] ?? 0),
    offset: words[at + 3] ?? 0,
    size: words[at + 4] ?? 0,
    base: words[at + 5] ?? 0,
    next: words[at + 6] ?? 0,
  };
}
