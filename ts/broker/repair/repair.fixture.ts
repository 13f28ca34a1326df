import { setImmediate } from 'node:timers/promises';
import type { Clock } from '@millrace/common/clock';
import type { TopicId } from '@millrace/protocol/ids';

export const topicId = '1'.repeat(32) as TopicId;

/** A clock that lets promises settle after each of its timers. */
export class SteppedClock implements Clock {
  #nowMs = 0;
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();

  monotonicMs = () => this.#nowMs;
  wallMs = () => this.#nowMs;

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  async advance(byMs: number): Promise<void> {
    const endMs = this.#nowMs + byMs;
    for (;;) {
      await setImmediate();
      const [next] = [...this.#timers].filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs);
      this.#nowMs = next?.atMs ?? endMs;
      if (next === undefined) return;
      this.#timers.delete(next);
      next.callback();
    }
  }
}
