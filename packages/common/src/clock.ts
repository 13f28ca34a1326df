// The source of time and timers for nodes and clients. Code takes a `Clock` instead of calling `Date.now` or `setTimeout`, so
// that tests and simulators can control the time.
//
// A node does not trust its system clock alone, because a clock that is a year ahead would make retention delete everything. It
// uses the cluster's time, and expires nothing until a majority of the nodes has confirmed that time (`expiryTimeOf`).

export interface Clock {
  /** Monotonic time, for ages, delays and deadlines. */
  monotonicMs(): number;
  /**
   * Wall-clock time in whole milliseconds. On a node it is the cluster's time, and a jump takes effect only after it has
   * persisted for a while.
   */
  wallMs(): number;
  /** Only a node's clock has this. Read it with `expiryTimeOf`. */
  expiryMs?(): number;
  /** Calls `callback` once after the delay. Returns a function that cancels the timer. */
  after(delayMs: number, callback: () => void): () => void;
}

/** The real clock, built on APIs that both browsers and Node provide. Tests inject their own clocks. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  // Not derived from the monotonic clock, which stops in some browsers while the machine sleeps.
  wallMs: () => Date.now(),
  after: (delayMs, callback) => {
    // Node 22 and later print a warning for a negative delay, which a deadline in the past produces.
    const timer = setTimeout(callback, Math.max(delayMs, 0));
    return () => clearTimeout(timer);
  },
};

/** Returns a random number in [0, 1), like `Math.random`. */
export type Random = () => number;

/**
 * The time against which anything expires that has a stored timestamp. It is negative infinity while the node's time is not
 * confirmed, so that nothing is old.
 */
export function expiryTimeOf(clock: { wallMs(): number; expiryMs?(): number }): number {
  return clock.expiryMs?.() ?? clock.wallMs();
}

/** Whether a majority of the nodes has confirmed this node's time. Until then, the node judges no timestamp by it. */
export function isTimeConfirmed(clock: { wallMs(): number; expiryMs?(): number }): boolean {
  return Number.isFinite(expiryTimeOf(clock));
}

/**
 * Two nodes that each agree with the cluster's time can differ by this much. A timestamp that is further in the future, or a larger
 * step back, shows that a clock was ahead and has been corrected.
 */
export const clockSkewMsMax = 20_000;
