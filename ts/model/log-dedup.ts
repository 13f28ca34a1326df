import type { Clock } from '@millrace/common/clock';

/**
 * Deduplicates log messages about an operation that fails on every retry. A failure is logged when it first occurs, when
 * its text changes, and after `repeatIntervalMs`.
 */
export class LogDeduplicator {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #capacity: number;
  readonly #repeatIntervalMs: number;
  /** Ordered by the time of logging, oldest first. */
  readonly #logged = new Map<string, { readonly text: string; readonly atMs: number }>();

  /** Give a `capacity` if clients choose the keys. Beyond it, the oldest key is forgotten. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, capacity = Number.POSITIVE_INFINITY, repeatIntervalMs = 3_600_000) {
    this.#repeatIntervalMs = repeatIntervalMs;
    this.#clock = clock;
    this.#capacity = capacity;
  }

  isNew(key: string, text: string): boolean {
    const now = this.#clock.monotonicMs();
    for (const [oldKey, { atMs }] of this.#logged) {
      if (now - atMs < this.#repeatIntervalMs && this.#logged.size <= this.#capacity) break;
      this.#logged.delete(oldKey);
    }
    if (this.#logged.get(key)?.text === text) return false;
    this.#logged.delete(key);
    this.#logged.set(key, { text, atMs: now });
    return true;
  }

  /** Call when the problem is resolved, so that a recurrence is logged. */
  forget(key: string): void {
    this.#logged.delete(key);
  }
}
