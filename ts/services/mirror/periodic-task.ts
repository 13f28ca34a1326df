import type { Clock } from '@millrace/common/clock';

/** Background work that a tick starts when it is due, and never twice at once. */
export class PeriodicTask {
  readonly #clock: Clock;
  readonly #run: () => Promise<void>;
  readonly #onError: (error: unknown) => void;
  #isRunning = false;
  #endedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, run: () => Promise<void>, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#run = run;
    this.#onError = onError;
  }

  startIfDue(intervalMs: number): void {
    if (this.#isRunning || this.#clock.monotonicMs() < this.#endedMs + intervalMs) return;
    this.#isRunning = true;
    void this.#run()
      .catch(this.#onError)
      .finally(() => {
        this.#isRunning = false;
        this.#endedMs = this.#clock.monotonicMs();
      });
  }
}
