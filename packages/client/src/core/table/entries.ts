// Stores the rows of a table in the client, and works out which changes to report.
//
// Rows are staged until `commit`, so the application never sees half of a load. Say the table has `a = 1` and `b = 5`, and
// reconnects. The new load stages the removal of both, and then brings the same record of `a`, and `c = 7`. The commit reports
// only that `b` was deleted and `c` was added.
//
// Adding partitions can move a key, so a key may have a row in several partitions. All are kept, and the newest is shown.

import type { ConsumerRecord } from '../consumer/batch.js';

/** The latest record of a key in one partition. */
export interface Row<Value> extends Pick<ConsumerRecord, 'partition' | 'offset' | 'timestamp'> {
  /** Undefined for a tombstone. */
  readonly value: Value | undefined;
  /** A checksum of the value's bytes. A log that was recreated or truncated can have another record at the same offset. */
  readonly checksum: number;
}

/** A key's value, and the record that it comes from. `offset` is what `ifOffset` takes. */
export interface TableRow<Value> extends Pick<ConsumerRecord, 'partition' | 'offset' | 'timestamp'> {
  readonly value: Value;
}

export interface TableChange<Key, Value> {
  readonly key: Key;
  /** Undefined if the key was deleted. */
  readonly value: Value | undefined;
  /** Undefined if the key is new. */
  readonly previous: Value | undefined;
}

/** Adding partitions moves keys between partitions, whose records arrive in any order, so only timestamps can compare those. */
const newer = <Value>(one: Row<Value>, other: Row<Value>) =>
  (one.timestamp - other.timestamp || one.partition - other.partition) > 0 ? one : other;

export const isSameRecord = <Value>(one: Row<Value>, other: Row<Value>) =>
  one.offset === other.offset &&
  one.partition === other.partition &&
  one.timestamp === other.timestamp &&
  one.checksum === other.checksum;

/** The rows of a table. Changes are staged, and take effect together at `commit`. */
export class Entries<Key, Value> {
  /** The newest row of each key that has a value. */
  readonly current = new Map<Key, Row<Value>>();
  /** All rows of the keys that are in several partitions. */
  readonly #moved = new Map<Key, readonly Row<Value>[]>();
  readonly #staged = new Map<Key, readonly Row<Value>[]>();

  #rowsOf(key: Key): readonly Row<Value>[] {
    const row = this.current.get(key);
    return this.#staged.get(key) ?? this.#moved.get(key) ?? (row === undefined ? [] : [row]);
  }

  put(key: Key, row: Row<Value>): void {
    this.#staged.set(key, [...this.#rowsOf(key).filter(({ partition }) => partition !== row.partition), row]);
  }

  remove(isRemoved: (row: Row<Value>) => boolean): void {
    for (const keys of [this.#staged.keys(), this.#moved.keys(), this.current.keys()])
      for (const key of keys) {
        const rows = this.#rowsOf(key);
        if (rows.some(isRemoved))
          this.#staged.set(
            key,
            rows.filter((row) => !isRemoved(row)),
          );
      }
  }

  discard(): void {
    this.#staged.clear();
  }

  commit(): readonly TableChange<Key, Value>[] {
    const changes = [];
    for (const [key, rows] of this.#staged) {
      const row = rows.length === 0 ? undefined : rows.reduce(newer);
      const old = this.current.get(key);
      if (rows.length > 1 && rows.some(({ value }) => value !== undefined)) this.#moved.set(key, rows);
      else this.#moved.delete(key);
      if (row?.value === undefined) {
        if (this.current.delete(key)) changes.push({ key, value: undefined, previous: old?.value });
      } else if (old === undefined || !isSameRecord(old, row)) {
        this.current.set(key, row);
        changes.push({ key, value: row.value, previous: old?.value });
      }
    }
    this.#staged.clear();
    return changes;
  }
}
