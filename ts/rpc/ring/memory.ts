// Allocates the shared memory of a ring, and gives typed views of it. A ring is a queue between threads: a header with its
// positions and flags, followed by a circular data area that holds one slot for each message. layout.ts lists the header's
// fields.

import { layout } from './layout.js';

/** A ring's shared memory, as sent in a port message to the threads at both ends. It lives as long as any thread uses it. */
export interface RingMemory {
  readonly buffer: SharedArrayBuffer;
  /** Start of the ring within the buffer. It is block-aligned in the address space, which only native code can determine. */
  readonly byteOffset: number;
  readonly capacity: number;
}

export interface RingShape {
  readonly capacity: number;
  /** The part of the capacity that only keeps old batches for readers. A ring that TypeScript writes has none. */
  readonly cacheSize?: number;
  /**
   * Number of reader threads that serve bytes from this ring in place, each under its own lease. A lease keeps the bytes that its
   * thread is reading from being overwritten.
   */
  readonly leaseCount?: number;
  /** The initial position: 0, except in tests. */
  readonly start?: bigint;
}

/** Writes the ring header and returns the ring's byte offset. Implemented in native/src/binding/ring.rs. */
export type InitialiseRing = (
  memory: Uint8Array,
  capacity: number,
  cacheSize: number,
  leaseCount: number,
  start: bigint,
) => number;

/** Allocates memory that never moves, so that native code can use it for the lifetime of a thread. */
export function allocateShared(size: number): Uint8Array {
  return new Uint8Array(new SharedArrayBuffer(size));
}

/** Called once per ring, by the thread that outlives all others. */
export function allocateRing(
  initialise: InitialiseRing,
  { capacity, cacheSize = 0, leaseCount = 0, start = 0n }: RingShape,
): RingMemory {
  const buffer = new SharedArrayBuffer(layout.headerSize + capacity + layout.alignmentSlack);
  const byteOffset = initialise(new Uint8Array(buffer), capacity, cacheSize, leaseCount, start);
  return { buffer, byteOffset, capacity };
}

/** A view of the whole ring, header included, for native code to attach to. */
export function ringBytes(memory: RingMemory): Uint8Array {
  return new Uint8Array(memory.buffer, memory.byteOffset, layout.headerSize + memory.capacity);
}

/** Typed views of a ring's header and data area. */
export class RingViews {
  /** 64-bit words of the header. */
  readonly positions: BigUint64Array;
  /** 32-bit words of the header. */
  readonly flags: Int32Array;
  /** 32-bit words of the data area: slot headers. */
  readonly slots: Uint32Array;
  /** The data area: payloads. */
  readonly data: Uint8Array;

  constructor({ buffer, byteOffset, capacity }: RingMemory) {
    this.positions = new BigUint64Array(buffer, byteOffset, layout.headerSize / 8);
    this.flags = new Int32Array(buffer, byteOffset, layout.headerSize / 4);
    this.slots = new Uint32Array(buffer, byteOffset + layout.headerSize, capacity / 4);
    this.data = new Uint8Array(buffer, byteOffset + layout.headerSize, capacity);
    if (this.positions[layout.wordMagic / 8] !== layout.magic) throw new Error('the memory does not contain a ring');
    if (this.flags[layout.wordFormat / 4] !== layout.format) throw new Error('the ring has an unsupported format version');
    if (this.positions[layout.wordCapacity / 8] !== BigInt(capacity))
      throw new Error('the ring capacity does not match its header');
  }
}

/** Indices of the words in `positions` and `flags`. */
export const word = {
  tail: layout.wordTail / 8,
  wantedHead: layout.wordWantedHead / 8,
  ended: layout.wordEnded / 4,
  head: layout.wordHead / 8,
  sleeping: layout.wordSleeping / 4,
  closed: layout.wordClosed / 4,
  floor: layout.wordFloor / 8,
  readPosition: layout.wordReadPosition / 8,
  leaseCount: layout.wordLeaseCount / 4,
  leases: layout.wordLeases / 8,
} as const;

/** Indices within a slot header, in 32-bit words. */
export const slotWord = {
  payloadSize: layout.slotPayloadSize / 4,
  state: layout.slotState / 4,
  target: layout.slotTarget / 4,
  flags: layout.slotFlags / 4,
  requestIdLow: layout.slotRequestId / 4,
  requestIdHigh: layout.slotRequestId / 4 + 1,
} as const;

/** The data area of a ring as 64-bit floats. */
export function ringWords({ buffer, byteOffset, capacity }: RingMemory): Float64Array {
  return new Float64Array(buffer, byteOffset + layout.headerSize, capacity / 8);
}
