import type { Clock } from '@millrace/common/clock';

/** A run should stop after this long, and request the next. */
export const sliceMs = 2;

/** The pause after a run, as a multiple of its duration. A task thus takes at most a fifth of its thread's time. */
const pauseFactor = 4;

/** Runs background work on a data thread on request, with pauses for the thread's other work. */
export class PacedTask {
  readonly #clock: Clock;
  readonly #work: () => void;
  #pauseEndMs = Number.NEGATIVE_INFINITY;
  #isRequested = false;
  #isRunning = false;
  #cancel: (() => void) | undefined;

  constructor(clock: Clock, work: () => void) {
    this.#clock = clock;
    this.#work = work;
  }

  /** Schedules a run. Requests before that run share it. */
  request(): void {
    this.#isRequested = true;
    if (!this.#isRunning) this.#cancel ??= this.#clock.after(this.#pauseLeftMs(), () => this.#run());
  }

  /** Like `request`, but runs before returning if the pause is over. */
  runSoonest(): void {
    if (this.#isRunning || this.#pauseLeftMs() > 0) this.request();
    else this.#run();
  }

  cancel(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#isRequested = false;
  }

  #pauseLeftMs(): number {
    return Math.max(0, this.#pauseEndMs - this.#clock.monotonicMs());
  }

  #run(): void {
    this.cancel();
    const startMs = this.#clock.monotonicMs();
    this.#isRunning = true;
    this.#work();
    this.#isRunning = false;
    const endMs = this.#clock.monotonicMs();
    this.#pauseEndMs = endMs + pauseFactor * (endMs - startMs);
    if (this.#isRequested) this.request();
  }
}
