import type { ConsumerRecord } from '../consumer/batch.js';

/** The record that a key's value came from. */
export interface TableEntry<Value> extends Pick<ConsumerRecord, 'partition' | 'offset' | 'timestamp'> {
  /** Undefined for a tombstone. */
  readonly value: Value | undefined;
}

export interface TableChange<Key, Value> {
  readonly key: Key;
  /** Undefined if the key was deleted. */
  readonly value: Value | undefined;
  /** Undefined if the key is new. */
  readonly previous: Value | undefined;
}

export type Entries<Key, Value> = Map<Key, TableEntry<Value>>;

/**
 * Whether `entry`, which was read after `known`, is the later of the two. Adding partitions moves keys between partitions, whose
 * records arrive in any order, so only timestamps can compare those.
 */
export function supersedes(entry: TableEntry<unknown>, known: TableEntry<unknown> | undefined): boolean {
  return known === undefined || entry.partition === known.partition || entry.timestamp >= known.timestamp;
}

/** Lists what changes when `after` replaces `before`. Neither may contain tombstones. */
export function* changesBetween<Key, Value>(
  before: Entries<Key, Value>,
  after: Entries<Key, Value>,
): Generator<TableChange<Key, Value>> {
  for (const [key, { value: previous }] of before) if (!after.has(key)) yield { key, value: undefined, previous };
  for (const [key, { value, partition, offset, timestamp }] of after) {
    const old = before.get(key);
    const isSame = old?.partition === partition && old.offset === offset && old.timestamp === timestamp;
    if (!isSame) yield { key, value, previous: old?.value };
  }
}

/** The rows of a table that a second pass over its topic has not found yet. See `TopicScan`. */
export class UnconfirmedRows {
  readonly #entries: Entries<unknown, unknown>;
  readonly #keysByPosition = new Map<string, unknown>();

  constructor(entries: Entries<unknown, unknown>) {
    this.#entries = entries;
    for (const [key, entry] of entries) this.#keysByPosition.set(positionOf(entry), key);
  }

  get isEmpty(): boolean {
    return this.#keysByPosition.size === 0;
  }

  confirm(record: Position): void {
    this.#keysByPosition.delete(positionOf(record));
  }

  /** Deletes them from the table, except those that have got a newer value since. */
  deleteUnconfirmed(): void {
    for (const [position, key] of this.#keysByPosition) {
      const entry = this.#entries.get(key);
      if (entry !== undefined && positionOf(entry) === position) this.#entries.delete(key);
    }
  }
}

type Position = Pick<ConsumerRecord, 'partition' | 'offset'>;

const positionOf = ({ partition, offset }: Position) => `${partition}:${offset}`;
