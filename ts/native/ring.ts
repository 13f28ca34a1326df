// The calls into Rust that set up a ring: a queue in shared memory from one or more producer threads to one consumer thread.
// ts/rpc/ring/layout.ts shows its layout, and `RingShape` in ts/rpc/ring/memory.ts describes the sizes.

import { orThrow } from './failure.js';
import type { BindingDoorbell, BindingRingWriter } from './generated/addon.js';
import { loadAddon } from './load.js';

/** Initialises a ring inside `memory` and returns the byte offset at which it starts. */
export function initialiseRing(
  memory: Uint8Array,
  capacity: number,
  cacheSize: number,
  leaseCount: number,
  start: bigint,
): number {
  return orThrow(loadAddon().initialiseRing(memory, capacity, cacheSize, leaseCount, start));
}

/** The native producer of a ring. Keeps the memory alive, because native code holds only its address. */
export function attachRingWriter(memory: Uint8Array, producer = 0, consumer?: BindingDoorbell): BindingRingWriter {
  return Object.assign(orThrow(loadAddon().attachRingWriter(memory, producer, consumer)), { memory });
}
