import { type ConsumerHeader, partitionForKey } from '@millrace/client';
import { bufferOf } from '@millrace/common/bytes';
import { appendTo } from '@millrace/common/collections';
import type {
  DropReason,
  InputRecord,
  Plan,
  Store,
  StoreKey,
  StoreQuery,
  StoreRow,
  StoreSpec,
  Task,
  TaskHost,
} from '../contract.js';
import type { Serdes, Topology } from '../dsl/topology.js';
import { checkQuery, mergeRows } from '../operators/queries.js';
import { defaultKeySerde, defaultValueSerde, erased, toBytes } from '../serde.js';
import { SortedMap } from '../sorted-map.js';

export interface TestDriverOptions {
  /** The partition count of every topic. More than one shows mistakes in partitioning. Default: 1. */
  readonly partitions?: number;
  /** The wall-clock time at the start. Default: 0. */
  readonly now?: number;
}

export interface TestInput<Key, Value> {
  /**
   * Processes a record and all that follows from it. Asynchronous calls, and records that must wait for one, are finished by
   * `commit`. The timestamp defaults to the wall clock.
   */
  send(key: Key | null, value: Value | null, options?: SendOptions): void;
}

export interface SendOptions {
  readonly timestamp?: number;
  readonly headers?: readonly ConsumerHeader[];
  readonly partition?: number;
}

export interface TestRecord<Key, Value> {
  readonly key: Key;
  readonly value: Value | null;
  readonly timestamp: number;
  readonly partition: number;
  readonly headers: readonly ConsumerHeader[];
}

export interface TestOutput<Key, Value> {
  /** Returns the records that were written since the last call. */
  read(): TestRecord<Key, Value>[];
  /** Returns the latest value of each key, without deleted keys. */
  latest(): Map<Key, Value>;
}

/** Runs a topology without a broker or a disk. Time moves only when the test says so. */
export class TestDriver {
  /** How many records were dropped for each reason. */
  readonly dropped: Record<DropReason, number> = { late: 0, null: 0, skipped: 0, 'dead-letter': 0 };
  readonly #plan: Plan;
  readonly #partitions: number;
  /** The contents of each store, by partition. */
  readonly #stores = new Map<StoreSpec, Store[]>();
  /** The contents of each global table, by topic. */
  readonly #globals = new Map<string, Map<StoreKey, Uint8Array>>();
  readonly #written = new Map<string, InputRecord[]>();
  readonly #nextOffsets = new Map<string, number>();
  /** Records that a task has yet to process. */
  readonly #queue: InputRecord[] = [];
  /** The tasks, by sub-topology and partition. */
  #tasks: Task[][];
  #now: number;

  constructor(topology: Topology, { partitions = 1, now = 0 }: TestDriverOptions = {}) {
    this.#plan = topology.compile('test');
    this.#partitions = partitions;
    this.#now = now;
    for (const spec of this.#plan.subtopologies.flatMap(({ stores }) => stores)) {
      this.#stores.set(
        spec,
        Array.from({ length: partitions }, () => memoryStore(spec)),
      );
    }
    for (const { topic } of this.#plan.globalTables) this.#globals.set(topic, new Map());
    this.#tasks = this.#createTasks();
    this.#run();
  }

  input<Key = string, Value = unknown>(topic: string, serdes: Serdes<Key, Value> = {}): TestInput<Key, Value> {
    if (this.#readerOf(topic) < 0 && !this.#globals.has(topic)) throw new Error(`the topology does not read topic "${topic}"`);
    return {
      send: (key, value, { timestamp = this.#now, headers = [], partition } = {}) => {
        const keyBytes = toBytes(erased(serdes.key, defaultKeySerde), key, topic);
        this.#append(
          topic,
          keyBytes,
          toBytes(erased(serdes.value, defaultValueSerde), value, topic),
          timestamp,
          headers,
          partition,
        );
        this.#run();
      },
    };
  }

  output<Key = string, Value = unknown>(topic: string, serdes: Serdes<Key, Value> = {}): TestOutput<Key, Value> {
    if (!this.#plan.subtopologies.some(({ sinks }) => sinks.some((sink) => sink.topic === topic)))
      throw new Error(`the topology does not write topic "${topic}"`);
    const decode = ({ key, value, timestamp, partition, headers }: InputRecord): TestRecord<Key, Value> => ({
      key: erased(serdes.key, defaultKeySerde).deserialize(key, topic) as Key,
      value: value === null ? null : (erased(serdes.value, defaultValueSerde).deserialize(value, topic) as Value),
      timestamp,
      partition,
      headers,
    });
    let readCount = 0;
    return {
      read: () => {
        const records = this.#written.get(topic)?.slice(readCount) ?? [];
        readCount += records.length;
        return records.map(decode);
      },
      latest: () => {
        const last = new Map(this.#written.get(topic)?.map((record) => [record.key && storeKeyOf(record.key), record]));
        return new Map(
          [...last.values()].map(decode).flatMap(({ key, value }) => (value === null ? [] : [[key, value] as const])),
        );
      },
    };
  }

  /** Queries all partitions of a store. */
  query<Key = string, Value = unknown>(name: string, query: StoreQuery = {}): StoreRow<Key, Value>[] {
    checkQuery(query);
    const queryable = [...this.#stores].filter(([spec]) => spec.queries !== undefined);
    const [spec, stores] = queryable.find(([each]) => each.name === name) ?? [];
    const queries = spec?.queries;
    if (queries === undefined || stores === undefined)
      throw new Error(`no store named "${name}" can be queried; choose from: ${queryable.map(([each]) => each.name).join(', ')}`);
    const parts = stores.map((store) => queries.run(store, query));
    return mergeRows(queries, parts, query.limit) as StoreRow<Key, Value>[];
  }

  /** Moves the wall clock forward and fires its timers. Stream time moves only with the timestamps of records. */
  advanceTime(milliseconds: number): void {
    this.#now += milliseconds;
    for (const task of this.#tasks.flat()) task.poll();
    this.#run();
  }

  /** Waits for all asynchronous calls and forwards all held updates, as a commit does. */
  async commit(): Promise<void> {
    for (let isBusy = true; isBusy;) {
      const hadCalls = this.#pendingTime < Infinity;
      for (const task of this.#tasks.flat()) await task.drain();
      isBusy = hadCalls || this.#queue.length > 0;
      this.#run();
    }
  }

  /** Commits and replaces every task, as a restart or a rebalance does. Only what the stores hold survives. */
  async restart(): Promise<void> {
    await this.commit();
    for (const task of this.#tasks.flat()) task.close();
    this.#tasks = this.#createTasks();
    this.#run();
  }

  get #pendingTime(): number {
    return Math.min(...this.#tasks.flat().map(({ pendingTime }) => pendingTime));
  }

  #createTasks(): Task[][] {
    return this.#plan.subtopologies.map((subtopology) =>
      Array.from({ length: this.#partitions }, (_, partition) => subtopology.createTask(this.#hostOf(partition))),
    );
  }

  #hostOf(partition: number): TaskHost {
    return {
      partition,
      store: (spec) => this.#stores.get(spec)?.[partition] as Store,
      globalStore: ({ topic }) => ({ get: (key) => this.#globals.get(topic)?.get(storeKeyOf(key)) }),
      emit: (topic, ...record) => {
        appendTo(this.#written, topic, this.#append(topic, ...record));
      },
      dropped: (reason) => void this.dropped[reason]++,
      now: () => this.#now,
      wake: () => undefined,
    };
  }

  #append(
    topic: string,
    key: Uint8Array | null,
    value: Uint8Array | null,
    timestamp: number,
    headers: readonly ConsumerHeader[],
    partition = key === null ? 0 : partitionForKey(key, this.#partitions),
  ): InputRecord {
    if (!(Number.isInteger(partition) && partition >= 0 && partition < this.#partitions))
      throw new Error(`partition ${partition} does not exist; the driver has ${this.#partitions}`);
    const offset = this.#nextOffsets.get(`${topic} ${partition}`) ?? 0;
    this.#nextOffsets.set(`${topic} ${partition}`, offset + 1);
    const record = { topic, partition, offset, timestamp, key, value, headers };
    if (this.#readerOf(topic) >= 0) this.#queue.push(record);
    if (key !== null && value !== null) this.#globals.get(topic)?.set(storeKeyOf(key), value);
    else if (key !== null) this.#globals.get(topic)?.delete(storeKeyOf(key));
    return record;
  }

  #readerOf(topic: string): number {
    return this.#plan.subtopologies.findIndex(({ sourceTopics }) => sourceTopics.includes(topic));
  }

  /**
   * Processes the queue, and then moves the watermarks: the times up to which windows after a repartition topic may close. The
   * queue keeps records in order through those topics, so a watermark is held back only by unfinished `mapAsync` calls, and by
   * records that wait in the queue for such a call.
   */
  #run(): void {
    this.#processQueue();
    for (const { id, sourceTopics } of this.#plan.subtopologies) {
      for (const { topic } of this.#plan.watermarkedTopics.filter((each) => sourceTopics.includes(each.topic))) {
        const time = this.#queue.length > 0 ? -1 : this.#pendingTime;
        for (const task of this.#tasks[id] ?? []) task.setWatermark(topic, time);
        this.#processQueue();
      }
    }
  }

  #processQueue(): void {
    for (let record = this.#queue[0]; record !== undefined; record = this.#queue[0]) {
      const task = this.#tasks[this.#readerOf(record.topic)]?.[record.partition] as Task;
      const decoded = task.decode(record);
      if (task.mustWait(decoded)) return;
      this.#queue.shift();
      task.process(decoded);
    }
  }
}

function storeKeyOf(bytes: Uint8Array): StoreKey {
  return bufferOf(bytes).toString('latin1');
}

/** Holds serialized entries, so that a value that does not survive its serde fails in a test and not after a restart. */
function memoryStore(spec: StoreSpec): Store {
  const entries = new SortedMap<Uint8Array>();
  return {
    get: (key) => {
      const bytes = entries.get(key);
      return bytes && spec.decode(bytes);
    },
    range: (from, to, limit) => entries.range(from, to, limit).map(([key, bytes]) => [key, spec.decode(bytes)]),
    put: (key, entry) => entries.set(key, spec.encode(entry)),
    delete: (key) => entries.delete(key),
  };
}
