import type { Deadline, Deadlines } from './deadlines.js';

/** A deadline that is set at most once at a time. */
export class Alarm implements Deadline {
  readonly #deadlines: Deadlines;
  readonly #callback: () => void;
  #tick: number | undefined;

  constructor(deadlines: Deadlines, callback: () => void) {
    this.#deadlines = deadlines;
    this.#callback = callback;
  }

  get isSet(): boolean {
    return this.#tick !== undefined;
  }

  /** Replaces any earlier setting. */
  set(delayMs: number): void {
    this.cancel();
    this.#tick = this.#deadlines.add(delayMs, this);
  }

  cancel(): void {
    if (this.#tick !== undefined) this.#deadlines.remove(this.#tick, this);
    this.#tick = undefined;
  }

  onDeadline(): void {
    // A deadline cannot be removed from the tick that is firing.
    if (this.#tick === undefined) return;
    this.#tick = undefined;
    this.#callback();
  }
}
