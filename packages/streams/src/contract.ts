import type { ConsumerHeader, Prepare, RecordPart } from '@millrace/client';

// The boundary between a topology and whatever runs it: the runtime on a cluster, or the test driver.
//
// A topology compiles to a Plan. The runner creates one Task for each partition of each sub-topology. A task does no I/O, and
// calls its host only from inside `process`, `poll`, `setWatermark`, `drain` and `flush`. It keeps its durable state in
// stores, so a runner undoes uncommitted work by closing the task, rolling the stores back and creating a new task.

/** A compiled topology. All topic names are complete: those of internal topics start with the application id. */
export interface Plan {
  /** The sub-topologies. Each comes after those that write its repartition topics, except in the cycle of a foreign-key join. */
  readonly subtopologies: readonly Subtopology[];
  readonly repartitionTopics: readonly RepartitionTopic[];
  /** Each group lists source topics, external or internal, that must have the same number of partitions. */
  readonly copartitionGroups: readonly (readonly string[])[];
  readonly globalTables: readonly GlobalTableSpec[];
  readonly watermarkedTopics: readonly WatermarkedTopic[];
  /** The compacted topic in which tasks report their progress. Used only if there are watermarked topics. */
  readonly progressTopic: string;
  /** Loads what the serdes need, such as schemas, before a task decodes a batch of input. Undefined if they need nothing. */
  readonly prepare?: Prepare | undefined;
}

/**
 * A repartition topic whose records can reach a window or a stream-stream join, directly or through further such topics. Those
 * windows close only up to its watermark, a time that every task writing the topic has reached.
 */
export interface WatermarkedTopic {
  readonly topic: string;
  /** The id of the sub-topology that writes it. */
  readonly writer: number;
  /** The writer's source topics whose records can reach this topic. These links form no cycle, even where sub-topologies do. */
  readonly sources: readonly string[];
}

export interface Subtopology {
  readonly id: number;
  /** The input topics. Task N reads partition N of each. No topic is read by two sub-topologies. */
  readonly sourceTopics: readonly string[];
  /** Every topic that the tasks may write, including repartition and dead-letter topics, but not changelogs. */
  readonly sinks: readonly SinkSpec[];
  readonly stores: readonly StoreSpec[];
  createTask(host: TaskHost): Task;
}

export interface SinkSpec {
  readonly topic: string;
  /** A `table` topic holds the latest value of each key, so it should be compacted. */
  readonly kind: 'stream' | 'table' | 'repartition' | 'dead-letter';
}

/**
 * An internal topic that moves records to the task of their key. Its partition count is that of its co-partition group, or else
 * `partitions`, or else the largest task count among the sub-topologies that write it.
 */
export interface RepartitionTopic {
  readonly topic: string;
  readonly partitions: number | undefined;
  /** Ids of the sub-topologies that write it. */
  readonly writers: readonly number[];
}

/** A global table. Every instance reads all partitions of its topic, and keeps the latest value of each key as bytes. */
export interface GlobalTableSpec {
  readonly name: string;
  readonly topic: string;
  /** Loads what the value serde needs, such as schemas. The runner awaits it before it stores the topic's values. */
  readonly prepare?: Prepare | undefined;
  /** Answers a query by key. */
  get(table: GlobalStore, key: unknown): unknown;
}

export interface GlobalStore {
  get(key: Uint8Array): Uint8Array | undefined;
}

/** A byte string: each character code is one byte (Buffer's `latin1`), so `<` compares keys in byte order. May be empty. */
export type StoreKey = string;

/**
 * The value and timestamp under a key. An entry must not be modified after `put`, unless it is put again before the next
 * commit.
 */
export interface StoreEntry<Value = unknown> {
  readonly value: Value;
  readonly timestamp: number;
}

export interface ReadonlyStore<Value = unknown> {
  get(key: StoreKey): StoreEntry<Value> | undefined;
  /**
   * Returns the first `limit` entries with `from <= key < to` in key order, including uncommitted writes. Without `to` there
   * is no upper bound. Sliding windows, sessions and stream-stream joins call this for every record, on short ranges.
   */
  range(from: StoreKey, to: StoreKey | undefined, limit: number): [StoreKey, StoreEntry<Value>][];
}

/** An ordered map of objects. The runner owns the write-back cache and the changelog. */
export interface Store<Value = unknown> extends ReadonlyStore<Value> {
  put(key: StoreKey, entry: StoreEntry<Value>): void;
  delete(key: StoreKey): void;
}

export interface StoreSpec {
  readonly name: string;
  /** A compacted topic. Operators delete expired entries themselves, so it needs no retention time. */
  readonly changelogTopic: string;
  encode(entry: StoreEntry): Uint8Array;
  decode(bytes: Uint8Array): StoreEntry;
  /** Loads what the value serde needs, such as schemas. The runner awaits it before it restores the changelog's values. */
  readonly prepare?: Prepare | undefined;
  /** How the store answers interactive queries. Undefined for the internal stores of joins, which cannot be queried. */
  readonly queries: StoreQueries | undefined;
}

export interface StoreQueries {
  /** The bytes from which `partitionForKey` finds the task that owns a key. */
  keyBytes(key: unknown): Uint8Array;
  /** Returns one partition's matching rows. Those of a store without windows are ordered by serialized key. */
  run(store: ReadonlyStore, query: StoreQuery): StoreRow[];
}

export interface StoreQuery {
  /** Selects one key. */
  readonly key?: unknown;
  /** Inclusive bounds, compared as serialized keys. */
  readonly from?: unknown;
  readonly to?: unknown;
  /** Selects the windows with `end >= fromTime` and `start <= toTime`. */
  readonly fromTime?: number | undefined;
  readonly toTime?: number | undefined;
  readonly limit?: number | undefined;
}

export interface StoreRow<Key = unknown, Value = unknown> {
  readonly key: Key;
  readonly value: Value;
  readonly timestamp: number;
  readonly window?: { readonly start: number; readonly end: number };
}

/** A record as the consumer returns it without deserializers. */
export interface InputRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly ConsumerHeader[];
}

/** A deserialized input record, or the reason that it could not be deserialized. */
export interface DecodedRecord {
  readonly input: InputRecord;
  /** Event time. Among a task's partitions, the runner processes the record with the lowest timestamp first. */
  readonly timestamp: number;
  readonly key: unknown;
  readonly value: unknown;
  readonly failure: { readonly cause: unknown } | undefined;
}

/** Why a record produced no result: its window had closed, it had no key or value, or the error policy handled it. */
export type DropReason = 'late' | 'null' | 'skipped' | 'dead-letter';

/** The records that the broker accepts in a topic. Infinity means no limit. */
export interface TopicLimits {
  readonly batchSizeMax: number;
  /** True for a compacted topic. */
  readonly needsKeys: boolean;
  readonly isStateTopic: boolean;
  /** How far a timestamp may be before and after the current time. */
  readonly timestampBeforeMaxMs: number;
  readonly timestampAfterMaxMs: number;
  /** The parts of a record that must carry a registered schema ID. */
  readonly validatedParts: readonly RecordPart[];
  /** The schema IDs that the broker has recently rejected, as `schemaIdsOf` returns them, each with the broker's message. */
  readonly invalidSchemaIds?: ReadonlyMap<string, string>;
}

/** An asynchronous call of user code. */
export interface WatchedCall {
  /** Returns the error that stops the instance if the call takes too long. */
  errorOf(problem: string): Error;
}

/** What a runner provides to a task. An error thrown by the host or by a store bypasses the error policy and ends the task. */
export interface TaskHost {
  readonly partition: number;
  /** Whether `now` and the timestamps of input records are real times, against which event times can be checked. */
  readonly hasRealClock?: boolean;
  /** The limits of a topic that the task writes, including a changelog. Absent if there is no broker. */
  limits?(topic: string): TopicLimits | undefined;
  store(spec: StoreSpec): Store;
  globalStore(spec: GlobalTableSpec): GlobalStore;
  /** Writes a record. Without `partition`, it goes where `partitionForKey` says, or anywhere if the key is null. */
  emit(
    topic: string,
    key: Uint8Array | null,
    value: Uint8Array | null,
    timestamp: number,
    headers: readonly ConsumerHeader[],
    partition?: number,
  ): void;
  /** Reports a record that produced no result. `error` is set for the reasons `skipped` and `dead-letter`. */
  dropped(reason: DropReason, operator: string, error?: Error): void;
  /** Runs work in the trace that a record's headers name. Present if the application uses OpenTelemetry. */
  readonly tracing?: { resume<T>(record: Pick<InputRecord, 'headers'>, work: () => T): T } | undefined;
  /** Applies `maxPollIntervalMs` to the time between `start` and `end`. Absent if there is no broker. */
  readonly stuckCalls?: { start(call: WatchedCall): void; end(call: WatchedCall): void };
  /** Wall-clock time in milliseconds since the Unix epoch. */
  now(): number;
  /** Asks for a call to `poll`, because an asynchronous call has finished. May be called at any time before `close`. */
  wake(): void;
}

/**
 * The operators of one sub-topology for one partition. The runner commits a task in these steps:
 *
 * 1. `await drain()`, if the guarantee is exactly-once or `mustDrain` is set. No record may be processed meanwhile.
 * 2. `flush()`.
 * 3. Commit the stores, the output and, for each topic, `lowestPendingOffset(topic)` or else the next offset to process.
 *
 * After `process`, `poll`, `setWatermark`, `drain` or `flush` has thrown, the task must be closed without a commit.
 */
export interface Task {
  /** Deserializes a record. It has no side effects and never throws, so the runner may decode records ahead of their turn. */
  decode(input: InputRecord): DecodedRecord;
  /**
   * Whether the record would overtake an unfinished asynchronous call for its key on the way to a store, such as the table of a
   * join. The runner then processes no record until a `poll` has cleared this.
   */
  mustWait(record: DecodedRecord): boolean;
  process(record: DecodedRecord): void;
  /** Forwards the results of finished asynchronous calls and fires due wall-clock timers. Call it at least every 100 ms. */
  poll(): void;
  /** Lets the windows that a watermarked topic feeds close as far as stream time `time`, and forwards their results. */
  setWatermark(topic: string, time: number): void;
  /**
   * The highest timestamp seen by this task's windows after `topic`, or -1. A watermark beyond it would close no more
   * windows.
   */
  awaitedTime(topic: string): number;
  /** The lowest timestamp among the asynchronous calls whose results have not been forwarded, or Infinity. */
  readonly pendingTime: number;
  /** Whether `mapAsync` holds as many records as it may. The runner then processes none until a `poll` clears this. */
  readonly isFull: boolean;
  /**
   * Whether every commit must wait for the asynchronous calls. True if stores or timers can cause calls. After a crash, reading
   * the input again might not repeat such a call, so its result would be lost.
   */
  readonly mustDrain: boolean;
  /** Resolves when no asynchronous call is left and all results have been forwarded. */
  drain(): Promise<void>;
  /** Forwards the updates that operators hold back until a commit. */
  flush(): void;
  /** The lowest offset of a record whose asynchronous calls have not all been forwarded. */
  lowestPendingOffset(topic: string): number | undefined;
  /** Aborts asynchronous calls and discards their results. */
  close(): void;
}
