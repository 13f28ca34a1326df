import type { Store, StoreEntry, StoreKey, StoreSpec } from '../contract.js';
import { SortedMap } from '../sorted-map.js';
import type { Table } from './table.js';

// The state store that a running task's operators read and write. Its data is in three places: this cache of decoded objects, a
// `Table` of bytes in LMDB on the local disk, and the changelog topic, which is the durable copy. Writes go to the cache, and
// `flush` passes them on to the other two at each commit. `Tasks.balanceCache` decides how much memory each store may keep.

interface Cached {
  readonly key: StoreKey;
  /** Undefined if the key has no entry. */
  entry: StoreEntry | undefined;
  /** An estimate of the memory that it takes. */
  size: number;
  /** Whether the changelog lacks this version. */
  isDirty: boolean;
  /** Whether the table lacks this version. */
  isUnwritten: boolean;
  /** Whether the key is known to be in neither the table nor the changelog. */
  isNew: boolean;
}

/** The estimated bytes of the objects and map entries behind one cached key. */
const entryOverhead = 200;
/** Decoded values take about twice their encoded size. */
const sizeOf = (encodedSize: number) => entryOverhead + 2 * encodedSize;
/** The largest store that is loaded into the cache in one step. Loading more would stall the instance. */
const loadSizeMax = 16 * 1024 * 1024;

/**
 * A write-back cache of objects in front of a table. A key that changes many times between two commits is encoded once.
 *
 * While the whole store fits, the cache is complete, and reads never reach the table. Otherwise a miss reads the table, and a
 * range first writes the changes to it.
 */
export class CachedStore implements Store {
  /** An estimate of the cache's memory. */
  size = 0;
  readonly #spec: Pick<StoreSpec, 'encode' | 'decode'>;
  readonly #table: Table;
  /** The cached entries, in the order of insertion, which is also the order of eviction. */
  readonly #cache = new Map<StoreKey, Cached>();
  /** The same keys in order. It is built at the first `range` call on a complete cache, because most stores never get one. */
  #sorted: SortedMap<Cached> | undefined;
  #isComplete = false;
  /** The entries that the changelog lacks. A key that was deleted and put again appears twice, and the later entry wins. */
  #dirty: Cached[] = [];
  /** The entries that must be written to the table before a range read. Used only while the cache is incomplete. */
  #unwritten: Cached[] = [];
  /** A moving average of encoded sizes. It is the estimate for entries that have not been encoded yet. */
  #typicalSize = 64;

  constructor(spec: Pick<StoreSpec, 'encode' | 'decode'>, table: Table) {
    this.#spec = spec;
    this.#table = table;
  }

  get isDirty(): boolean {
    return this.#dirty.length > 0;
  }

  get(key: StoreKey): StoreEntry | undefined {
    const cached = this.#cache.get(key);
    if (cached !== undefined || this.#isComplete) return cached?.entry;
    return this.#addStored(key, this.#table.get(key)).entry;
  }

  put(key: StoreKey, entry: StoreEntry): void {
    let cached = this.#cache.get(key);
    if (cached === undefined) {
      // The first entry shows how large the others are likely to be.
      if (this.#cache.size === 0 && !this.isDirty) this.#typicalSize = this.#spec.encode(entry).length;
      cached = this.#add(key, entry, this.#typicalSize);
      cached.isNew = this.#isComplete;
    }
    this.#change(cached, entry);
  }

  delete(key: StoreKey): void {
    const cached = this.#cache.get(key) ?? (this.#isComplete ? undefined : this.#add(key, undefined, 0));
    if (cached === undefined) return;
    this.#change(cached, undefined);
    if (!this.#isComplete) return;
    this.#cache.delete(key);
    this.#sorted?.delete(key);
  }

  range(from: StoreKey, to: StoreKey | undefined, limit: number): [StoreKey, StoreEntry][] {
    if (this.#isComplete) {
      const rows = (this.#sorted ?? this.#sort()).range(from, to, limit);
      return rows.map(([key, { entry }]) => [key, entry as StoreEntry]);
    }
    for (const cached of this.#unwritten.splice(0)) this.#write(cached, this.#encode(cached));
    return this.#table
      .range(from, to, limit)
      .map(([key, bytes]) => [key, this.#cache.get(key)?.entry ?? this.#spec.decode(bytes)]);
  }

  /** Passes the changes since the last flush to `log`, and writes them to the table. */
  flush(log: (key: StoreKey, value: Uint8Array | null) => void): void {
    for (const cached of this.#dirty) {
      const { key, entry } = cached;
      if (entry !== undefined || !cached.isNew) {
        const bytes = this.#encode(cached);
        log(key, bytes);
        if (cached.isUnwritten) this.#write(cached, bytes);
      }
      cached.isDirty = false;
      cached.isNew = false;
      if (entry === undefined && this.#isComplete) this.size -= cached.size;
    }
    this.#dirty = [];
    this.#unwritten = [];
  }

  /** Makes the cache complete if that takes at most `sizeMax` bytes. */
  loadIfSmall(sizeMax: number): void {
    if (this.#isComplete || this.isDirty) return;
    const { count, size } = this.#table.usage();
    if (count * entryOverhead + 2 * size > Math.min(sizeMax, loadSizeMax)) return;
    this.#cache.clear();
    this.size = 0;
    for (const [key, bytes] of this.#table.range('', undefined, Number.POSITIVE_INFINITY)) this.#addStored(key, bytes);
    this.#isComplete = true;
  }

  /** Evicts the oldest unchanged entries. A complete cache can evict only when it has no changes. */
  shrinkTo(sizeMax: number): void {
    if (this.size <= sizeMax || (this.#isComplete && this.isDirty)) return;
    this.#isComplete = false;
    this.#sorted = undefined;
    for (const cached of this.#cache.values()) {
      if (this.size <= sizeMax) return;
      if (cached.isDirty) continue;
      this.#cache.delete(cached.key);
      this.size -= cached.size;
    }
  }

  #addStored(key: StoreKey, bytes: Uint8Array | undefined): Cached {
    return this.#add(key, bytes && this.#spec.decode(bytes), bytes?.length ?? 0);
  }

  #add(key: StoreKey, entry: StoreEntry | undefined, encodedSize: number): Cached {
    const cached = { key, entry, size: sizeOf(key.length + encodedSize), isDirty: false, isUnwritten: false, isNew: false };
    this.#cache.set(key, cached);
    this.#sorted?.set(key, cached);
    this.size += cached.size;
    return cached;
  }

  #change(cached: Cached, entry: StoreEntry | undefined): void {
    if (cached.entry === undefined && entry !== undefined) this.#resize(cached, this.#typicalSize);
    cached.entry = entry;
    if (!cached.isDirty) this.#dirty.push(cached);
    if (!cached.isUnwritten && !this.#isComplete) this.#unwritten.push(cached);
    cached.isDirty = true;
    cached.isUnwritten = true;
  }

  #encode(cached: Cached): Uint8Array | null {
    if (cached.entry === undefined) return null;
    const bytes = this.#spec.encode(cached.entry);
    this.#typicalSize = Math.ceil((7 * this.#typicalSize + bytes.length) / 8);
    this.#resize(cached, bytes.length);
    return bytes;
  }

  #resize(cached: Cached, encodedSize: number): void {
    const size = sizeOf(cached.key.length + encodedSize);
    this.size += size - cached.size;
    cached.size = size;
  }

  #write(cached: Cached, bytes: Uint8Array | null): void {
    this.#table.set(cached.key, bytes);
    cached.isUnwritten = false;
  }

  #sort(): SortedMap<Cached> {
    this.#sorted = new SortedMap();
    for (const [key, cached] of this.#cache) this.#sorted.set(key, cached);
    return this.#sorted;
  }
}
