/**
 * Maximum difference at which two clock readings count as equal. The clocks are read one after the other, and the thread
 * may be preempted in between.
 */
const toleranceMs = 500;
const checkIntervalMs = 1_000;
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
  #checkedAt: number;
  #jump: { readonly offset: number; readonly sinceMs: number } | undefined;

  constructor(monotonicMs: number, rawWallMs: () => number) {
    this.#rawWallMs = rawWallMs;
    this.#offset = rawWallMs() - monotonicMs;
    this.#checkedAt = monotonicMs;
  }

  at(monotonicMs: number): number {
    if (monotonicMs - this.#checkedAt >= checkIntervalMs) this.#check(monotonicMs);
    return Math.floor(this.#offset + monotonicMs);
  }

  #check(monotonicMs: number): void {
    this.#checkedAt = monotonicMs;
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
