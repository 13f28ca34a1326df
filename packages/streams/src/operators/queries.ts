import type { ReadonlyStore, StoreKey, StoreQueries, StoreQuery, StoreRow } from '../contract.js';
import type { KeyCodec } from '../serde.js';
import { afterNumbers, afterPrefix, decodeNumber, numberSize, scan, sized } from './store-layout.js';
import { parseTimelineKey, type Slot } from './timeline.js';

// Answers interactive queries (`Application.query`), which read an application's state by key, key range or time range. Each kind
// of store lays out its keys differently (store-layout.ts), so each gets its own `StoreQueries`, which reads one partition. The
// runtime and the test driver combine the partitions with `mergeRows`.
//
// The keys of a windowed store start with a number that stands for a period of time, so one record key's windows are not
// adjacent. A query therefore visits each distinct leading number, and reads a range under it.

type TimeRange = NonNullable<StoreRow['window']>;

/** The key format of a windowed store. Each store key starts with a number, which is a window's start or a timeline's segment. */
interface WindowLayout {
  rangeOf(prefix: string, key: StoreKey): [StoreKey, StoreKey];
  parse(storeKey: StoreKey): [StoreKey, TimeRange];
}

const queryOptions = ['key', 'from', 'to', 'fromTime', 'toTime', 'limit'] satisfies (keyof StoreQuery)[] as string[];

/** Throws if a query is malformed. It would otherwise be taken for an empty query, which selects the whole store. */
export function checkQuery(query: StoreQuery): void {
  if (typeof query !== 'object' || query === null)
    throw new TypeError(`a query must be an object such as { key: 'a' }, but is ${JSON.stringify(query)}`);
  const unknown = Object.keys(query).find((name) => !queryOptions.includes(name));
  if (unknown !== undefined) throw new TypeError(`unknown query option '${unknown}'; the options are ${queryOptions.join(', ')}`);
  if ('key' in query && query.key == null) throw new TypeError(`the key of a query is ${query.key}; omit it to select all keys`);
  const { limit = 0 } = query;
  if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit >= 0))
    throw new RangeError(`limit must be an integer of at least 0, but is ${limit}`);
}

/** Merges the rows of several partitions, ordered by serialized key and then by window. */
export function mergeRows(queries: StoreQueries, parts: readonly StoreRow[][], limit: number | undefined): StoreRow[] {
  const rows = parts.flat().map((row) => ({ row, key: queries.keyBytes(row.key) }));
  rows.sort((a, b) => Buffer.compare(a.key, b.key) || (a.row.window?.start ?? 0) - (b.row.window?.start ?? 0));
  return rows.slice(0, limit).map(({ row }) => row);
}

export function keyValueQueries(keys: KeyCodec): StoreQueries {
  return {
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

/**
 * Queries of sliding and session windows. Their store keys (see timeline.ts) have the window's end as `time`, and its start as
 * `suffix`.
 */
export const timelineQueries = windowQueries({
  rangeOf: (prefix, key) => [prefix + sized(key), afterPrefix(prefix + sized(key))],
  parse: (storeKey) => {
    const { key, time, suffix }: Slot = parseTimelineKey(storeKey);
    return [key, { start: suffix, end: time }];
  },
});

function windowQueries(layout: WindowLayout): (keys: KeyCodec) => StoreQueries {
  return (keys) => ({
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
  for (let from = ''; ;) {
    const prefix = store.range(from, afterNumbers, 1)[0]?.[0].slice(0, numberSize);
    if (prefix === undefined) return;
    yield prefix;
    from = afterPrefix(prefix);
  }
}

function boundsOf(keys: KeyCodec, { key, from = key, to = key }: StoreQuery): [StoreKey, StoreKey | undefined] {
  return [from === undefined ? '' : keys.encode(from), to === undefined ? undefined : `${keys.encode(to)}\0`];
}
