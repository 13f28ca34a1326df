import type { ReadonlyStore, Store, StoreEntry, StoreKey } from '../contract.js';
import { TopologyError } from '../errors.js';
import type { TaskContext } from '../graph/context.js';

// Encodes the keys of the stores behind windows and stream-stream joins. A store is an ordered map whose keys are byte strings,
// so the layout decides what one range read can find. A timeline (timeline.ts) holds each record key's entries in time order,
// grouped in segments of time that expire together. A few counters share the store, under keys that sort after the data.
//
// In these layouts, numbers are 7 bytes, big-endian, so their first byte is below 0x20.
//
//   tumbling and hopping windows   start | key
//   timelines                      segment | key size | key | time | suffix
//   time index of a timeline       0xf0 | time | suffix | key
//   counters                       0xff | name
//   the windows of an aggregation  0xff | "windows:" | label

export const numberSize = 7;
export const indexPrefix = '\xf0';
/** Sorts after every key that starts with a number. */
export const afterNumbers = '\x20';

export function encodeNumber(number: number): string {
  const high = Math.floor(number / 2 ** 32);
  const low = number >>> 0;
  return String.fromCharCode(
    high >>> 16,
    (high >>> 8) & 255,
    high & 255,
    low >>> 24,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
}

export function decodeNumber(key: StoreKey, position: number): number {
  let number = 0;
  for (let index = 0; index < numberSize; index++) number = number * 256 + key.charCodeAt(position + index);
  return number;
}

/** Prefixes a key with its size, so that no key is a prefix of another. */
export function sized(key: StoreKey): string {
  return encodeNumber(key.length) + key;
}

/** Returns the lowest key that is above all keys with this prefix. The prefix must have a byte below 0xff. */
export function afterPrefix(prefix: string): StoreKey {
  let end = prefix.length - 1;
  while (prefix.charCodeAt(end) === 255) end--;
  return prefix.slice(0, end) + String.fromCharCode(prefix.charCodeAt(end) + 1);
}

const pageLength = 512;

/** Iterates over a range a page at a time. The caller may change the store meanwhile. */
export function* scan(store: ReadonlyStore, from: StoreKey, to: StoreKey | undefined): Generator<[StoreKey, StoreEntry]> {
  for (let next = from; ;) {
    const page = store.range(next, to, pageLength);
    yield* page;
    const last = page[pageLength - 1];
    if (last === undefined) return;
    next = `${last[0]}\0`;
  }
}

const windowsPrefix = '\xffwindows:';

/** Records the kind and size of a store's windows, and throws if an earlier run had others: they would misread its keys. */
export function claimWindows(context: TaskContext, store: Store, name: string, label: string): void {
  const stored = store.range(windowsPrefix, afterPrefix(windowsPrefix), 1)[0]?.[0].slice(windowsPrefix.length);
  if (stored === undefined) store.put(windowsPrefix + label, { value: null, timestamp: 0 });
  else if (stored !== label)
    throw new TopologyError(
      `the store "${name}" holds the windows ${stored}, but the topology now has ${label}; ` +
        `give it a new name, or run: millrace streams reset ${context.applicationId}`,
    );
}

/** A number that only grows and is saved with each commit, so that a restart does not reopen closed windows. */
export class Counter {
  value: number;

  constructor(context: TaskContext, store: Store, name: string) {
    const key = `\xff${name}`;
    let saved = store.get(key)?.timestamp ?? 0;
    this.value = saved;
    context.beforeCommit.unshift(() => {
      if (this.value === saved) return;
      saved = this.value;
      store.put(key, { value: null, timestamp: saved });
    });
  }

  raise(value: number): number {
    if (value > this.value) this.value = value;
    return this.value;
  }
}
