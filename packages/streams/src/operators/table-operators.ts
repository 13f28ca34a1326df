import type { TaskContext } from '../graph/context.js';
import type { Handler, Lookup, Operator } from '../graph/node.js';
import { type AnySerde, KeyCodec } from '../serde.js';
import type { Joiner, JoinKind } from './stream-join.js';

// The operators that derive something from a table without a store of their own: filter, map, regroup, joins by key, and
// `coalesce`. A table flows through them as updates, each with a key's new value and its old one, where null means no row. A
// `Lookup` reads a table's current row by key. The error policy is the topology's choice to stop, skip or dead-letter on an
// error.

type RowMapper = (value: unknown, key: unknown) => unknown;

// A row for which user code throws is absent from the derived table. The error policy sees the error once, when the row is
// written. Computing the row again, as an old value or for a lookup, gives null, so a later good value is not lost.

function mapNew(context: TaskContext, name: string, compute: () => unknown): unknown {
  try {
    return compute() ?? null;
  } catch (error) {
    context.fail(name, error);
    return null;
  }
}

function mapAgain(mapper: RowMapper, value: unknown, key: unknown): unknown {
  try {
    return value == null ? null : (mapper(value, key) ?? null);
  } catch {
    return null;
  }
}

/** Maps or filters a table. A result of null removes the row. With `isFilter`, removing an absent row forwards nothing. */
export function mapRows(name: string, mapper: RowMapper, isFilter: boolean): Operator {
  return (context, forward) => (key, value, timestamp, old) => {
    const mapped = value == null ? null : mapNew(context, name, () => mapper(value, key));
    const mappedOld = mapAgain(mapper, old, key);
    if (!isFilter || mapped !== null || mappedOld !== null) forward(key, mapped, timestamp, mappedOld);
  };
}

export function mappedLookup(lookup: Lookup, mapper: RowMapper): Lookup {
  return (context) => {
    const get = lookup(context);
    return (key) => {
      const entry = get(key);
      const value = mapAgain(mapper, entry?.value, key);
      return entry === undefined || value === null ? undefined : { value, timestamp: entry.timestamp };
    };
  };
}

/** Turns updates into pairs of a row to add and a row to subtract, keyed by group. A row that stays in its group is one pair. */
export function regroup(name: string, groupOf: RowMapper, groupSerde: AnySerde): Operator {
  const groups = new KeyCodec(groupSerde, name);
  return (context, forward) => (key, value, timestamp, old) => {
    const group = value == null ? null : mapNew(context, name, () => groupOf(value, key));
    const oldGroup = mapAgain(groupOf, old, key);
    if (group !== null && oldGroup !== null && groups.encode(group) === groups.encode(oldGroup)) {
      forward(group, [value, old], timestamp);
      return;
    }
    if (oldGroup !== null) forward(oldGroup, [null, old], timestamp);
    if (group !== null) forward(group, [value, null], timestamp);
  };
}

/** Divides a pair from `regroup` into the subtraction of the old row and the addition of the new one. */
export function splitUpdate(pair: unknown): readonly unknown[] | undefined {
  const [value, old] = pair as readonly unknown[];
  if (value == null || old == null) return undefined;
  return [
    [null, old],
    [value, null],
  ];
}

/** Joins two tables by key. The result goes to a store, which supplies the old values. */
export function tableJoin(name: string, kind: JoinKind, joiner: Joiner, left: Lookup, right: Lookup): Operator {
  return (context, forward) => {
    const side = (isLeft: boolean): Handler => {
      const getOther = (isLeft ? right : left)(context);
      const standsAlone = kind === 'outer' || (kind === 'left' && isLeft);
      const otherStandsAlone = kind === 'outer' || (kind === 'left' && !isLeft);
      return (key, value, timestamp, old) => {
        const other = getOther(key);
        if (other === undefined && (!standsAlone || (value == null && old == null))) return;
        const exists = value != null || (other !== undefined && otherStandsAlone);
        const own = value ?? null;
        const others = other?.value ?? null;
        const joined = exists
          ? mapNew(context, name, () => (isLeft ? joiner(own, others, key) : joiner(others, own, key)))
          : null;
        forward(key, joined, Math.max(timestamp, other?.timestamp ?? 0));
      };
    };
    return [side(true), side(false)];
  };
}

/** Joins each record of a stream with the current row of a table or global table. */
export function lookupJoin(
  name: string,
  kind: JoinKind,
  joiner: Joiner,
  keyOf: RowMapper,
  open: (context: TaskContext) => (key: unknown) => unknown,
): Operator {
  return (context, forward) => {
    const get = open(context);
    return (key, value, timestamp) => {
      const wanted = value == null ? null : keyOf(value, key);
      if (value == null || (wanted == null && kind === 'inner')) return context.host.dropped('null', name);
      const row = wanted == null ? null : (get(wanted) ?? null);
      if (row !== null || kind === 'left') forward(key, joiner(value, row, key), timestamp);
    };
  };
}

/** The most keys that `coalesce` holds. At this number it forwards their updates without waiting for the commit. */
const heldKeysMax = 10_000;

/** Holds back updates until the next commit, and forwards only the latest of each key. */
export function coalesce(name: string, keySerde: AnySerde): Operator {
  const keys = new KeyCodec(keySerde, name);
  return (context, forward) => {
    const held = new Map<string, Parameters<Handler>>();
    const release = () => {
      const { input, headers } = context;
      context.setRecord(undefined);
      for (const update of held.values()) forward(...update);
      held.clear();
      context.setRecord(input, headers);
    };
    context.beforeCommit.unshift(release);
    return (key, value, timestamp, old) => {
      const id = keys.encode(key);
      const earlier = held.get(id);
      held.set(id, [key, value, timestamp, earlier === undefined ? old : earlier[3]]);
      if (held.size >= heldKeysMax) release();
    };
  };
}
