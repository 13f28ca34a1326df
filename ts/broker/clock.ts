// The clock of every thread of a node. The system clock may be wrong or may jump, so the cluster thread compares it with other
// nodes' clocks (../cluster/node/cluster-time.ts), and publishes the result in shared memory as offsets from the monotonic clock.
//
// That gives three wall-clock times. `wallMs` follows a jump only after it has lasted a minute. `expiryMs` is the same, but is
// negative infinity while the time is not confirmed, so that nothing expires. `rawWallMs` is the system clock, unless that is
// further from the cluster's time than the tolerated skew.

import { randomBytes } from 'node:crypto';
import type { NodeTime } from '../cluster/node/cluster-time.js';
import type { Random, SystemClock } from '../model/ports.js';

/** A `NodeTime` that the cluster thread writes and all threads read. `performance.now()` has the same origin on all of them. */
export type SharedTime = Float64Array;

/**
 * Expiry has its own copy of the offset, so that no thread can pair a new confirmation with an old offset. That also needs
 * `confirmedUntil` to be stored after the offset and loaded before it. arm64 may reorder plain accesses on either side: a thread
 * could see a lapsed confirmation renewed, and still get the offset from before the lapse. So `confirmedUntil` is accessed with
 * `Atomics`, and is therefore a 64-bit integer. The other slots are plain doubles, which may be read in any order.
 */
const slots = { offset: 0, expiryOffset: 1, confirmedUntil: 2, latestOffset: 3, skewMax: 4 } as const;

/** Starts at the system clock's time. */
export function createSharedTime(confirmedUntilMs: number): SharedTime {
  const time = new Float64Array(new SharedArrayBuffer(Object.keys(slots).length * Float64Array.BYTES_PER_ELEMENT));
  const offsetMs = Date.now() - performance.now();
  writeTime(time, { offsetMs, confirmedUntilMs, latestOffsetMs: Number.NaN, skewMaxMs: 0 });
  return time;
}

export function writeTime(time: SharedTime, { offsetMs, confirmedUntilMs, latestOffsetMs, skewMaxMs }: NodeTime): void {
  time[slots.offset] = offsetMs;
  time[slots.expiryOffset] = confirmedUntilMs > 0 ? offsetMs : Number.NEGATIVE_INFINITY;
  const untilMs = Math.floor(Math.min(Math.max(confirmedUntilMs, 0), Number.MAX_SAFE_INTEGER));
  Atomics.store(new BigInt64Array(time.buffer), slots.confirmedUntil, BigInt(untilMs));
  time[slots.skewMax] = skewMaxMs;
  time[slots.latestOffset] = latestOffsetMs;
}

/** Creates a thread's clock. Without `time`, as in offline tools, it runs on from the system clock's present time. */
export function systemClock(time = createSharedTime(Number.POSITIVE_INFINITY)): Required<SystemClock> {
  const read = (slot: number) => time[slot] ?? Number.NaN;
  const integers = new BigInt64Array(time.buffer);
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Math.floor(performance.now() + read(slots.offset)),
    expiryMs: () => {
      const nowMs = performance.now();
      const isConfirmed = nowMs < Number(Atomics.load(integers, slots.confirmedUntil));
      return isConfirmed ? Math.floor(nowMs + read(slots.expiryOffset)) : Number.NEGATIVE_INFINITY;
    },
    rawWallMs: () => {
      const systemMs = Date.now();
      const latestMs = performance.now() + read(slots.latestOffset);
      return Math.abs(systemMs - latestMs) > read(slots.skewMax) ? Math.floor(latestMs) : systemMs;
    },
    after: (delayMs, callback) => {
      // Round up, because a timer that fires early would find nothing to do and have to be set again.
      // For a negative delay, Node 22 and later would print a warning into the JSON log.
      const timer = setTimeout(callback, Math.min(Math.max(Math.ceil(delayMs), 0), 2 ** 31 - 1));
      timer.unref();
      return () => clearTimeout(timer);
    },
  };
}

export const systemRandom: Random = { bytes: (size) => randomBytes(size) };
