import type { BindingDoorbell, BindingRingReader, BindingRingWriter, BindingSlot } from './generated/addon.js';
import { loadAddon } from './load.js';

/** Every constant of the native ring layout, by name. */
export function describeRingLayout(): Readonly<Record<string, string>> {
  return JSON.parse(loadAddon().describeRingLayout());
}

/** Initialises a ring inside `memory` and returns the byte offset at which it starts. */
export function initialiseRing(memory: Uint8Array, capacity: number, leaseCount: number, start: bigint): number {
  return orThrow(loadAddon().initialiseRing(memory, capacity, leaseCount, start));
}

/** Records that the ring's producer has exited, so its unpublished slots will never be published. */
export function declareProducerDead(memory: Uint8Array): void {
  throwIf(loadAddon().declareRingProducerDead(memory));
}

/** Releases the lease of a worker that has exited. */
export function dropDeadLease(memory: Uint8Array, index: number): void {
  throwIf(loadAddon().dropDeadRingLease(memory, index));
}

/** The native consumer of a ring. Keeps the memory alive, because native code holds only its address. */
export class NativeRingReader {
  readonly memory: Uint8Array;
  readonly #reader: BindingRingReader;

  constructor(memory: Uint8Array, producer?: BindingDoorbell) {
    this.memory = memory;
    this.#reader = orThrow(loadAddon().attachRingReader(memory, producer));
  }

  next(): BindingSlot | null {
    return this.#reader.next();
  }

  advanceFloor(floor: bigint): void {
    this.#reader.advanceFloor(floor);
  }

  readPosition(): bigint {
    return this.#reader.readPosition();
  }

  head(): bigint {
    return this.#reader.head();
  }

  beforeSleep(): boolean {
    return this.#reader.beforeSleep();
  }

  awake(): void {
    this.#reader.awake();
  }

  isDrained(): boolean {
    return this.#reader.isDrained();
  }

  close(): void {
    this.#reader.close();
  }
}

/** The native producer of a ring. Keeps the memory alive, because native code holds only its address. */
export class NativeRingWriter {
  readonly memory: Uint8Array;
  readonly #writer: BindingRingWriter;

  constructor(memory: Uint8Array, producer = 0, consumer?: BindingDoorbell) {
    this.memory = memory;
    this.#writer = orThrow(loadAddon().attachRingWriter(memory, producer, consumer));
  }

  put(target: number, flags: number, requestId: number, payload: Uint8Array, prefix?: number) {
    return this.#writer.put(target, flags, requestId, payload, prefix);
  }

  stopWaiting(): void {
    this.#writer.stopWaiting();
  }

  leaveHole(size: number): boolean {
    return this.#writer.leaveHole(size);
  }

  end(): void {
    this.#writer.end();
  }
}

function orThrow<T>(result: T | string): T {
  if (typeof result === 'string') throw new Error(result);
  return result;
}

function throwIf(reason: string | null): void {
  if (reason !== null) throw new Error(reason);
}
