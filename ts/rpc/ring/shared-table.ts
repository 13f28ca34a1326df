// A table of numbers by text key, shared by all threads of a node in a fixed amount of memory:
//
//   bytes 0..16   a random seed for the hash, written once, so that clients cannot aim at another key's set
//   then          an int32 lock for each set
//   then          the sets, each with 8 slots of two float64: a key's fingerprint and its value. Written under the set's lock
//
// A key that is not in the table has the value 0. If its set is full, it replaces the key with the smallest value, so the table
// suits values that matter less the smaller they are.

import { hash, randomFillSync } from 'node:crypto';

const seedSize = 16;
const slotsPerSet = 8;
const wordsPerSet = 2 * slotsPerSet;
const lockSize = Int32Array.BYTES_PER_ELEMENT;
const setSize = lockSize + wordsPerSet * Float64Array.BYTES_PER_ELEMENT;

export type SharedTableMemory = SharedArrayBuffer;

/** `setsCount` must be even. The default takes 2 MiB, of which only the pages in use are resident. */
export function createSharedTable(setsCount = 2 ** 14): SharedTableMemory {
  const memory = new SharedArrayBuffer(seedSize + setsCount * setSize);
  randomFillSync(new Uint8Array(memory, 0, seedSize));
  return memory;
}

/** A hashed key. */
export interface TableKey {
  readonly set: number;
  readonly fingerprint: number;
}

export class SharedTable {
  readonly #seed: string;
  readonly #locks: Int32Array;
  readonly #words: Float64Array;

  constructor(memory: SharedTableMemory) {
    const setsCount = (memory.byteLength - seedSize) / setSize;
    this.#seed = Buffer.from(memory, 0, seedSize).toString('hex');
    this.#locks = new Int32Array(memory, seedSize, setsCount);
    this.#words = new Float64Array(memory, seedSize + setsCount * lockSize);
  }

  keyOf(text: string): TableKey {
    const hex = hash('sha256', this.#seed + text);
    const set = Number.parseInt(hex.slice(0, 7), 16) % this.#locks.length;
    // A fingerprint is never 0, which marks an empty slot.
    return { set, fingerprint: 1 + Number.parseInt(hex.slice(7, 19), 16) };
  }

  /** Replaces the key's value atomically, and returns the previous one. `change` runs under a lock and must not throw. */
  update({ set, fingerprint }: TableKey, change: (value: number) => number): number {
    const words = this.#words;
    // The lock is held for nanoseconds, unless its thread is preempted.
    while (Atomics.compareExchange(this.#locks, set, 0, 1) !== 0) Atomics.wait(this.#locks, set, 1, 0.05);
    const at = this.#slotFor(set, fingerprint);
    const previous = words[at] === fingerprint ? (words[at + 1] as number) : 0;
    const value = change(previous);
    if (value !== previous) {
      words[at] = fingerprint;
      words[at + 1] = value;
    }
    Atomics.store(this.#locks, set, 0);
    return previous;
  }

  get(key: TableKey): number {
    return this.update(key, unchanged);
  }

  /** The slot that has the fingerprint, or else the one with the smallest value. */
  #slotFor(set: number, fingerprint: number): number {
    const words = this.#words;
    const start = set * wordsPerSet;
    let smallest = start;
    for (let at = start; at < start + wordsPerSet; at += 2) {
      if (words[at] === fingerprint) return at;
      if ((words[at + 1] as number) < (words[smallest + 1] as number)) smallest = at;
    }
    return smallest;
  }
}

const unchanged = (value: number) => value;
