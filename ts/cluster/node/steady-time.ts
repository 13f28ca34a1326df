/**
 * Maximum difference at which two clock readings count as equal. The clocks are read one after the other, and the thread
 * may be preempted in between.
 */
const toleranceMs = 500;
/** How long a jump must last to be accepted. A real correction persists, while a glitch or an experiment does not. */
const settledMs = 60_000;

/**
 * A wall clock that filters out jumps. Retention uses it to decide what is old enough to delete. A jump is accepted after it
 * has lasted a minute, so a node that started with a wrong clock still picks up the correction.
 */
export class SteadyTime {
  readonly #rawWallMs: () => number;
  /** Wall-clock time minus monotonic time. */
  #offset: number;
  #jump: { readonly offset: number; readonly sinceMs: number } | undefined;

  constructor(monotonicMs: number, rawWallMs: () => number) {
    this.#rawWallMs = rawWallMs;
    this.#offset = rawWallMs() - monotonicMs;
  }

  at(monotonicMs: number): number {
    return Math.floor(this.offsetAt(monotonicMs) + monotonicMs);
  }

  offsetAt(monotonicMs: number): number {
    this.#check(monotonicMs);
    return this.#offset;
  }

  #check(monotonicMs: number): void {
    const offset = this.#rawWallMs() - monotonicMs;
    if (isNear(offset, this.#offset)) this.#jump = undefined;
    else if (this.#jump === undefined || !isNear(offset, this.#jump.offset)) this.#jump = { offset, sinceMs: monotonicMs };
    else if (monotonicMs - this.#jump.sinceMs >= settledMs) {
      this.#offset = offset;
      this.#jump = undefined;
    }
  }
}

const isNear = (some: number, other: number) => Math.abs(some - other) <= toleranceMs;
