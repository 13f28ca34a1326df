import type { Operator } from '../graph/node.js';
import { withoutNulls } from './aggregate.js';
import { Counter } from './store-layout.js';
import type { WindowedAggregation } from './time-windows.js';
import { WindowClock } from './window-clock.js';
import { WindowTimeline } from './window-timeline.js';

// The operator that aggregates a stream in session windows. With a gap of 10, records of one key at times 0 and 18 form two
// sessions, [0, 0] and [18, 18]. A record at 9 that arrives while both are open merges them into [0, 18].
//
// Stream time is the highest event time seen so far (see `WindowClock`). The grace is the extra time for out-of-order records.

/**
 * A record joins every open session of its key that is at most `gapMs` away, which can merge two of them. A session closes
 * when stream time passes its end plus the gap and the grace.
 */
export function sessionWindows(aggregation: WindowedAggregation, gapMs: number): Operator {
  const { definition, aggregator, graceMs } = aggregation;
  return (context, forward) => {
    const { store, keys, copy } = context.open(definition);
    const windows = new WindowTimeline(context, aggregation, gapMs, 0, forward);
    const closeAt = (time: number) => windows.closeBefore(time - gapMs - graceMs);
    const clock = new WindowClock(context, definition.name, store, closeAt);
    // Bounds the search for sessions, because with a backlog the store can reach far beyond a record's time.
    const longestMs = new Counter(context, store, 'longest');
    return withoutNulls(context, definition.name, (key, value, timestamp) => {
      const keyBytes = keys.encode(key);
      const open = closeAt(clock.observe(timestamp));
      const near = windows
        .endingBetween(keyBytes, Math.max(open, timestamp - gapMs), timestamp + gapMs + longestMs.value)
        .filter(({ start }) => start <= timestamp + gapMs);
      const start = Math.min(timestamp, ...near.map((session) => session.start));
      const end = Math.max(timestamp, ...near.map((session) => session.end));
      if (end < open) return context.host.dropped('late', definition.name);
      // User code and checks run before the first write, so an error leaves the sessions as they were.
      let merged: unknown = null;
      for (const session of near)
        merged = merged == null ? copy(session.value) : aggregator.merge?.(merged, copy(session.value), key);
      const result = { start, end, value: aggregator.add(merged, value, key) ?? null, timestamp: end };
      windows.check(keyBytes, result);
      longestMs.raise(end - start);
      // Like Kafka Streams, delete the old session first even if its bounds stay, unless it is a single point in time.
      const isInPlace = start === end;
      if (!isInPlace) for (const session of near) windows.remove(key, keyBytes, session);
      windows.put(key, keyBytes, result, isInPlace ? near[0]?.value : undefined);
    });
  };
}
