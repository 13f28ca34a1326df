import { checkSynchronous } from '../errors.js';
import type { Aggregator } from '../operators/aggregate.js';

// Turns the callbacks of the DSL's `count`, `reduce` and `aggregate` into one form, an `Aggregator`, so that the operators need
// not tell the three apart. In that form, a null aggregate means that the key has none yet.

/** Combines an aggregate with a value, or with another aggregate. It may modify its first argument and return it. */
export type Combine<Key, Value, Aggregate> = (aggregate: Aggregate, value: Value, key: Key) => Aggregate;

type AnyCombine = Combine<unknown, unknown, unknown>;

export const counting: Aggregator = {
  add: (count) => ((count as number | null) ?? 0) + 1,
  subtract: (count) => (count as number) - 1,
  merge: (earlier, later) => (earlier as number) + (later as number),
};

export function reducing<Key, Value>(add: Combine<Key, Value, Value>, subtract?: Combine<Key, Value, Value>): Aggregator {
  checkSynchronous('reduce', add, subtract);
  const reduce = add as AnyCombine;
  return {
    add: (aggregate, value, key) => (aggregate == null ? value : reduce(aggregate, value, key)),
    subtract: subtract as AnyCombine,
    merge: reduce,
  };
}

export function aggregating<Key, Value, Aggregate>(
  initial: () => Aggregate,
  add: Combine<Key, Value, Aggregate>,
  others: { readonly subtract?: Combine<Key, Value, Aggregate>; readonly merge?: Combine<Key, Aggregate, Aggregate> } = {},
): Aggregator {
  checkSynchronous('aggregate', initial, add, others.subtract, others.merge);
  return {
    add: (aggregate, value, key) => (add as AnyCombine)(aggregate ?? initial(), value, key),
    subtract: others.subtract as AnyCombine,
    merge: others.merge as AnyCombine,
  };
}
