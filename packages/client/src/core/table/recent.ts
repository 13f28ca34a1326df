// Implements the option `last` of a table. A *table* (table.ts) is a client's copy of a topic, with one *row* for each key: the
// key's latest record. With `last: 50`, it shows only the 50 most recently written rows. The table stages the node's changes in
// its `Entries`, and then calls `commit` here. See "A table with `last`" in docs/internals/tables.md.
//
// A row's *rank* is its timestamp, then its partition, then its offset. When the table opens, the node sends a *load* with the
// rows of the highest ranks, and names the *floor*: the rank at and above which the client has every row. It then sends every
// change. As new rows arrive, the client raises the floor and drops the rows below it.
//
// When a shown row is deleted, an older row must take its place, so the client asks for *spare* rows. For `last: 50` it loads 82.
// After 33 deletions only 49 are left, and the 50th is below the floor. That is a *shortage*, and the table must open again to
// get a new load. Repeated shortages multiply the spare rows by four, which bounds how often a mass deletion can cause a load.

import type { Rows } from '@millrace/protocol/proto/generated/messages';
import { type Entries, isSameRecord, type Row, type TableChange } from './entries.js';

type Rank = Pick<Row<unknown>, 'timestamp' | 'partition' | 'offset'>;

const lowest: Rank = { timestamp: -1, partition: 0, offset: 0 };
const spareCounts = { min: 32, max: 2048, factor: 4 };
/** After this long without a shortage, the next one starts again from the fewest spare rows. */
const calmMs = 60_000;
/** The most rows that the node accepts for `last`. */
const requestedCountMax = 50_000;

const compare = (one: Rank, other: Rank) =>
  one.timestamp - other.timestamp || one.partition - other.partition || one.offset - other.offset;

export class RecentRows<Key, Value> {
  /** The rows that the application sees. The newest is last. */
  shown = new Map<Key, Row<Value>>();
  readonly #count: number;
  readonly #entries: Entries<Key, Value>;
  /** All rows of `#entries`, including the spare ones. The newest is last. */
  #sorted: (readonly [Key, Row<Value>])[] = [];
  #floor = lowest;
  #spareCount = spareCounts.min;
  #shortAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Set if even a load with the most spare rows had too few, so the next load must have all rows. That can happen if many of the
   * loaded keys have a newer tombstone in another partition.
   */
  #needsAll = false;
  /**
   * About how many rows since the last load could not be decoded. Once the spare rows are at their maximum, these count as
   * present. Otherwise one writer of invalid rows could make every client load the whole topic.
   */
  invalidCount = 0;

  constructor(count: number, entries: Entries<Key, Value>) {
    this.#count = count;
    this.#entries = entries;
  }

  /** How many rows to ask the node for, or 0 for all. */
  get requestedCount(): number {
    const count = this.#count + this.#spareCount;
    return this.#needsAll || count > requestedCountMax ? 0 : count;
  }

  /**
   * Applies the staged changes, and returns how the shown rows have changed. Returns undefined after a shortage. The message has
   * a `floor` only if it ends a load.
   */
  commit({ floor }: Rows, nowMs: number): readonly TableChange<Key, Value>[] | undefined {
    if (floor) this.#floor = { timestamp: floor.timestampMs ?? -1, partition: floor.partition, offset: floor.offset };
    const { current } = this.#entries;
    this.#entries.remove((row) => compare(row, this.#floor) < 0);
    const added = this.#entries
      .commit()
      .flatMap(({ key }) => (current.has(key) ? [[key, current.get(key) as Row<Value>] as const] : []));
    const kept = this.#sorted.filter(([key, row]) => current.get(key) === row);
    this.#sorted = kept.concat(added).sort(([, one], [, other]) => compare(one, other));
    const filledCount = this.#sorted.length + (this.#spareCount === spareCounts.max ? this.invalidCount : 0);
    // With the lowest floor, the client has every row that exists, so too few rows are no shortage.
    if (filledCount >= this.#count || compare(this.#floor, lowest) === 0) {
      const index = this.#sorted.length - this.#count - this.#spareCount;
      if (index > 0) this.#floor = this.#sorted[index]?.[1] as Rank;
      return this.#show(new Map(this.#sorted.slice(-this.#count)));
    }
    this.#needsAll = floor !== null && this.#spareCount === spareCounts.max;
    const isCalm = floor === null && nowMs - this.#shortAtMs > calmMs;
    this.#spareCount = isCalm ? spareCounts.min : Math.min(spareCounts.max, this.#spareCount * spareCounts.factor);
    this.#shortAtMs = nowMs;
    return undefined;
  }

  #show(rows: Map<Key, Row<Value>>): readonly TableChange<Key, Value>[] {
    const changes: TableChange<Key, Value>[] = [];
    for (const [key, { value }] of this.shown) if (!rows.has(key)) changes.push({ key, value: undefined, previous: value });
    for (const [key, row] of rows) {
      const old = this.shown.get(key);
      if (old === undefined || !isSameRecord(old, row)) changes.push({ key, value: row.value, previous: old?.value });
    }
    this.shown = rows;
    return changes;
  }
}
