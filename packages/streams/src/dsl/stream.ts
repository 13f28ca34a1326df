import { checkInteger, checkSynchronous, TopologyError } from '../errors.js';
import type { GlobalDefinition, StoreDefinition } from '../graph/definitions.js';
import type { Handler, Operator } from '../graph/node.js';
import { type Aggregator, aggregateStream, aggregateTable } from '../operators/aggregate.js';
import { mapAsync } from '../operators/map-async.js';
import { type Processor, runProcessor } from '../operators/processor.js';
import type { Joiner, JoinKind } from '../operators/stream-join.js';
import { coalesce, mappedLookup, mapRows, regroup, splitUpdate } from '../operators/table-operators.js';
import { type AnySerde, defaultKeySerde, defaultValueSerde, erased, type Serde, tupleSerde, type Windowed } from '../serde.js';
import { aggregating, type Combine, counting, reducing } from './aggregators.js';
import { type Flow, named, partitionedByKey, repartition, sink, step, type TableFlow, tableStep } from './flow.js';
import { aggregateWindows, groupedFlow, type WindowOptions } from './grouping.js';
import { type JoinWindow, joinGlobal, joinStreams, joinTable, joinTables } from './joins.js';
import { type KeyArguments, keyOptions, type SinkOptions, type StoreOptions } from './options.js';
import type { SessionWindows, TimeWindows } from './windows.js';

// The typed classes of the DSL. They are in one file because streams, groups and tables turn into each other. Each method only
// erases the types and adds nodes to the graph.

type Mapper<Key, Value, Result> = (value: Value, key: Key) => Result;
type Join<Key, Left, Right, Result> = (left: Left, right: Right, key: Key) => Result;
type AnyMapper = Mapper<unknown, unknown, unknown>;
type Some<T> = NonNullable<T>;
type Named = { readonly name?: string };

export interface AsyncOptions {
  /** The most calls that one task runs at a time. Default: 16. */
  readonly concurrency?: number;
  /** The task stops reading while this many records are running or waiting. Default: 16 times the concurrency. */
  readonly maxBuffered?: number;
}

export interface ProcessOptions extends Named {
  /** The stores that the processor uses. With any, the input is partitioned by key first. */
  readonly stores?: readonly object[];
  /** Set this if the processor forwards each record with its input key, to save a repartition topic downstream. */
  readonly keepsKey?: boolean;
}

/** A sequence of records. */
export class Stream<Key, Value> {
  readonly #flow: Flow;

  /** @internal */
  constructor(flow: Flow) {
    this.#flow = flow;
  }

  filter<Kept extends Value>(predicate: (value: Value, key: Key) => value is Kept): Stream<Key, Kept>;
  filter(predicate: Mapper<Key, Value, boolean>): Stream<Key, Value>;
  filter(predicate: Mapper<Key, Value, boolean>): Stream<Key, Value> {
    return this.#step('filter', predicate, {}, (forward) => (key, value, timestamp) => {
      if (predicate(value as Value, key as Key)) forward(key, value, timestamp);
    });
  }

  mapValues<Result>(mapper: Mapper<Key, Value, Result>): Stream<Key, Result> {
    return this.#step('mapValues', mapper, newValues, (forward) => (key, value, timestamp) => {
      forward(key, mapper(value as Value, key as Key), timestamp);
    });
  }

  flatMapValues<Result>(mapper: Mapper<Key, Value, Iterable<Result>>): Stream<Key, Result> {
    return this.#step('flatMapValues', mapper, newValues, (forward) => (key, value, timestamp) => {
      for (const result of mapper(value as Value, key as Key)) forward(key, result, timestamp);
    });
  }

  /** Changes the key. The next operator that needs equal keys in one task adds a repartition topic. */
  selectKey<NewKey>(mapper: Mapper<Key, Value, NewKey>, ...options: KeyArguments<NewKey>): Stream<NewKey, Value> {
    return this.#step('selectKey', mapper, newKeys(options), (forward) => (key, value, timestamp) => {
      forward(mapper(value as Value, key as Key), value, timestamp);
    });
  }

  /** Changes the key and the value. The mapper returns `[key, value]`. */
  map<NewKey, Result>(
    mapper: Mapper<Key, Value, readonly [NewKey, Result]>,
    ...options: KeyArguments<NewKey>
  ): Stream<NewKey, Result> {
    return this.#step('map', mapper, { ...newKeys(options), ...newValues }, (forward) => (key, value, timestamp) => {
      const pair = mapper(value as Value, key as Key);
      forward(pair[0], pair[1], timestamp);
    });
  }

  flatMap<NewKey, Result>(
    mapper: Mapper<Key, Value, Iterable<readonly [NewKey, Result]>>,
    ...options: KeyArguments<NewKey>
  ): Stream<NewKey, Result> {
    return this.#step('flatMap', mapper, { ...newKeys(options), ...newValues }, (forward) => (key, value, timestamp) => {
      for (const pair of mapper(value as Value, key as Key)) forward(pair[0], pair[1], timestamp);
    });
  }

  /**
   * Maps values with concurrent calls. Records with equal keys are called one after another and keep their order; others may
   * overtake each other. `signal` aborts when the task closes.
   */
  mapAsync<Result>(
    mapper: (value: Value, key: Key, signal: AbortSignal) => PromiseLike<Result>,
    { concurrency = 16, maxBuffered = 16 * concurrency }: AsyncOptions = {},
  ): Stream<Key, Result> {
    checkInteger('concurrency', concurrency, 1);
    checkInteger('maxBuffered', maxBuffered, concurrency);
    const flow = this.#flow;
    const name = flow.graph.name(undefined, `${flow.lineage}-mapAsync`);
    const operator = mapAsync({ name, mapper: mapper as AnyMapper, keySerde: flow.key, concurrency, maxBuffered });
    return new Stream({ ...flow, ...newValues, port: flow.graph.add({ name, inputs: [flow.port], operator, isAsync: true }) });
  }

  /** Calls `action` for each record and passes the record on. After a failure, it may be called again for the same record. */
  peek(action: Mapper<Key, Value, void>): Stream<Key, Value> {
    return this.#step('peek', action, {}, (forward) => (key, value, timestamp) => {
      action(value as Value, key as Key);
      forward(key, value, timestamp);
    });
  }

  /**
   * Sends each record to the first branch whose predicate holds, or else to `rest`. The order is that of the object's keys, in
   * which JavaScript puts names such as '1' before all others.
   */
  branch<Name extends string>(predicates: Record<Name, Mapper<Key, Value, boolean>>): Record<Name | 'rest', Stream<Key, Value>> {
    const flow = this.#flow;
    checkSynchronous('branch', ...Object.values(predicates));
    const branches: [string, Mapper<Key, Value, boolean>][] = Object.entries({ ...predicates });
    if (!('rest' in predicates)) branches.push(['rest', () => true]);
    const operator: Operator = (_, __, outputs) => (key, value, timestamp) => {
      outputs[branches.findIndex(([, holds]) => holds(value as Value, key as Key))]?.(key, value, timestamp);
    };
    const name = flow.graph.name(undefined, `${flow.lineage}-branch`);
    const { node } = flow.graph.add({ name, inputs: [flow.port], outputCount: branches.length, operator });
    const streams = branches.map(([branch], index) => [branch, new Stream({ ...flow, port: { node, index } })]);
    return Object.fromEntries(streams);
  }

  merge<Other>(other: Stream<Key, Other>): Stream<Key, Value | Other> {
    const first = this.#flow;
    const second = other.#flow;
    const name = first.graph.name(undefined, `${first.lineage}-merge`);
    return new Stream({
      ...first,
      port: first.graph.add({ name, inputs: [first.port, second.port], operator: (_, forward) => forward }),
      value: first.value === second.value ? first.value : defaultValueSerde,
      topics: [...first.topics, ...second.topics],
      isRekeyed: first.isRekeyed || second.isRekeyed || first.key !== second.key,
    });
  }

  /** Sets the serde for the values in the stores and topics that follow. After a mapper, the default is JSON. */
  withValueSerde(serde: Serde<Some<Value>>): Stream<Key, Value> {
    return new Stream({ ...this.#flow, value: erased(serde, defaultValueSerde) });
  }

  /** Partitions by key now: to choose the partition count, or so that several operators share one repartition topic. */
  repartition(options: Named & { readonly partitions?: number } = {}): Stream<Key, Value> {
    const [name, flow] = named(this.#flow, options.name, 'by-key');
    return new Stream(repartition(flow, name, { partitions: options.partitions }));
  }

  /** Records without a key or a value are counted and dropped. */
  groupByKey(options: Named = {}): GroupedStream<Some<Key>, Some<Value>> {
    return new GroupedStream(groupedFlow(this.#flow, options.name));
  }

  groupBy<NewKey>(
    mapper: Mapper<Key, Value, NewKey>,
    ...options: KeyArguments<NewKey, Named>
  ): GroupedStream<Some<NewKey>, Some<Value>> {
    return this.selectKey(mapper, ...(options as KeyArguments<NewKey>)).groupByKey(keyOptions<Named>(options));
  }

  /** Keeps the latest value of each key. A null value deletes the key. */
  toTable(options: StoreOptions<Some<Value>> = {}): Table<Some<Key>, Some<Value>> {
    const [name, flow] = named(this.#flow, options.name, 'table');
    const value = erased(options.value, flow.value);
    return new Table(tableStep(partitionedByKey({ ...flow, value }, name), name, value));
  }

  /** Joins each record with the table's current row for its key. */
  join<Other, Result>(
    table: Table<Some<Key>, Other>,
    joiner: Join<Some<Key>, Some<Value>, Other, Result>,
    options?: Named,
  ): Stream<Some<Key>, Result>;
  /** Joins each record with the global table's current row for the key that `foreignKey` returns. */
  join<OtherKey, Other, Result>(
    table: GlobalTable<OtherKey, Other>,
    joiner: Join<Key, Some<Value>, Other, Result>,
    options: ForeignKey<Key, Some<Value>, OtherKey>,
  ): Stream<Key, Result>;
  /** Joins each pair of records that have the same key and are close in event time. */
  join<OtherKey extends Key | null, Other, Result>(
    stream: Stream<OtherKey, Other>,
    joiner: Join<Some<Key>, Some<Value>, Some<Other>, Result>,
    window: JoinWindow,
  ): Stream<Some<Key>, Result>;
  join(other: object, joiner: unknown, options?: object): unknown {
    return this.#join('inner', other, joiner, options);
  }

  /** Like `join`, but a record without a match is joined with null. With a stream, that happens when the join window ends. */
  leftJoin<Other, Result>(
    table: Table<Some<Key>, Other>,
    joiner: Join<Key, Some<Value>, Other | null, Result>,
    options?: Named,
  ): Stream<Key, Result>;
  leftJoin<OtherKey, Other, Result>(
    table: GlobalTable<OtherKey, Other>,
    joiner: Join<Key, Some<Value>, Other | null, Result>,
    options: ForeignKey<Key, Some<Value>, OtherKey>,
  ): Stream<Key, Result>;
  leftJoin<OtherKey extends Key | null, Other, Result>(
    stream: Stream<OtherKey, Other>,
    joiner: Join<Key, Some<Value>, Other | null, Result>,
    window: JoinWindow,
  ): Stream<Key, Result>;
  leftJoin(other: object, joiner: unknown, options?: object): unknown {
    return this.#join('left', other, joiner, options);
  }

  /** Like `leftJoin`, for the records of both streams. */
  outerJoin<OtherKey extends Key | null, Other, Result>(
    stream: Stream<OtherKey, Other>,
    joiner: Join<Key | OtherKey, Value | null, Other | null, Result>,
    window: JoinWindow,
  ): Stream<Key | OtherKey, Result> {
    if (!(stream instanceof Stream))
      throw new TopologyError('the outer join of a stream needs another stream; use leftJoin for a table');
    return this.#join('outer', stream, joiner, window) as Stream<Key | OtherKey, Result>;
  }

  /** Runs a processor, which can keep state, set timers and forward any number of records. */
  process<NewKey = Key, Result = Value>(
    processor: Processor<Key, Value, NewKey, Result>,
    ...args: KeyArguments<NewKey, ProcessOptions> | [options: ProcessOptions & { readonly keepsKey: true }]
  ): Stream<NewKey, Result> {
    const options = keyOptions<ProcessOptions>(args);
    const stores = (options.stores ?? []).map((store) => (store as { definition: StoreDefinition }).definition);
    const [name, lineage] = named(this.#flow, options.name, 'process');
    const flow = stores.length > 0 ? partitionedByKey(lineage, name) : lineage;
    for (const store of stores) flow.graph.shareStore(store, flow.topics);
    const operator = runProcessor(name, processor as Processor<unknown, unknown, unknown, unknown>, stores);
    const port = flow.graph.add({ name, inputs: [flow.port], stores, operator, emitsByItself: true });
    return new Stream({ ...flow, ...(options.keepsKey ? {} : newKeys(args)), ...newValues, port });
  }

  to(topic: string, options: SinkOptions<Key, Value> = {}): void {
    writeTo(this.#flow, topic, 'stream', options);
  }

  #step<NewKey, Result>(
    kind: string,
    callback: unknown,
    changes: Partial<Flow>,
    handler: (forward: Handler) => Handler,
  ): Stream<NewKey, Result> {
    checkSynchronous(kind, callback);
    return new Stream(step(this.#flow, kind, () => (_, forward) => handler(forward), changes));
  }

  #join(kind: JoinKind, other: object, joiner: unknown, options: object = {}): Stream<unknown, unknown> {
    checkSynchronous('join', joiner);
    const flow = this.#flow;
    const { foreignKey } = options as ForeignKey<unknown, unknown, unknown>;
    if (other instanceof GlobalTable) return new Stream(joinGlobal(flow, other.definition, kind, joiner as Joiner, foreignKey));
    if (foreignKey !== undefined)
      throw new TopologyError('a stream joins by "foreignKey" only with a global table; otherwise call selectKey() first');
    if (other instanceof Stream) return new Stream(joinStreams(flow, other.#flow, kind, joiner as Joiner, options as JoinWindow));
    if (other instanceof Table) return new Stream(joinTable(flow, other.flow, kind, joiner as Joiner, (options as Named).name));
    throw new TopologyError('a stream can be joined only with a stream, a table or a global table');
  }
}

export interface ForeignKey<Key, Value, OtherKey> {
  /** Returns the key of the other table's row, or null if there is none. */
  readonly foreignKey: Mapper<Key, Value, NoInfer<OtherKey> | null | undefined>;
}

/** A table of which every instance has a full copy, so joins with it need no repartitioning. */
export class GlobalTable<Key, Value> {
  /** Carries the types. It has no value at run time. */
  declare readonly types: (key: Key) => Value;
  /** @internal */
  readonly definition: GlobalDefinition;

  /** @internal */
  constructor(definition: GlobalDefinition) {
    this.definition = definition;
  }
}

/** The latest value of each key, and the stream of its updates. */
export class Table<Key, Value> {
  /** @internal */
  readonly flow: TableFlow;

  /** @internal */
  constructor(flow: TableFlow) {
    this.flow = flow;
  }

  /** Removes the rows for which the predicate does not hold. It runs again for old values, so it must be deterministic. */
  filter<Kept extends Value>(predicate: (value: Value, key: Key) => value is Kept): Table<Key, Kept>;
  filter(predicate: Mapper<Key, Value, boolean>): Table<Key, Value>;
  filter(predicate: Mapper<Key, Value, boolean>): Table<Key, Value> {
    checkSynchronous('filter', predicate);
    return this.#mapRows('filter', (value, key) => (predicate(value as Value, key as Key) ? value : null), {});
  }

  /** A result of null removes the row. The mapper runs again for old values, so it must be deterministic. */
  mapValues<Result>(mapper: Mapper<Key, Value, Result>): Table<Key, Some<Result>> {
    checkSynchronous('mapValues', mapper);
    return this.#mapRows('mapValues', mapper as AnyMapper, newValues);
  }

  /** Keeps the result of `filter` or `mapValues` in a store, so that it can be queried. */
  materialize(options: StoreOptions<Value> & { readonly name: string }): Table<Key, Value> {
    return this.toStream().toTable(options as StoreOptions<Some<Value>>) as unknown as Table<Key, Value>;
  }

  /** Passes on only the latest update of each key at every commit, which lowers the rate of output for busy keys. */
  coalesce(): Table<Key, Value> {
    const { flow } = this;
    const name = flow.graph.name(undefined, `${flow.lineage}-coalesce`);
    const port = flow.graph.add({ name, inputs: [flow.port], operator: coalesce(name, flow.key), emitsByItself: true });
    return new Table({ ...flow, port, lookup: undefined });
  }

  /** Groups the rows by a new key. An update subtracts the old row from its group and adds the new row to its group. */
  groupBy<NewKey>(mapper: Mapper<Key, Value, NewKey>, ...args: KeyArguments<NewKey, Named>): GroupedTable<Some<NewKey>, Value> {
    const [name, flow] = named(this.flow, keyOptions<Named>(args).name, 'group');
    const { key } = newKeys(args);
    const port = flow.graph.add({ name, inputs: [flow.port], operator: regroup(name, mapper as AnyMapper, key) });
    return new GroupedTable({
      ...repartition({ ...flow, port, key, value: tupleSerde(flow.value, flow.value) }, name, { split: splitUpdate }),
      value: flow.value,
    });
  }

  /** Joins rows with equal keys or, with `foreignKey`, each row with the one that it refers to. */
  join<OtherKey, Other, Result>(
    other: Table<OtherKey, Other>,
    joiner: Join<Key, Value, Other, Result>,
    options: StoreOptions<Some<Result>> & ForeignKey<Key, Value, OtherKey>,
  ): Table<Key, Some<Result>>;
  join<Other, Result>(
    other: Table<Key, Other>,
    joiner: Join<Key, Value, Other, Result>,
    options?: StoreOptions<Some<Result>>,
  ): Table<Key, Some<Result>>;
  join(other: object, joiner: unknown, options?: object): unknown {
    return this.#join('inner', other, joiner, options);
  }

  leftJoin<OtherKey, Other, Result>(
    other: Table<OtherKey, Other>,
    joiner: Join<Key, Value, Other | null, Result>,
    options: StoreOptions<Some<Result>> & ForeignKey<Key, Value, OtherKey>,
  ): Table<Key, Some<Result>>;
  leftJoin<Other, Result>(
    other: Table<Key, Other>,
    joiner: Join<Key, Value, Other | null, Result>,
    options?: StoreOptions<Some<Result>>,
  ): Table<Key, Some<Result>>;
  leftJoin(other: object, joiner: unknown, options?: object): unknown {
    return this.#join('left', other, joiner, options);
  }

  outerJoin<Other, Result>(
    other: Table<Key, Other>,
    joiner: Join<Key, Value | null, Other | null, Result>,
    options?: StoreOptions<Some<Result>>,
  ): Table<Key, Some<Result>> {
    return this.#join('outer', other, joiner, options);
  }

  /** Returns the updates. A null value means that the row was deleted. */
  toStream(): Stream<Key, Value | null> {
    return new Stream(this.flow);
  }

  /** Writes the updates to a topic that should be compacted. The client's `table()` can follow it. */
  to(topic: string, options: SinkOptions<Key, Value> = {}): void {
    writeTo(this.flow, topic, 'table', options);
  }

  #mapRows<Result>(kind: string, mapper: AnyMapper, changes: Partial<Flow>): Table<Key, Result> {
    const { lookup } = this.flow;
    const flow = step(this.flow, kind, (name) => mapRows(name, mapper, kind === 'filter'), changes);
    return new Table({ ...flow, lookup: lookup && mappedLookup(lookup, mapper) });
  }

  #join<Result>(kind: JoinKind, other: object, joiner: unknown, options: object = {}): Table<Key, Result> {
    checkSynchronous('join', joiner);
    if (!(other instanceof Table))
      throw new TopologyError('a table can be joined only with a table; for a stream, write stream.join(table)');
    return new Table(joinTables(this.flow, other.flow, kind, joiner as Joiner, options));
  }
}

/** A stream that is partitioned by key and ready to be aggregated. */
export class GroupedStream<Key, Value> {
  readonly #flow: Flow;

  /** @internal */
  constructor(flow: Flow) {
    this.#flow = flow;
  }

  count(options: StoreOptions<number> = {}): Table<Key, number> {
    return aggregated(this.#flow, 'count', aggregateStream, counting, options);
  }

  reduce(reducer: Combine<Key, Value, Value>, options: StoreOptions<Value> = {}): Table<Key, Value> {
    return aggregated(this.#flow, 'reduce', aggregateStream, reducing(reducer), options);
  }

  aggregate<Result>(
    initial: () => Result,
    add: Combine<Key, Value, Result>,
    options: StoreOptions<Result> = {},
  ): Table<Key, Result> {
    return aggregated(this.#flow, 'aggregate', aggregateStream, aggregating(initial, add), options);
  }

  windowedBy<Windows extends TimeWindows | SessionWindows>(windows: Windows): WindowedStream<Key, Value, Windows> {
    return new WindowedStream(this.#flow, windows);
  }
}

/** Sessions need a function that merges the aggregates of two sessions. */
type WindowArguments<Windows, Key, Result> = Windows extends SessionWindows
  ? [options: WindowOptions<Result> & { readonly merge: Combine<Key, Result, Result> }]
  : [options?: WindowOptions<Result>];

export class WindowedStream<Key, Value, Windows extends TimeWindows | SessionWindows> {
  readonly #flow: Flow;
  readonly #windows: Windows;

  /** @internal */
  constructor(flow: Flow, windows: Windows) {
    this.#flow = flow;
    this.#windows = windows;
  }

  count(options: WindowOptions<number> = {}): Table<Windowed<Key>, number> {
    return this.#aggregate('count', counting, options);
  }

  reduce(reducer: Combine<Key, Value, Value>, options: WindowOptions<Value> = {}): Table<Windowed<Key>, Value> {
    return this.#aggregate('reduce', reducing(reducer), options);
  }

  aggregate<Result>(
    initial: () => Result,
    add: Combine<Key, Value, Result>,
    ...args: WindowArguments<Windows, Key, NoInfer<Result>>
  ): Table<Windowed<Key>, Result> {
    const options: WindowOptions<Result> & { merge?: Combine<Key, Result, Result> } = args[0] ?? {};
    return this.#aggregate('aggregate', aggregating(initial, add, options), options);
  }

  #aggregate<Result>(kind: Aggregation, aggregator: Aggregator, options: WindowOptions<Result>): Table<Windowed<Key>, Result> {
    const value = aggregateSerde(this.#flow, kind, options);
    return new Table(aggregateWindows(this.#flow, kind, this.#windows, aggregator, { ...options, value }));
  }
}

/** The rows of a table, grouped by a new key. */
export class GroupedTable<Key, Value> {
  readonly #flow: Flow;

  /** @internal */
  constructor(flow: Flow) {
    this.#flow = flow;
  }

  count(options: StoreOptions<number> = {}): Table<Key, number> {
    return aggregated(this.#flow, 'count', aggregateTable, counting, options);
  }

  reduce(
    add: Combine<Key, Value, Value>,
    subtract: Combine<Key, Value, Value>,
    options: StoreOptions<Value> = {},
  ): Table<Key, Value> {
    return aggregated(this.#flow, 'reduce', aggregateTable, reducing(add, subtract), options);
  }

  aggregate<Result>(
    initial: () => Result,
    add: Combine<Key, Value, Result>,
    subtract: Combine<Key, Value, Result>,
    options: StoreOptions<Result> = {},
  ): Table<Key, Result> {
    return aggregated(this.#flow, 'aggregate', aggregateTable, aggregating(initial, add, { subtract }), options);
  }
}

type Aggregation = 'count' | 'reduce' | 'aggregate';

const newValues = { value: defaultValueSerde };

function newKeys(args: readonly unknown[]): { key: AnySerde; isRekeyed: true } {
  return { key: erased(keyOptions(args).key, defaultKeySerde), isRekeyed: true };
}

function aggregateSerde<Result>(flow: Flow, kind: Aggregation, options: StoreOptions<Result>): AnySerde {
  return erased(options.value, kind === 'reduce' ? flow.value : defaultValueSerde);
}

function aggregated<Key, Result>(
  input: Flow,
  kind: Aggregation,
  operator: typeof aggregateStream,
  aggregator: Aggregator,
  options: StoreOptions<Result>,
): Table<Key, Result> {
  const [name, flow] = named(input, options.name, kind);
  return new Table(tableStep(flow, name, aggregateSerde(flow, kind, options), (store) => operator(store, aggregator)));
}

function writeTo(flow: Flow, topic: string, kind: 'stream' | 'table', options: { key?: object; value?: object }): void {
  const key = erased(options.key as AnySerde | undefined, flow.key);
  const value = erased(options.value as AnySerde | undefined, flow.value);
  sink({ ...flow, key, value }, { name: topic, isInternal: false }, kind);
}
