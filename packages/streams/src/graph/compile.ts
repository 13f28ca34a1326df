import type { Prepare } from '@millrace/client';
import { bufferOf } from '@millrace/common/bytes';
import type { GlobalTableSpec, Plan, SinkSpec, StoreSpec, Subtopology, WatermarkedTopic } from '../contract.js';
import { TopologyError } from '../errors.js';
import { KeyCodec, prepareItems, toBytes } from '../serde.js';
import { entryHeaderSize, type GlobalDefinition, type StoreDefinition, type TopicName, topicNameOf } from './definitions.js';
import type { Graph } from './graph.js';
import type { Node } from './node.js';
import { GraphTask } from './task.js';

// Compiles the graph that the DSL has built into a `Plan` (contract.ts), which the runtime or the test driver runs.
// `Topology.compile` calls it.
//
// The graph is split into sub-topologies: sets of nodes that share no edge and no store with the others, and so can run in
// separate tasks. The plan also lists the repartition topics between them, the topics that need equal partition counts, and the
// watermarked topics. Those are the repartition topics that feed windows. Such windows close only up to the topic's watermark, a
// time that every task writing the topic has reached, so that a fast writer does not make a slow one's records late.

export function compile(graph: Graph, applicationId: string): Plan {
  if (graph.nodes.length === 0 && graph.globals.length === 0)
    throw new TopologyError('the topology reads no topic; call stream() or table() first');
  const nameOf = (topic: TopicName) => topicNameOf(topic, applicationId);
  const globals = new Map(graph.globals.map((global) => [global, globalSpecOf(global)]));
  const sources = collectUpstream(graph, ({ source }) => source?.topic);
  const asyncOperators = collectUpstream(graph, ({ name, isAsync }) => (isAsync ? name : undefined));
  const repartitionedInputs = (node: Node) => sources(node).filter(({ isInternal }) => isInternal);
  const windowed = graph.nodes.filter(({ hasWindows }) => hasWindows);
  const upstreams = new Map(
    graph.nodes.map((node) => [
      node.name,
      { repartitionTopics: repartitionedInputs(node).map(nameOf), asyncOperators: asyncOperators(node) },
    ]),
  );
  const waitingTopics = new Map(
    graph.nodes.filter(({ isAsync }) => isAsync).map((node) => [node.name, bypassingTopics(graph, node).map(nameOf)]),
  );
  const shared = { applicationId, policies: graph.policies, globals, upstreams, waitingTopics };
  const groups = subtopologiesOf(graph);
  const subtopologies = groups.map((nodes, id): Subtopology => {
    const stores = new Map(nodes.flatMap((node) => node.stores ?? []).map((store) => [store, storeSpecOf(store, applicationId)]));
    const sinks = nodes.flatMap(({ sink }) => (sink ? [{ topic: nameOf(sink.topic), kind: sink.kind }] : []));
    return {
      id,
      sourceTopics: nodes.flatMap(({ source }) => (source ? [nameOf(source.topic)] : [])),
      sinks: [...new Map([...sinks, ...deadLetterSinks(graph)].map((sink) => [sink.topic, sink])).values()],
      stores: [...stores.values()],
      createTask: (host) => new GraphTask(nodes, { ...shared, stores }, host),
    };
  });
  const internal = graph.nodes.flatMap(({ source }) => (source?.topic.isInternal ? [source.topic] : []));
  const repartitionTopics = internal.map((name) => {
    const topic = nameOf(name);
    const writers = subtopologies.filter(({ sinks }) => sinks.some((sink) => sink.topic === topic)).map(({ id }) => id);
    return { topic, partitions: graph.partitions.get(name), writers };
  });
  const copartitionGroups = connected(graph.copartitioned.map((group) => group.map(nameOf)))
    .filter((group) => group.size > 1)
    .map((group) => [...group].sort());
  const watermarkedTopics: WatermarkedTopic[] = [];
  const watermarked = new Set(windowed.flatMap(repartitionedInputs));
  // The loop also visits the topics that it adds.
  for (const topic of watermarked) {
    const node = graph.nodes.find(({ sink }) => sink?.topic === topic) as Node;
    const writer = groups.findIndex((nodes) => nodes.includes(node));
    watermarkedTopics.push({ topic: nameOf(topic), writer, sources: sources(node).map(nameOf) });
    for (const earlier of repartitionedInputs(node)) watermarked.add(earlier);
  }
  return {
    subtopologies,
    repartitionTopics,
    copartitionGroups,
    globalTables: [...globals.values()],
    watermarkedTopics,
    progressTopic: `${applicationId}-task-progress-changelog`,
    prepare: prepareInput(graph, nameOf),
  };
}

/** Returns the plan's `prepare`, which passes each batch to the serdes of its topic. */
function prepareInput({ nodes }: Graph, nameOf: (topic: TopicName) => string): Prepare | undefined {
  const sources = nodes.flatMap(({ source }) => source ?? []);
  if (!sources.some(({ key, value }) => key.deserialize.prepare ?? value.deserialize.prepare)) return undefined;
  const byTopic = new Map(sources.map((source) => [nameOf(source.topic), source]));
  return async (records, part, signal) => {
    const [first] = records;
    if (first !== undefined) await byTopic.get(first.topic)?.[part].deserialize.prepare?.(records, part, signal);
  };
}

/**
 * Returns the source topics whose records can bypass a `mapAsync` and then use the same store as its results. An example is the
 * table in `stream.mapAsync().join(table)`: an update that overtook a call would change the row that the call's result is joined
 * with.
 */
function bypassingTopics(graph: Graph, mapAsync: Node): TopicName[] {
  const feedersOf = (node: Node) => [...inputsOf(node), ...(node.reads ? [node.reads] : [])];
  const upstreamCalls = collectUpstream(graph, (node) => (node === mapAsync ? node : undefined), feedersOf);
  const otherSources = collectUpstream(
    graph,
    ({ source }) => source?.topic,
    (node) => (node === mapAsync ? [] : feedersOf(node)),
  );
  // A join with two inputs keeps both sides in stores, so it finds the same matches in any order.
  const stateful = graph.nodes.filter(({ inputs, stores, reads }) => inputs.length === 1 && (reads || stores?.length));
  const reached = stateful.filter((node) => upstreamCalls(node).length > 0);
  const sharing = stateful.filter(({ stores }) => stores?.some((store) => reached.some((node) => node.stores?.includes(store))));
  return [...reached, ...sharing].flatMap(otherSources);
}

const inputsOf = ({ inputs }: Node) => inputs.map(({ node }) => node);

/** Returns a function that lists what `pick` finds in a node, and in the nodes of its task from which records can reach it. */
function collectUpstream<T>({ nodes }: Graph, pick: (node: Node) => T | undefined, parentsOf = inputsOf): (node: Node) => T[] {
  const found = new Map<Node, T[]>();
  const collected = (node: Node) => found.get(node) as T[];
  for (const node of nodes) {
    const all = new Set([pick(node), ...parentsOf(node).flatMap(collected)]);
    found.set(
      node,
      [...all].filter((item) => item !== undefined),
    );
  }
  return collected;
}

/** Splits the nodes into sets that share no edge and no store. Nodes keep the order in which they were added. */
export function subtopologiesOf({ nodes }: Graph): Node[][] {
  const links = nodes.map((node): object[] => [
    node,
    ...inputsOf(node),
    ...(node.reads ? [node.reads] : []),
    ...(node.stores ?? []),
  ]);
  return writersFirst(connected(links).map((group) => nodes.filter((node) => group.has(node))));
}

/** Moves each sub-topology after those that write its repartition topics. The members of a cycle keep their order. */
function writersFirst(subtopologies: readonly Node[][]): Node[][] {
  const feeds = (writer: Node[], reader: Node[]) =>
    writer !== reader && writer.some(({ sink }) => sink && reader.some(({ source }) => source?.topic === sink.topic));
  const waiting = [...subtopologies];
  return subtopologies.flatMap(() => {
    const next = waiting.findIndex((reader) => !waiting.some((writer) => feeds(writer, reader)));
    return waiting.splice(Math.max(next, 0), 1);
  });
}

/** Merges the lists that have an item in common. */
function connected<T>(lists: readonly (readonly T[])[]): Set<T>[] {
  let groups: Set<T>[] = [];
  for (const list of lists) {
    const [first, ...others] = groups.filter((group) => list.some((item) => group.has(item)));
    if (first === undefined) groups.push(new Set(list));
    else for (const item of [...list, ...others.flatMap((group) => [...group])]) first.add(item);
    groups = groups.filter((group) => !others.includes(group));
  }
  return groups;
}

function deadLetterSinks({ policies }: Graph): SinkSpec[] {
  return [policies.deserialize, policies.process].flatMap((policy) =>
    typeof policy === 'string' ? [] : [{ topic: policy.deadLetterTopic, kind: 'dead-letter' as const }],
  );
}

function storeSpecOf({ name, key, value, queries }: StoreDefinition, applicationId: string): StoreSpec {
  const changelogTopic = `${applicationId}-${name}-changelog`;
  return {
    name,
    changelogTopic,
    queries: queries?.(new KeyCodec(key, changelogTopic)),
    prepare: prepareItems([value], (bytes) => [bytes[8] === 0 ? null : bytes.subarray(entryHeaderSize)]),
    // An entry is its timestamp as a float64, a byte that is 0 for a null value and 1 otherwise, and the serialized value.
    encode: (entry) => {
      const bytes = toBytes(value, entry.value, changelogTopic);
      const buffer = Buffer.allocUnsafe(entryHeaderSize + (bytes?.length ?? 0));
      buffer.writeDoubleBE(entry.timestamp);
      buffer[8] = bytes === null ? 0 : 1;
      if (bytes !== null) buffer.set(bytes, entryHeaderSize);
      return buffer;
    },
    decode: (bytes) => ({
      value: bytes[8] === 0 ? null : value.deserialize(bytes.subarray(entryHeaderSize), changelogTopic),
      timestamp: bufferOf(bytes).readDoubleBE(),
    }),
  };
}

function globalSpecOf({ name, topic, key, value }: GlobalDefinition): GlobalTableSpec {
  const keys = new KeyCodec(key, topic);
  return {
    name,
    topic,
    prepare: value.deserialize.prepare,
    get: (table, wanted) => {
      const bytes = table.get(keys.bytes(wanted));
      return bytes === undefined ? undefined : value.deserialize(bytes, topic);
    },
  };
}
