import type { StoreDefinition } from '../graph/definitions.js';
import type { Operator } from '../graph/node.js';
import { type Aggregator, putOrDelete, withoutNulls } from './aggregate.js';
import { Counter, decodeNumber, encodeNumber, numberSize, scan } from './store-layout.js';
import { WindowClock } from './window-clock.js';

/** What all windowed aggregations have in common. */
export interface WindowedAggregation {
  readonly definition: StoreDefinition;
  readonly aggregator: Aggregator;
  readonly graceMs: number;
  /** How long a window stays in the store after it has closed. */
  readonly retentionMs: number;
  /** Whether each window is forwarded once, when it closes, instead of at every update. */
  readonly isFinal: boolean;
}

/** Tumbling and hopping windows. The window [start, start + size) closes when stream time reaches its end plus the grace. */
export function timeWindows(aggregation: WindowedAggregation, sizeMs: number, advanceMs: number): Operator {
  const { definition, aggregator, graceMs, retentionMs, isFinal } = aggregation;
  /** Returns the start of the first window that ends after `time`. */
  const firstStart = (time: number) => Math.max(0, (Math.floor((time - sizeMs) / advanceMs) + 1) * advanceMs);
  return (context, forward) => {
    const { store, keys, copy } = context.open(definition);
    const firstOpen = new Counter(context, store, 'open');
    let firstKept = 0;
    const clock = new WindowClock(context, definition.name, store, closeAt);

    function closeAt(time: number): void {
      const start = firstStart(time - graceMs);
      const from = firstOpen.value;
      if (start <= from) return;
      firstOpen.raise(start);
      for (const [key, { value, timestamp }] of isFinal ? scan(store, encodeNumber(from), encodeNumber(start)) : []) {
        const closed = decodeNumber(key, 0);
        forward({ key: keys.decode(key.slice(numberSize)), start: closed, end: closed + sizeMs }, value, timestamp, null);
      }
      const kept = Math.max(firstKept, start - retentionMs);
      for (const [key] of scan(store, encodeNumber(firstKept), encodeNumber(kept))) store.delete(key);
      firstKept = kept;
    }

    return withoutNulls(context, definition.name, (key, value, timestamp) => {
      const keyBytes = keys.encode(key);
      closeAt(clock.observe(timestamp));
      const first = firstStart(timestamp);
      if (first < firstOpen.value) context.host.dropped('late', definition.name);
      for (let start = Math.max(first, firstOpen.value); start <= timestamp; start += advanceMs) {
        const storeKey = encodeNumber(start) + keyBytes;
        const old = store.get(storeKey);
        const aggregate = aggregator.add(copy(old?.value ?? null), value, key) ?? null;
        const latest = Math.max(timestamp, old?.timestamp ?? 0);
        putOrDelete(store, storeKey, aggregate, latest);
        if (!isFinal) forward({ key, start, end: start + sizeMs }, aggregate, latest, old?.value ?? null);
      }
    });
  };
}
