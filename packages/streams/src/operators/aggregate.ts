import type { Store, StoreKey } from '../contract.js';
import type { TaskContext } from '../graph/context.js';
import type { StoreDefinition } from '../graph/definitions.js';
import type { Handler, Lookup, Operator } from '../graph/node.js';

// The operators that keep one value for each key in a store: the latest value (`materialize`), or an aggregate without windows.
// Each forwards an update together with the value that it replaced, so that a later aggregation can subtract the old one. The DSL
// adds them for `toTable`, `count`, `reduce` and `aggregate`.

/** Count, reduce and aggregate in one form. A null aggregate means that there is none yet. */
export interface Aggregator {
  add(aggregate: unknown, value: unknown, key: unknown): unknown;
  /** Removes a row's old value from the aggregate. Only aggregations of tables have it. */
  subtract?(aggregate: unknown, value: unknown, key: unknown): unknown;
  /** Combines the aggregates of two sessions. Only session windows use it. */
  merge?(earlier: unknown, later: unknown, key: unknown): unknown;
}

/** Counts and drops the records that have no key or no value. */
export function withoutNulls(context: TaskContext, name: string, handler: Handler): Handler {
  return (key, value, timestamp) => {
    if (key == null || value == null) context.host.dropped('null', name);
    else handler(key, value, timestamp);
  };
}

export function putOrDelete(store: Store, key: StoreKey, value: unknown, timestamp: number): void {
  if (value == null) store.delete(key);
  else store.put(key, { value, timestamp });
}

export function storeLookup(definition: StoreDefinition): Lookup {
  return (context) => {
    const { store, keys } = context.open(definition);
    return (key) => store.get(keys.encode(key));
  };
}

/** Keeps the latest value of each key, and forwards each update with the value that it replaced. */
export function materialize(definition: StoreDefinition): Operator {
  return (context, forward) => {
    const { store, keys } = context.open(definition);
    return (key, value, timestamp) => {
      if (key == null) return context.host.dropped('null', definition.name);
      const storeKey = keys.encode(key);
      const old = store.get(storeKey);
      if (value != null || old !== undefined) putOrDelete(store, storeKey, value, timestamp);
      forward(key, value ?? null, timestamp, old?.value ?? null);
    };
  };
}

export function aggregateStream(definition: StoreDefinition, aggregator: Aggregator): Operator {
  return aggregateWith(definition, (aggregate, value, key) => aggregator.add(aggregate, value, key));
}

/** Aggregates a grouped table. Each input value is a pair of a row to add and a row to subtract, and either may be null. */
export function aggregateTable(definition: StoreDefinition, aggregator: Aggregator): Operator {
  return aggregateWith(definition, (aggregate, pair, key) => {
    const [added, removed] = pair as unknown[];
    const rest = removed == null || aggregate == null ? aggregate : aggregator.subtract?.(aggregate, removed, key);
    return added == null ? rest : aggregator.add(rest, added, key);
  });
}

function aggregateWith(definition: StoreDefinition, update: Aggregator['add']): Operator {
  return (context, forward) => {
    const { store, keys, copy } = context.open(definition);
    return withoutNulls(context, definition.name, (key, value, timestamp) => {
      const storeKey = keys.encode(key);
      const old = store.get(storeKey);
      const aggregate = update(copy(old?.value ?? null), value, key) ?? null;
      const latest = Math.max(timestamp, old?.timestamp ?? 0);
      putOrDelete(store, storeKey, aggregate, latest);
      forward(key, aggregate, latest, old?.value ?? null);
    });
  };
}
