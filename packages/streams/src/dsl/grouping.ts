import { checkInteger, TopologyError } from '../errors.js';
import type { Operator } from '../graph/node.js';
import { type Aggregator, withoutNulls } from '../operators/aggregate.js';
import { timelineQueries, timeWindowQueries } from '../operators/queries.js';
import { sessionWindows } from '../operators/session-windows.js';
import { slidingWindows } from '../operators/sliding-windows.js';
import { claimWindows } from '../operators/store-layout.js';
import { timeWindows, type WindowedAggregation } from '../operators/time-windows.js';
import { type AnySerde, windowedSerde } from '../serde.js';
import { type Flow, named, partitionedByKey, type TableFlow } from './flow.js';
import type { StoreOptions } from './options.js';
import type { SessionWindows, TimeWindows } from './windows.js';

// Builds the graph nodes behind the DSL's `groupByKey` and its windowed aggregations. stream.ts calls it with a `Flow`, the
// untyped description of a stream. The code that handles the records is in ../operators.
//
// Stream time, which closes windows, is the highest event time that an operator has seen, not the time on the clock.

export interface WindowOptions<Value> extends StoreOptions<Value> {
  /** `final` forwards each window once, when stream time closes it. Default: `updates`, one for every record. */
  readonly emit?: 'updates' | 'final';
  /** How long, in event time, a window can still be queried after it has closed. Default: 0. */
  readonly retentionMs?: number;
}

export function groupedFlow(input: Flow, given: string | undefined): Flow {
  if (!input.isRekeyed) return partitionedByKey({ ...input, lineage: given ?? input.lineage }, '');
  const [name, flow] = named(input, given, 'group');
  const port = flow.graph.add({
    name,
    inputs: [flow.port],
    operator: (context, forward) => withoutNulls(context, name, forward),
  });
  return partitionedByKey({ ...flow, port }, name);
}

export function aggregateWindows(
  input: Flow,
  kind: string,
  windows: TimeWindows | SessionWindows,
  aggregator: Aggregator,
  { name: given, value, emit = 'updates', retentionMs = 0 }: WindowOptions<unknown> & { readonly value: AnySerde },
): TableFlow {
  if (emit !== 'updates' && emit !== 'final') throw new TopologyError(`emit must be "updates" or "final", but is "${emit}"`);
  if (windows.kind === 'session' && aggregator.merge === undefined)
    throw new TopologyError('an aggregate over session windows needs the option "merge", to combine two sessions');
  // The derived name includes the windows, because a store cannot be read with other ones.
  const [name, flow] = named(input, given, `${kind}-${labelOf(windows)}`);
  const queries = windows.kind === 'hopping' ? timeWindowQueries(windows.sizeMs) : timelineQueries;
  const definition = { name, key: flow.key, value, queries };
  checkInteger('retentionMs', retentionMs, 0);
  const aggregate = operatorOf(windows, {
    definition,
    aggregator,
    graceMs: windows.graceMs,
    retentionMs,
    isFinal: emit === 'final',
  });
  const operator: Operator = (context, ...outputs) => {
    claimWindows(context, context.open(definition).store, name, labelOf(windows));
    return aggregate(context, ...outputs);
  };
  const port = flow.graph.add({ name, inputs: [flow.port], stores: [definition], operator, hasWindows: true });
  // The results are partitioned by the inner key, and not by the windowed key that they carry.
  return { ...flow, port, key: windowedSerde(flow.key), value, isRekeyed: true, lookup: undefined };
}

function labelOf(windows: TimeWindows | SessionWindows): string {
  if (windows.kind === 'session') return `session-${windows.gapMs}`;
  if (windows.kind === 'sliding') return `sliding-${windows.sizeMs}`;
  return windows.advanceMs === windows.sizeMs ? `tumbling-${windows.sizeMs}` : `hopping-${windows.sizeMs}-${windows.advanceMs}`;
}

function operatorOf(windows: TimeWindows | SessionWindows, aggregation: WindowedAggregation): Operator {
  if (windows.kind === 'session') return sessionWindows(aggregation, windows.gapMs);
  if (windows.kind === 'sliding') return slidingWindows(aggregation, windows.sizeMs);
  return timeWindows(aggregation, windows.sizeMs, windows.advanceMs);
}
