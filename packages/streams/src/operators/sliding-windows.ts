import type { Operator } from '../graph/node.js';
import { withoutNulls } from './aggregate.js';
import type { WindowedAggregation } from './time-windows.js';
import { WindowClock } from './window-clock.js';
import { type StoredWindow, WindowTimeline } from './window-timeline.js';

/** A window to write. It starts from the aggregate of `base`, and adds the new record unless that lies before it. */
interface Change {
  readonly start: number;
  readonly base: StoredWindow | undefined;
  readonly isNew: boolean;
}

/**
 * Sliding windows as in KIP-450: one window for each distinct set of records that fits in `sizeMs`. A record at time t defines
 * a left window [t - size, t], and a right window [t + 1, t + 1 + size] that exists once it holds a record. A window's
 * timestamp is that of its latest record, so the records themselves are not stored.
 */
export function slidingWindows(aggregation: WindowedAggregation, sizeMs: number): Operator {
  const { definition, aggregator, graceMs } = aggregation;
  return (context, forward) => {
    const { store, keys, copy } = context.open(definition);
    const windows = new WindowTimeline(context, aggregation, sizeMs, sizeMs + 1, forward);
    const closeAt = (time: number) => windows.closeBefore(time - graceMs);
    const clock = new WindowClock(context, definition.name, store, closeAt);
    return withoutNulls(context, definition.name, (key, value, time) => {
      const keyBytes = keys.encode(key);
      const open = closeAt(clock.observe(time));
      if (Math.max(time, sizeMs) < open) context.host.dropped('late', definition.name);
      if (time + sizeMs < open) return;
      const near = windows.endingBetween(keyBytes, Math.max(time - sizeMs, open - sizeMs - 1), time + 1 + sizeMs);
      const changes = changesFor(time, sizeMs, near).filter(({ start }) => start + sizeMs >= open);
      // User code and checks run before the first write, so an error leaves the windows consistent with each other.
      const results = changes.map(({ start, base }): StoredWindow => {
        const aggregate = start > time ? base?.value : aggregator.add(copy(base?.value ?? null), value, key);
        return { start, end: start + sizeMs, value: aggregate ?? null, timestamp: Math.max(time, base?.timestamp ?? 0) };
      });
      for (const result of results) windows.check(keyBytes, result);
      for (const [index, { base, isNew }] of changes.entries()) {
        windows.put(key, keyBytes, results[index] as StoredWindow, isNew ? undefined : base?.value);
      }
    });
  };
}

/** Returns the windows that a record changes or creates, in the order in which Kafka Streams forwards them. */
function changesFor(time: number, sizeMs: number, near: readonly StoredWindow[]): Change[] {
  const startingAt = (start: number) => near.find((window) => window.start === start);
  const update = (base: StoredWindow): Change => ({ start: base.start, base, isNew: false });
  // No window starts before time 0, so all earlier left windows are the same one.
  const leftStart = Math.max(0, time - sizeMs);
  const left = startingAt(leftStart);
  const inner = near.filter(({ start }) => start > leftStart && start <= time);
  const before = near.findLast(({ end }) => end < time);
  const isEarly = time < sizeMs;

  // The previous record's right window gets its first record.
  const previous = (left ?? before)?.timestamp ?? Infinity;
  const opensPrevious = previous < time && previous + 1 + sizeMs >= time && startingAt(previous + 1) === undefined;
  const previousRight = opensPrevious ? [{ start: previous + 1, base: undefined, isNew: true }] : [];

  // If later records exist, this record's right window holds the same ones as the last window that starts at or before it.
  const last = inner.at(-1) ?? (isEarly ? left : undefined);
  const opensRight = last !== undefined && last.timestamp > time && startingAt(time + 1) === undefined;
  const right = opensRight ? [{ start: time + 1, base: last, isNew: true }] : [];

  const newLeft = { start: leftStart, base: previous >= leftStart ? before : undefined, isNew: true };
  if (isEarly) return [...inner.map(update), ...right, ...previousRight, left ? update(left) : newLeft];
  const updates = inner.toReversed().map(update);
  if (left !== undefined) return [...updates, update(left), ...previousRight, ...(left.timestamp < time ? right : [])];
  // The previous record's right window can be this record's left window, which is written once.
  return [...updates, ...previousRight.filter(({ start }) => start !== leftStart), newLeft, ...right];
}
