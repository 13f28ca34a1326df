import type { SinkSpec } from '../contract.js';
import { checkInteger } from '../errors.js';
import { type Formats, type StoreDefinition, type TopicName, topicNameOf } from '../graph/definitions.js';
import type { Graph } from '../graph/graph.js';
import type { Lookup, Operator, Port } from '../graph/node.js';
import { materialize, storeLookup } from '../operators/aggregate.js';
import { keyValueQueries } from '../operators/queries.js';
import { type AnySerde, toBytes } from '../serde.js';

// The building blocks with which the DSL (stream.ts) adds nodes to a topology's graph. Nothing here processes records when it is
// called: a node holds an `Operator`, a factory that is called later, once for each task.
//
// Every `Stream` and `Table` wraps a `Flow`, which points to an output of a node (a port). Most functions here take a flow, add a
// node after it, and return the flow of the new node. A flow also remembers whether its key has changed, so that a repartition
// topic is added only when an operator needs equal keys in one task.

/** The untyped part of a stream or table: where its records come from, and how they are serialized and partitioned. */
export interface Flow extends Formats {
  readonly graph: Graph;
  readonly port: Port;
  /** The prefix of generated operator and store names: the source topic, or the last name that the user gave. */
  readonly lineage: string;
  /** The topics whose partitions the records come from. */
  readonly topics: readonly TopicName[];
  /** Whether the key may have changed since the records were read from `topics`, so that equal keys can be in different tasks. */
  readonly isRekeyed: boolean;
}

export interface TableFlow extends Flow {
  /** Reads the table by key. Undefined for a windowed table, and for one whose updates `coalesce` holds back. */
  readonly lookup: Lookup | undefined;
}

/** Adds an operator without state. */
export function step(flow: Flow, kind: string, operator: (name: string) => Operator, changes: Partial<Flow> = {}): Flow {
  const name = flow.graph.name(undefined, `${flow.lineage}-${kind}`);
  return { ...flow, ...changes, port: flow.graph.add({ name, inputs: [flow.port], operator: operator(name) }) };
}

export function sink(flow: Flow, topic: TopicName, kind: SinkSpec['kind'], { partitionOf, split }: Route = {}): void {
  const operator: Operator = (context) => {
    const name = topicNameOf(topic, context.applicationId);
    const write = (key: unknown, value: unknown, timestamp: number): void => {
      const keyBytes = toBytes(flow.key, key, name);
      const valueBytes = toBytes(flow.value, value, name);
      const parts = split !== undefined && !context.fits(name, keyBytes, valueBytes) ? split(value) : undefined;
      if (parts === undefined) context.emit(name, keyBytes, valueBytes, timestamp, partitionOf?.(value));
      else for (const part of parts) write(key, part, timestamp);
    };
    return write;
  };
  const name = flow.graph.name(undefined, `${topic.name}-sink`);
  flow.graph.add({ name, inputs: [flow.port], sink: { topic, kind }, operator });
}

interface Route {
  readonly partitions?: number | undefined;
  readonly partitionOf?: (value: unknown) => number;
  /** Divides a value that is too large for the topic into values with the same effect, if it can. */
  readonly split?: (value: unknown) => readonly unknown[] | undefined;
}

/** Sends the records through the internal topic `NAME-repartition`. */
export function repartition(flow: Flow, name: string, route: Route = {}): Flow {
  const { graph, key, value } = flow;
  const { partitions } = route;
  const topic = { name: graph.name(`${name}-repartition`, ''), isInternal: true };
  if (partitions !== undefined) graph.partitions.set(topic, checkInteger('partitions', partitions, 1));
  sink(flow, topic, 'repartition', route);
  return { ...flow, port: graph.addSource({ topic, key, value }), topics: [topic], isRekeyed: false };
}

/** Returns a flow in which all records with one key, serialized with `key`, are in one task. */
export function partitionedByKey(flow: Flow, name: string, key: AnySerde = flow.key): Flow {
  const result = flow.isRekeyed || key !== flow.key ? repartition({ ...flow, key }, name) : flow;
  copartition(result);
  return result;
}

export function copartition(...flows: readonly [Flow, ...Flow[]]): TopicName[] {
  const topics = [...new Set(flows.flatMap((flow) => flow.topics))];
  flows[0].graph.copartitioned.push(topics);
  return topics;
}

/** Adds an operator that keeps a table in a store of its own name. */
export function tableStep(
  flow: Flow,
  name: string,
  value: AnySerde,
  operator: (store: StoreDefinition) => Operator = materialize,
): TableFlow {
  const store = { name, key: flow.key, value, queries: keyValueQueries };
  const port = flow.graph.add({ name, inputs: [flow.port], stores: [store], operator: operator(store) });
  return { ...flow, port, value, lookup: storeLookup(store) };
}

/**
 * Reserves the name of a stateful operator. If the user gave it, it also becomes the prefix of the generated names
 * downstream.
 */
export function named(flow: Flow, given: string | undefined, kind: string): [string, Flow] {
  return [flow.graph.name(given, `${flow.lineage}-${kind}`), { ...flow, lineage: given ?? flow.lineage }];
}
