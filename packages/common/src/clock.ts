import type { Clock } from '../../../ts/model/ports.js';

// The real clock, built on APIs that both browsers and Node provide. Tests inject their own clocks.

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  // Not derived from the monotonic clock, which stops in some browsers while the machine sleeps.
  wallMs: () => Date.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

/** Returns a random number in [0, 1), like `Math.random`. */
export type Random = () => number;
