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
