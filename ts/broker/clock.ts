import { randomBytes } from 'node:crypto';
import type { Random, SystemClock } from '../model/ports.js';
import { SteadyTime } from './steady-time.js';

/** Creates the system clock. Each thread has its own. */
export function systemClock(): SystemClock {
  const steady = new SteadyTime(performance.now(), () => Date.now());
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => steady.at(performance.now()),
    rawWallMs: () => Date.now(),
    after: (delayMs, callback) => {
      // Round up, because a timer that fires early would find nothing to do and have to be set again.
      const timer = setTimeout(callback, Math.min(Math.ceil(delayMs), 2 ** 31 - 1));
      timer.unref();
      return () => clearTimeout(timer);
    },
  };
}

export const systemRandom: Random = { bytes: (size) => randomBytes(size) };
