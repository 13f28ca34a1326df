import type { Store, StoreEntry, StoreKey } from '../contract.js';
import type { TaskContext } from '../graph/context.js';
import { Counter, decodeNumber, encodeNumber, indexPrefix, numberSize, scan, sized } from './store-layout.js';

// Storage by key and time, for stream-stream joins, sliding windows and sessions. They need two things from an ordered store: to
// read one key's entries in a range of time, and to delete the old entries of all keys.
//
// A `Timeline` gives both by cutting time into segments, and ordering its store keys by segment, record key and time. With
// segments of 1000 ms, reading a key from 1500 to 2200 takes one range read in segment 1 and one in segment 2, and expiring what
// is before 2200 deletes segments 0 and 1. A `TimeIndex` orders chosen entries by time alone, to find the next one that is due.

/** An entry's position in a timeline. `suffix` distinguishes entries with the same key and time. */
export interface Slot {
  readonly key: StoreKey;
  readonly time: number;
  readonly suffix: number;
}

export interface Row extends Slot {
  readonly entry: StoreEntry;
}

/** The entries of each key in time order. They are grouped in segments of time, and expire a segment at a time. */
export class Timeline {
  readonly #store: Store;
  readonly #segmentMs: number;
  readonly #latest: Counter;
  #firstSegment = 0;

  constructor(context: TaskContext, store: Store, retentionMs: number) {
    this.#store = store;
    // The segment length is stored at the first run. Store keys depend on it, so it must stay the same if `retentionMs` changes
    // later, for example with a new grace period.
    const segmentMs = new Counter(context, store, 'segment');
    this.#segmentMs = segmentMs.value || segmentMs.raise(Math.max(retentionMs, 1));
    this.#latest = new Counter(context, store, 'latest');
  }

  /** The highest time that was ever put. */
  get latest(): number {
    return this.#latest.value;
  }

  get(slot: Slot): StoreEntry | undefined {
    return this.#store.get(this.keyOf(slot));
  }

  put(slot: Slot, entry: StoreEntry): void {
    this.#store.put(this.keyOf(slot), entry);
    this.#latest.raise(slot.time);
  }

  delete(slot: Slot): void {
    this.#store.delete(this.keyOf(slot));
  }

  /** Returns a key's entries with `from <= time <= to`, oldest first. */
  fetch(key: StoreKey, from: number, to: number): Row[] {
    const rows: Row[] = [];
    const first = Math.max(from, 0);
    const last = Math.min(to, this.latest);
    if (first > last) return rows;
    for (let segment = this.#segmentOf(first); segment <= this.#segmentOf(last); segment++) {
      const prefix = encodeNumber(segment) + sized(key);
      for (const [found, entry] of this.#store.range(prefix + encodeNumber(first), prefix + encodeNumber(last + 1), Infinity)) {
        rows.push({
          key,
          time: decodeNumber(found, prefix.length),
          suffix: decodeNumber(found, prefix.length + numberSize),
          entry,
        });
      }
    }
    return rows;
  }

  /** Deletes the segments that end before `time`. */
  expire(time: number): void {
    const segment = this.#segmentOf(time);
    if (segment <= this.#firstSegment) return;
    for (const [key] of scan(this.#store, encodeNumber(this.#firstSegment), encodeNumber(segment))) this.#store.delete(key);
    this.#firstSegment = segment;
  }

  keyOf({ key, time, suffix }: Slot): StoreKey {
    return encodeNumber(this.#segmentOf(time)) + sized(key) + encodeNumber(time) + encodeNumber(suffix);
  }

  #segmentOf(time: number): number {
    return Math.floor(time / this.#segmentMs);
  }
}

export function parseTimelineKey(key: StoreKey): Slot {
  const end = key.length - 2 * numberSize;
  return { key: key.slice(2 * numberSize, end), time: decodeNumber(key, end), suffix: decodeNumber(key, end + numberSize) };
}

/** The slots of a timeline that wait for stream time to pass them, in time order. */
export class TimeIndex {
  readonly #store: Store;
  /** A lower bound on the times of all slots. It saves a range read for most records. */
  #earliest = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  add(slot: Slot): void {
    this.#earliest = Math.min(this.#earliest, slot.time);
    this.#store.put(indexKeyOf(slot), { value: null, timestamp: 0 });
  }

  remove(slot: Slot): void {
    const key = indexKeyOf(slot);
    if (this.#store.get(key) !== undefined) this.#store.delete(key);
  }

  /** Returns the first slot if its time is below `before`. */
  peek(before: number): Slot | undefined {
    if (this.#earliest >= before) return undefined;
    const key = this.#store.range(indexPrefix + encodeNumber(this.#earliest), '\xf1', 1)[0]?.[0];
    this.#earliest = key === undefined ? Infinity : decodeNumber(key, 1);
    if (key === undefined || this.#earliest >= before) return undefined;
    return { time: this.#earliest, suffix: decodeNumber(key, 1 + numberSize), key: key.slice(1 + 2 * numberSize) };
  }
}

function indexKeyOf({ key, time, suffix }: Slot): StoreKey {
  return indexPrefix + encodeNumber(time) + encodeNumber(suffix) + key;
}
