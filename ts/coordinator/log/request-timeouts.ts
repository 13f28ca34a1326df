import type { Clock } from '@millrace/common/clock';

/** Times out requests that all have the same timeout, using one timer. */
export class RequestTimeouts {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #onTimeout: (requestId: number) => void;
  /** In order of insertion, which is also the order of the deadlines. */
  readonly #deadlinesMs = new Map<number, number>();
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock, timeoutMs: number, onTimeout: (requestId: number) => void) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#onTimeout = onTimeout;
  }

  add(requestId: number): void {
    this.#deadlinesMs.set(requestId, this.#clock.monotonicMs() + this.#timeoutMs);
    this.#cancelTimer ??= this.#clock.after(this.#timeoutMs, () => this.#expire());
  }

  remove(requestId: number): void {
    this.#deadlinesMs.delete(requestId);
  }

  close(): void {
    this.#cancelTimer?.();
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#cancelTimer = undefined;
    for (const [requestId, deadlineMs] of this.#deadlinesMs) {
      if (deadlineMs > nowMs) {
        this.#cancelTimer = this.#clock.after(deadlineMs - nowMs, () => this.#expire());
        return;
      }
      this.#deadlinesMs.delete(requestId);
      this.#onTimeout(requestId);
    }
  }
}
