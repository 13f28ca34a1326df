// Limits password guesses across all threads of a node, in a fixed amount of shared memory:
//
//   bytes 0..16   a random seed for the hash, written once, so that clients cannot aim at another's slot
//   then          131,072 float64 slots, written by any thread: the monotonic time at which the slot's failures are forgiven
//
// Each failure moves that time forward, and a slot that is a minute ahead admits no attempt (the generic cell rate algorithm).
// Keys that share a slot share its limit. Threads do not lock: a lost update allows one more guess.

import { createHash, randomFillSync } from 'node:crypto';
import type { Clock } from '@millrace/common/clock';
import { networkOf } from '@millrace/protocol/security/host';

const seedSize = 16;
const slotsCount = 2 ** 17;
const windowMs = 60_000;
/** A network may fail this many times as often as one user name on it. */
const networkFactor = 10;

export type FailureMemory = SharedArrayBuffer;

export function createFailureMemory(): FailureMemory {
  const memory = new SharedArrayBuffer(seedSize + slotsCount * Float64Array.BYTES_PER_ELEMENT);
  randomFillSync(new Uint8Array(memory, 0, seedSize));
  return memory;
}

/**
 * There is one limit for each user name from each network, and a wider one for the network. A client with an outdated
 * password only reaches the first, so it does not lock out its neighbours. There is no limit for a name alone, which would let
 * any client lock a user out.
 */
export class FailureLimiter {
  readonly #seed: Uint8Array;
  readonly #slots: Float64Array;
  readonly #costMs: number;
  readonly #clock: Pick<Clock, 'monotonicMs'>;

  constructor(memory: FailureMemory, perMinuteMax: number, clock: Pick<Clock, 'monotonicMs'>) {
    this.#seed = new Uint8Array(memory, 0, seedSize);
    this.#slots = new Float64Array(memory, seedSize);
    this.#costMs = windowMs / perMinuteMax;
    this.#clock = clock;
  }

  admits(host: string, name: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    const debtsMs = this.#limits(host, name).map(({ slot, costMs }) => this.#debtMs(slot, nowMs) + costMs);
    // The extra millisecond absorbs rounding.
    return Math.max(...debtsMs) <= windowMs + 1;
  }

  recordFailure(host: string, name: string): void {
    const nowMs = this.#clock.monotonicMs();
    for (const { slot, costMs } of this.#limits(host, name)) this.#slots[slot] = nowMs + this.#debtMs(slot, nowMs) + costMs;
  }

  #limits(host: string, name: string): readonly { readonly slot: number; readonly costMs: number }[] {
    const network = networkOf(host);
    const half = slotsCount / 2;
    const slotOf = (key: string) => createHash('sha256').update(this.#seed).update(key).digest().readUInt32LE() % half;
    return [
      { slot: slotOf(`${network} ${name}`), costMs: this.#costMs },
      { slot: half + slotOf(network), costMs: this.#costMs / networkFactor },
    ];
  }

  #debtMs(slot: number, nowMs: number): number {
    return Math.max(0, (this.#slots[slot] ?? 0) - nowMs);
  }
}
