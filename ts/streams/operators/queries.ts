import type { ReadonlyStore, StoreKey, StoreQueries, StoreQuery, StoreRow } from '../contract.js';
import type { KeyCodec } from '../serde.js';
import { afterNumbers, afterPrefix, decodeNumber, numberSize, scan, sized } from './store-layout.js';
import { parseTimelineKey, type Slot } from './timeline.js';

type Window = NonNullable<StoreRow['window']>;

/** Where a windowed store keeps the rows of a key, below each leading number. */
interface WindowLayout {
  rangeOf(prefix: string, key: StoreKey): [StoreKey, StoreKey];
  parse(storeKey: StoreKey): [StoreKey, Window];
}

export function keyValueQueries(keys: KeyCodec): StoreQueries {
  return {
    isWindowed: false,
    keyBytes: (key) => keys.bytes(key),
    run: (store, query) => {
      const [from, to] = boundsOf(keys, query);
      const entries = store.range(from, to, query.limit ?? Infinity);
      return entries.map(([key, { value, timestamp }]) => ({ key: keys.decode(key), value, timestamp }));
    },
  };
}

export function timeWindowQueries(sizeMs: number): (keys: KeyCodec) => StoreQueries {
  return windowQueries({
    rangeOf: (prefix, key) => [prefix + key, `${prefix}${key}\0`],
    parse: (storeKey) => {
      const start = decodeNumber(storeKey, 0);
      return [storeKey.slice(numberSize), { start, end: start + sizeMs }];
    },
  });
}

/** For sliding and session windows, whose slots hold the end as the time and the start as the suffix. */
export const timelineQueries = windowQueries({
  rangeOf: (prefix, key) => [prefix + sized(key), afterPrefix(prefix + sized(key))],
  parse: (storeKey) => {
    const { key, time, suffix }: Slot = parseTimelineKey(storeKey);
    return [key, { start: suffix, end: time }];
  },
});

function windowQueries(layout: WindowLayout): (keys: KeyCodec) => StoreQueries {
  return (keys) => ({
    isWindowed: true,
    keyBytes: (key) => keys.bytes(key),
    run: (store, query) => {
      const { fromTime = 0, toTime = Infinity, limit = Infinity } = query;
      const [from, to] = boundsOf(keys, query);
      const rows: StoreRow[] = [];
      for (const prefix of leadingNumbers(store)) {
        const [first, end] = query.key === undefined ? [prefix, afterPrefix(prefix)] : layout.rangeOf(prefix, from);
        for (const [storeKey, { value, timestamp }] of scan(store, first, end)) {
          if (rows.length >= limit) return rows;
          const [key, window] = layout.parse(storeKey);
          if (key < from || (to !== undefined && key >= to) || window.end < fromTime || window.start > toTime) continue;
          rows.push({ key: keys.decode(key), value, timestamp, window });
        }
      }
      return rows;
    },
  });
}

function* leadingNumbers(store: ReadonlyStore): Generator<string> {
  for (let from = ''; ; ) {
    const prefix = store.range(from, afterNumbers, 1)[0]?.[0].slice(0, numberSize);
    if (prefix === undefined) return;
    yield prefix;
    from = afterPrefix(prefix);
  }
}

function boundsOf(keys: KeyCodec, { key, from = key, to = key }: StoreQuery): [StoreKey, StoreKey | undefined] {
  return [from === undefined ? '' : keys.encode(from), to === undefined ? undefined : `${keys.encode(to)}\0`];
}
