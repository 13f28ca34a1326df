import type { StoreEntry, StoreKey } from '../contract.js';
import type { OpenStore, TaskContext } from '../graph/context.js';
import type { Handler } from '../graph/node.js';
import { Counter } from './store-layout.js';
import type { WindowedAggregation } from './time-windows.js';
import { type Slot, TimeIndex, Timeline } from './timeline.js';

// The window storage that sliding-windows.ts and session-windows.ts share. Windows are kept in a `Timeline`, a store ordered by
// key and time, at a position (a slot) whose `time` is the window's end and whose `suffix` is its start. Each change is forwarded
// at once, unless only final results are wanted. Then the open windows are also indexed by their end, and forwarded when they
// close.

export interface StoredWindow extends StoreEntry {
  readonly start: number;
  readonly end: number;
}

/** Stores, forwards and closes the windows whose bounds depend on the records: sliding windows and sessions. */
export class WindowTimeline {
  readonly #opened: OpenStore;
  readonly #timeline: Timeline;
  /** The open windows, if only final results are forwarded. */
  readonly #unsent: TimeIndex | undefined;
  readonly #firstOpenEnd: Counter;
  readonly #keptMs: number;
  readonly #forward: Handler;

  /** The operator reads windows that ended up to `lookBackMs` before the first open one. `spanMs` is a window's usual length. */
  constructor(context: TaskContext, aggregation: WindowedAggregation, spanMs: number, lookBackMs: number, forward: Handler) {
    this.#opened = context.open(aggregation.definition);
    const { store } = this.#opened;
    this.#timeline = new Timeline(context, store, spanMs + lookBackMs + aggregation.graceMs);
    this.#unsent = aggregation.isFinal ? new TimeIndex(store) : undefined;
    this.#firstOpenEnd = new Counter(context, store, 'open');
    this.#keptMs = Math.max(lookBackMs, aggregation.retentionMs);
    this.#forward = forward;
  }

  /** Closes the windows that end before `end`, and returns the lowest end that an open window can have. */
  closeBefore(end: number): number {
    const open = this.#firstOpenEnd.raise(end);
    for (let slot = this.#unsent?.peek(open); slot !== undefined; slot = this.#unsent?.peek(open)) {
      this.#unsent?.remove(slot);
      const { value, timestamp } = this.#timeline.get(slot) as StoreEntry;
      if (value !== null)
        this.#forward({ key: this.#opened.keys.decode(slot.key), start: slot.suffix, end: slot.time }, value, timestamp, null);
    }
    this.#timeline.expire(open - this.#keptMs);
    return open;
  }

  /** Returns a key's windows with `from <= end <= to`, in that order. */
  endingBetween(keyBytes: StoreKey, from: number, to: number): StoredWindow[] {
    const rows = this.#timeline.fetch(keyBytes, from, to);
    return rows.map(({ time, suffix, entry }) => ({ start: suffix, end: time, value: entry.value, timestamp: entry.timestamp }));
  }

  /** Throws if the window cannot be stored, for example because it is too large for the changelog. */
  check(keyBytes: StoreKey, window: StoredWindow): void {
    this.#opened.check(this.#timeline.keyOf({ key: keyBytes, time: window.end, suffix: window.start }), window);
  }

  /**
   * Stores a window, and forwards it unless only final results are wanted. `old` is its previous value, or undefined if it
   * is new.
   */
  put(key: unknown, keyBytes: StoreKey, { start, end, value, timestamp }: StoredWindow, old: unknown): void {
    const slot: Slot = { key: keyBytes, time: end, suffix: start };
    this.#timeline.put(slot, { value, timestamp });
    if (this.#unsent === undefined) this.#forward({ key, start, end }, value, timestamp, old ?? null);
    else if (old === undefined) this.#unsent.add(slot);
  }

  remove(key: unknown, keyBytes: StoreKey, { start, end, value, timestamp }: StoredWindow): void {
    const slot: Slot = { key: keyBytes, time: end, suffix: start };
    this.#timeline.delete(slot);
    if (this.#unsent === undefined) this.#forward({ key, start, end }, null, timestamp, value);
    else this.#unsent.remove(slot);
  }
}
