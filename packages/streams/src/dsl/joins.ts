import { checkInteger, TopologyError } from '../errors.js';
import type { GlobalDefinition } from '../graph/definitions.js';
import type { Lookup } from '../graph/node.js';
import { type ForeignKeyJoin, type Response, resolve, respond, subscribe } from '../operators/foreign-key-join.js';
import { type Joiner, type JoinKind, streamJoin } from '../operators/stream-join.js';
import { lookupJoin, tableJoin } from '../operators/table-operators.js';
import { erased, defaultValueSerde as json, tupleSerde } from '../serde.js';
import { copartition, type Flow, named, partitionedByKey, repartition, type TableFlow, tableStep } from './flow.js';
import type { StoreOptions } from './options.js';

// Builds the graph nodes for each kind of join in the DSL: stream with stream, stream with table, stream with global table, and
// table with table, by key or by foreign key. stream.ts calls it with `Flow`s, the untyped descriptions of streams and tables.
//
// Both sides of a match must be in the same task, unless one is a global table. So these functions add repartition topics where
// needed, and record which topics must have equal partition counts. The code that handles the records is in ../operators.

/** Which records of two streams match: those at most `withinMs` apart, or with the other record in a range around this one. */
export type JoinWindow = ({ readonly withinMs: number } | { readonly beforeMs: number; readonly afterMs: number }) & {
  /** How long, in event time, the join waits for out-of-order records. Default: 0. */
  readonly graceMs?: number;
  /** Names the stores and internal topics. */
  readonly name?: string;
};

type KeyMapper = ForeignKeyJoin['foreignKeyOf'];

export function joinStreams(input: Flow, other: Flow, kind: JoinKind, joiner: Joiner, window: JoinWindow): Flow {
  const [beforeMs, afterMs] =
    'beforeMs' in window
      ? [checkInteger('beforeMs', window.beforeMs, 0), checkInteger('afterMs', window.afterMs, 0)]
      : [checkInteger('withinMs', window.withinMs, 0), window.withinMs];
  const graceMs = checkInteger('graceMs', window.graceMs ?? 0, 0);
  const [name, flow] = named(input, window.name, `join-${other.lineage}`);
  const key = flow.isRekeyed && !other.isRekeyed ? other.key : flow.key;
  const left = partitionedByKey(flow, `${name}-left`, key);
  const right = partitionedByKey(other, `${name}-right`, key);
  const storeOf = (side: string, { value }: Flow) => ({ name: flow.graph.name(`${name}-${side}`, ''), key, value });
  const stores = [storeOf('left', left), storeOf('right', right)] as const;
  const operator = streamJoin({ name, kind, joiner, stores, beforeMs, afterMs, graceMs });
  const port = flow.graph.add({ name, inputs: [left.port, right.port], stores, operator, hasWindows: true });
  return { ...left, port, value: json, topics: copartition(left, right) };
}

export function joinTable(input: Flow, table: TableFlow, kind: JoinKind, joiner: Joiner, given: string | undefined): Flow {
  const lookup = lookupOf(table);
  const [name, flow] = named(input, given, `lookup-${table.lineage}`);
  const stream = partitionedByKey(flow, name, table.key);
  const operator = lookupJoin(
    name,
    kind,
    joiner,
    (_, key) => key,
    (context) => {
      const get = lookup(context);
      return (key) => get(key)?.value;
    },
  );
  const port = flow.graph.add({ name, inputs: [stream.port], reads: table.port.node, operator });
  return { ...stream, port, value: json, topics: copartition(stream, table) };
}

export function joinGlobal(input: Flow, global: GlobalDefinition, kind: JoinKind, joiner: Joiner, keyOf: KeyMapper): Flow {
  if (typeof keyOf !== 'function')
    throw new TopologyError(`a join with the global table "${global.name}" needs the option "foreignKey"`);
  const [name, flow] = named(input, undefined, `lookup-${global.name}`);
  const operator = lookupJoin(name, kind, joiner, keyOf, (context) => context.openGlobal(global));
  return { ...flow, port: flow.graph.add({ name, inputs: [flow.port], global, operator }), value: json };
}

export function joinTables(
  left: TableFlow,
  right: TableFlow,
  kind: JoinKind,
  joiner: Joiner,
  options: StoreOptions<unknown> & { readonly foreignKey?: KeyMapper },
): TableFlow {
  const [name, flow] = named(left, options.name, `join-${right.lineage}`);
  const value = erased(options.value, json);
  if (options.foreignKey !== undefined) {
    const join: ForeignKeyJoin = {
      name,
      isLeftJoin: kind === 'left',
      joiner,
      foreignKeyOf: options.foreignKey,
      left: { ...left, lookup: lookupOf(left) },
      right: { ...right, lookup: lookupOf(right) },
      subscriptions: { name: flow.graph.name(`${name}-subscriptions`, ''), key: right.key, value: json },
    };
    return tableStep(joinByForeignKey(flow, right, join), name, value);
  }
  const operator = tableJoin(name, kind, joiner, lookupOf(left), lookupOf(right));
  const port = flow.graph.add({ name: flow.graph.name(undefined, `${name}-match`), inputs: [left.port, right.port], operator });
  return tableStep({ ...flow, port, topics: copartition(left, right) }, name, value);
}

function joinByForeignKey(left: Flow, right: Flow, join: ForeignKeyJoin): Flow {
  const { graph } = left;
  const nameOf = (part: string) => graph.name(undefined, `${join.name}-${part}`);
  const sent = graph.add({ name: nameOf('subscribe'), inputs: [left.port], operator: subscribe(join) });
  const subscriptions = repartition({ ...left, port: sent, key: right.key, value: json }, `${join.name}-subscriptions`);
  copartition(subscriptions, right);
  const inputs = [subscriptions.port, right.port];
  const responded = graph.add({ name: nameOf('respond'), inputs, stores: [join.subscriptions], operator: respond(join) });
  const responses = repartition(
    { ...left, port: responded, value: tupleSerde(json, right.value, json) },
    `${join.name}-responses`,
    {
      partitionOf: (response) => (response as Response)[2],
    },
  );
  const port = graph.add({ name: nameOf('resolve'), inputs: [responses.port], reads: left.port.node, operator: resolve(join) });
  return { ...left, port, topics: copartition(left, responses) };
}

function lookupOf({ lookup, port }: TableFlow): Lookup {
  if (lookup !== undefined) return lookup;
  throw new TopologyError(`cannot join with ${port.node.name}, a windowed or coalesced table; call materialize() on it first`);
}
