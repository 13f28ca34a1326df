import type { Plan } from '../contract.js';
import { checkInteger, type ErrorPolicy, TopologyError } from '../errors.js';
import { compile } from '../graph/compile.js';
import type { Formats, Source } from '../graph/definitions.js';
import { describe } from '../graph/describe.js';
import { Graph } from '../graph/graph.js';
import { StateStore } from '../operators/processor.js';
import { keyValueQueries } from '../operators/queries.js';
import { defaultKeySerde, defaultValueSerde, erased, type Serde } from '../serde.js';
import { GlobalTable, Stream, type Table } from './stream.js';

export interface TopologyOptions {
  /**
   * What happens to a record that cannot be deserialized, makes user code throw, or has a result that cannot be written. Default:
   * `stop`.
   */
  readonly onError?: ErrorPolicy;
  /** A separate policy for records that cannot be deserialized or have no valid timestamp. Default: `onError`. */
  readonly onDeserializationError?: ErrorPolicy;
}

export interface Serdes<Key, Value> {
  /** Default: UTF-8 text. */
  readonly key?: Serde<Key>;
  /** Default: JSON. */
  readonly value?: Serde<Value>;
}

export interface SourceOptions<Key, Value> extends Serdes<Key, Value> {
  /** Returns a record's event time in milliseconds. Default, and for tombstones: the record's timestamp. */
  readonly timestamp?: (value: NonNullable<NoInfer<Value>>, key: NoInfer<Key>, recordTimestamp: number) => number;
  /** An event time further ahead of the record's timestamp or of the clock is invalid. May be Infinity. Default: one hour. */
  readonly maxAheadMs?: number;
}

/** The default of `message.timestamp.after.max.ms`, above which an output topic would reject the record. */
const defaultMaxAheadMs = 3_600_000;

/** The name of a table's store, which queries refer to. Default: `TOPIC-table`. */
type TableName = { readonly name?: string };

/** Describes what an application computes. It holds no connection and no state, so it can be run any number of times. */
export class Topology {
  readonly #graph: Graph;

  constructor({ onError = 'stop', onDeserializationError = onError }: TopologyOptions = {}) {
    this.#graph = new Graph({ process: checkPolicy(onError), deserialize: checkPolicy(onDeserializationError) });
  }

  stream<Key = string | null, Value = unknown>(topic: string, options: SourceOptions<Key, Value> = {}): Stream<Key, Value> {
    const graph = this.#graph;
    const name = { name: topic, isInternal: false };
    const formats = formatsOf(options);
    const { maxAheadMs = defaultMaxAheadMs } = options;
    if (maxAheadMs !== Infinity) checkInteger('maxAheadMs', maxAheadMs, 0);
    const port = graph.addSource({ topic: name, ...formats, maxAheadMs, timestamp: options.timestamp as Source['timestamp'] });
    return new Stream({ graph, port, ...formats, lineage: topic, topics: [name], isRekeyed: false });
  }

  /** Reads a topic as the latest value of each key. A null value deletes the key. */
  table<Key = string, Value = unknown>(
    topic: string,
    options: SourceOptions<Key, Value> & TableName = {},
  ): Table<NonNullable<Key>, NonNullable<Value>> {
    return this.stream(topic, options).toTable(options.name === undefined ? {} : { name: options.name });
  }

  /** Reads all partitions of a topic into every instance. It suits small tables that change slowly. */
  globalTable<Key = string, Value = unknown>(
    topic: string,
    options: Serdes<Key, Value> & TableName = {},
  ): GlobalTable<NonNullable<Key>, NonNullable<Value>> {
    this.#graph.claimTopic(topic);
    const definition = { name: this.#graph.name(options.name, `${topic}-table`), topic, ...formatsOf(options) };
    this.#graph.globals.push(definition);
    return new GlobalTable(definition);
  }

  /** Declares a key-value store for processors. */
  store<Key = string, Value = unknown>(name: string, options: Serdes<Key, Value> = {}): StateStore<Key, Value> {
    return new StateStore({ name: this.#graph.name(name, ''), ...formatsOf(options), queries: keyValueQueries });
  }

  /** Returns a Mermaid flowchart. Internal topics appear without the application id. */
  describe(): string {
    return describe(this.#graph);
  }

  /** Returns the sub-topologies, stores and internal topics. The runtime and the test driver call this. */
  compile(applicationId: string): Plan {
    return compile(this.#graph, applicationId);
  }
}

function formatsOf<Key, Value>({ key, value }: Serdes<Key, Value>): Formats {
  return { key: erased(key, defaultKeySerde), value: erased(value, defaultValueSerde) };
}

function checkPolicy(policy: ErrorPolicy): ErrorPolicy {
  if (policy === 'stop' || policy === 'skip' || typeof policy?.deadLetterTopic === 'string') return policy;
  throw new TopologyError(`an error policy is "stop", "skip" or { deadLetterTopic }, but got ${JSON.stringify(policy)}`);
}
