import type { Store } from '../contract.js';
import type { HeldClock, TaskContext } from '../graph/context.js';
import { Counter } from './store-layout.js';

// Windows close by event time, but a repartition topic or a `mapAsync` reorders records: a fast upstream task can deliver time
// 900 while a slow one is still at 500. Closing windows up to 900 would drop the slow task's records as late. So each such source
// has a watermark, the time that all of it has reached (500 here), and every windowed operator asks a `WindowClock` how far to
// close.

/**
 * Decides how far an operator may close its windows: up to the highest timestamp that it has seen, but not beyond the watermark
 * of any repartition topic or `mapAsync` that feeds it.
 */
export class WindowClock implements HeldClock {
  readonly #watermarks: Map<string, number>;
  #lowestWatermark: number;
  /** The highest timestamp seen. It is stored, so that windows can close after a restart. Undefined if no watermark applies. */
  readonly #highestSeen: Counter | undefined;
  readonly #close: (time: number) => void;

  /** `close` is called when a watermark moves. The times given to `close` and returned by `observe` can go backwards. */
  constructor(context: TaskContext, name: string, store: Store, close: (time: number) => void) {
    const { repartitionTopics, asyncOperators } = context.upstreamOf(name);
    this.#watermarks = new Map(repartitionTopics.map((topic) => [topic, -1]));
    for (const operator of asyncOperators) this.#watermarks.set(operator, Infinity);
    this.#lowestWatermark = Math.min(...this.#watermarks.values());
    this.#close = close;
    if (this.#watermarks.size === 0) return;
    this.#highestSeen = new Counter(context, store, 'seen');
    context.clocks.unshift(this);
  }

  /** Takes a record's timestamp, and returns the time up to which windows may close. */
  observe(timestamp: number): number {
    return this.#highestSeen === undefined ? timestamp : Math.min(this.#highestSeen.raise(timestamp), this.#lowestWatermark);
  }

  setWatermark(source: string, time: number): void {
    if (!this.#watermarks.has(source)) return;
    this.#lowestWatermark = Math.min(...this.#watermarks.set(source, time).values());
    this.#close(this.observe(0));
  }

  awaitedTime(topic: string): number {
    return this.#watermarks.has(topic) ? (this.#highestSeen as Counter).value : -1;
  }
}
