interface Timer {
  due: number;
  readonly intervalMs: number;
  readonly callback: (time: number) => void;
}

/** Periodic timers on one clock. A timer that missed several periods fires once. */
export class Timers {
  readonly #timers = new Set<Timer>();

  /** Returns a function that cancels the timer. */
  add(due: number, intervalMs: number, callback: (time: number) => void): () => void {
    const timer = { due, intervalMs, callback };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  fire(time: number): void {
    if (this.#timers.size === 0) return;
    // The loop runs over a copy, so that a timer added by a callback waits for the next call.
    for (const timer of [...this.#timers]) {
      if (timer.due > time || !this.#timers.has(timer)) continue;
      timer.due += (Math.floor((time - timer.due) / timer.intervalMs) + 1) * timer.intervalMs;
      timer.callback(time);
    }
  }
}
