import type { ConsumerHeader } from '@millrace/client';
import { timestampProblem } from '@millrace/protocol/produce-rules';
import type { GlobalTableSpec, InputRecord, Store, StoreEntry, StoreKey, StoreSpec, TaskHost, TopicLimits } from '../contract.js';
import { ProcessingError } from '../errors.js';
import { copyOf, KeyCodec, sizeBound } from '../serde.js';
import { type ErrorPolicies, entryHeaderSize, type GlobalDefinition, type StoreDefinition } from './definitions.js';
import { type OutputRecord, payloadSize, payloadSizeMax, recordProblem, sizeProblem, unwritable } from './limits.js';

// `TaskContext`, through which the operators of one task reach everything outside themselves: stores, output topics, timers and
// the record in progress. `GraphTask` (task.ts) creates one for each task, and the host behind it is the runtime or the test
// driver.
//
// It also separates two kinds of failure. One that a record causes, such as an exception in user code or a result that is too
// large, goes to the topology's error policy, which stops, skips the record or writes it to a dead-letter topic. A failure of the
// host or of a store always ends the task.
//
// A watermark is a time up to which windows may close, because an upstream step that reorders records has caught up with it.

const headerOf = (name: string, value: unknown) => ({
  name: `__streams.errors.${name}`,
  value: Buffer.from(String(value).slice(0, 4096)),
});

/**
 * Returns the input record with the headers that Kafka Streams adds to dead letters (KIP-1034). If the topic would reject that,
 * the value is left out, and then the key and the original headers too. The header `omitted` says so. The caller must still check
 * the result, because the topic may reject even the smallest form.
 */
function deadLetterOf(
  input: InputRecord | undefined,
  { cause, message, operator, topic, partition, offset }: ProcessingError,
  limits: TopicLimits | undefined,
  now: number,
): OutputRecord {
  const exception = cause instanceof Error ? cause.name : typeof cause;
  const details = Object.entries({ exception, message, operator, topic, partition, offset });
  const added = details.flatMap(([name, value]) => (value === undefined ? [] : [headerOf(name, value)]));
  const { key = null, value = null, timestamp = -1, headers = [] } = input ?? {};
  const substituteKey = limits?.needsKeys ? Buffer.from(`${topic ?? operator}-${partition}-${offset ?? now}`) : null;
  const whole: OutputRecord = {
    key: key ?? substituteKey,
    value,
    timestamp: timestamp >= 0 && timestampProblem(timestamp, limits, now) === undefined ? timestamp : now,
    headers: [...headers, ...added],
  };
  const withoutValue = { ...whole, value: null, headers: [...whole.headers, headerOf('omitted', 'value')] };
  const smallest = { ...withoutValue, key: substituteKey, headers: [...added, headerOf('omitted', 'key,value,headers')] };
  return [whole, withoutValue].find((record) => recordProblem(record, limits, now) === undefined) ?? smallest;
}

interface Timer {
  due: number;
  readonly intervalMs: number;
  readonly callback: (time: number) => void;
}

/** Periodic timers on one clock. A timer that missed several periods fires once. */
class Timers {
  readonly #timers = new Set<Timer>();

  /** Returns a function that cancels the timer. */
  add(due: number, intervalMs: number, callback: (time: number) => void): () => void {
    const timer = { due, intervalMs, callback };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  fire(time: number): void {
    if (this.#timers.size === 0) return;
    // The loop runs over a copy, so that a timer added by a callback waits for the next call.
    for (const timer of [...this.#timers]) {
      if (timer.due > time || !this.#timers.has(timer)) continue;
      timer.due += (Math.floor((time - timer.due) / timer.intervalMs) + 1) * timer.intervalMs;
      timer.callback(time);
    }
  }
}

/** Counts the unfinished asynchronous calls of each input record. */
class PendingOffsets {
  /** Counts by topic and offset. Offsets are added in order and a Map keeps insertion order, so the first key is the lowest. */
  readonly #counts = new Map<string, Map<number, number>>();

  retain({ topic, offset }: InputRecord): void {
    const counts = this.#counts.get(topic) ?? new Map<number, number>();
    this.#counts.set(topic, counts.set(offset, (counts.get(offset) ?? 0) + 1));
  }

  release({ topic, offset }: InputRecord): void {
    const counts = this.#counts.get(topic);
    const count = counts?.get(offset) ?? 0;
    if (count > 1) counts?.set(offset, count - 1);
    else counts?.delete(offset);
  }

  lowest(topic: string): number | undefined {
    return this.#counts.get(topic)?.keys().next().value;
  }
}

/** What all tasks of a compiled sub-topology share. */
export interface Compiled {
  readonly applicationId: string;
  readonly policies: ErrorPolicies;
  readonly stores: ReadonlyMap<StoreDefinition, StoreSpec>;
  readonly globals: ReadonlyMap<GlobalDefinition, GlobalTableSpec>;
  /** The upstream of each operator, by operator name. */
  readonly upstreams: ReadonlyMap<string, Upstream>;
  /** For each `mapAsync` operator, the source topics whose records must not overtake its calls. */
  readonly waitingTopics: ReadonlyMap<string, readonly string[]>;
}

/** The repartition topics and `mapAsync` operators that feed an operator. Each can reorder records, so each has a watermark. */
export interface Upstream {
  readonly repartitionTopics: readonly string[];
  /** The names of `mapAsync` operators. The watermark of one is its `pendingTime`. */
  readonly asyncOperators: readonly string[];
}

/** The stream time of a windowed operator that must wait for watermarks. `WindowClock` implements it. */
export interface HeldClock {
  /** Sets the watermark of `source`, which names a repartition topic or a `mapAsync` operator. */
  setWatermark(source: string, time: number): void;
  awaitedTime(topic: string): number;
}

export interface OpenStore {
  readonly store: Store;
  readonly keys: KeyCodec;
  /** Returns a deep copy of a value. */
  readonly copy: (value: unknown) => unknown;
  /**
   * Throws if the entry cannot be serialized or is too large for the changelog. `put` makes this check before it stores
   * anything.
   */
  readonly check: (key: StoreKey, entry: StoreEntry) => void;
}

/** The asynchronous calls of one operator. */
export interface AsyncCalls {
  readonly name: string;
  /** The lowest timestamp among the calls whose results have not been forwarded, or Infinity. */
  readonly pendingTime: number;
  readonly isFull: boolean;
  readonly isIdle: boolean;
  /** Whether a call with this key is waiting or running, or has a result that has not been forwarded. */
  hasCall(key: unknown): boolean;
  forwardFinished(): void;
  close(): void;
}

const noHeaders: readonly ConsumerHeader[] = [];

/** What the operators of one task share: the current record, the stores, and the error policy. */
export class TaskContext {
  readonly host: TaskHost;
  readonly applicationId: string;
  /** The input record that caused the current work, if any. */
  input: InputRecord | undefined;
  headers = noHeaders;
  /** The stream time that processors see, or -1. */
  streamTime = -1;
  readonly streamTimers = new Timers();
  readonly wallClockTimers = new Timers();
  readonly pending = new PendingOffsets();
  /** Operators are created downstream first and add themselves at the front, so these lists are in topological order. */
  readonly asyncCalls: AsyncCalls[] = [];
  readonly clocks: HeldClock[] = [];
  readonly beforeCommit: (() => void)[] = [];
  /** Resumes `drain`, which waits for the next asynchronous call to finish. */
  onWake: (() => void) | undefined;
  readonly #compiled: Compiled;
  readonly #stores = new Map<StoreDefinition, OpenStore>();
  /** The error that ends the task. It is remembered, so that neither the policy nor user code can swallow it. */
  #fatal: { readonly error: unknown } | undefined;

  constructor(compiled: Compiled, host: TaskHost) {
    this.host = host;
    this.applicationId = compiled.applicationId;
    this.#compiled = compiled;
  }

  setRecord(input: InputRecord | undefined, headers = input?.headers ?? noHeaders): void {
    this.input = input;
    this.headers = headers;
  }

  upstreamOf(operator: string): Upstream {
    return this.#compiled.upstreams.get(operator) as Upstream;
  }

  setWatermark(source: string, time: number): void {
    for (const clock of this.clocks) clock.setWatermark(source, time);
  }

  open(definition: StoreDefinition): OpenStore {
    return this.#stores.getOrInsertComputed(definition, () => this.#openStore(definition));
  }

  openGlobal(definition: GlobalDefinition): (key: unknown) => unknown {
    const spec = this.#compiled.globals.get(definition) as GlobalTableSpec;
    const store = this.host.globalStore(spec);
    const guarded = { get: (key: Uint8Array) => this.#vital(() => store.get(key)) };
    return (key) => spec.get(guarded, key);
  }

  /** Whether a record with the current headers is small enough for the topic. */
  fits(topic: string, key: Uint8Array | null, value: Uint8Array | null): boolean {
    return payloadSize({ key, value, headers: this.headers }) <= payloadSizeMax(this.host.limits?.(topic));
  }

  /** Writes a record. If the broker would reject it, this throws instead, and the error policy handles that error. */
  emit(topic: string, key: Uint8Array | null, value: Uint8Array | null, timestamp: number, partition?: number): void {
    const { host, headers } = this;
    const problem = recordProblem({ key, value, timestamp, headers }, host.limits?.(topic), host.now());
    if (problem !== undefined) throw unwritable(topic, key, problem);
    this.#vital(() => host.emit(topic, key, value, timestamp, headers, partition));
  }

  wake(): void {
    this.onWake?.();
    this.host.wake();
  }

  /** Applies the error policy to the current record. Throws if the task must stop. */
  fail(operator: string, cause: unknown, stage: ProcessingError['stage'] = 'process'): void {
    this.checkAlive();
    const error = new ProcessingError(stage, operator, this.host.partition, this.input, cause);
    const policy = this.#compiled.policies[stage];
    this.#vital(() => {
      if (policy === 'stop') throw error;
      if (policy !== 'skip') this.#writeDeadLetter(policy.deadLetterTopic, error);
      this.host.dropped(policy === 'skip' ? 'skipped' : 'dead-letter', operator, error);
    });
  }

  checkAlive(): void {
    if (this.#fatal !== undefined) throw this.#fatal.error;
  }

  #writeDeadLetter(topic: string, error: ProcessingError): void {
    const { host } = this;
    const limits = host.limits?.(topic);
    const now = host.now();
    const record = deadLetterOf(this.input, error, limits, now);
    const problem = recordProblem(record, limits, now);
    if (problem !== undefined) {
      error.message += `; its dead letter cannot be written to ${topic} either, because ${problem}`;
      throw error;
    }
    host.emit(topic, record.key, record.value, record.timestamp, record.headers);
  }

  #openStore(definition: StoreDefinition): OpenStore {
    const spec = this.#compiled.stores.get(definition) as StoreSpec;
    const topic = spec.changelogTopic;
    const store = this.host.store(spec);
    const limits = this.host.limits?.(topic);
    const sizeMax = payloadSizeMax(limits);
    // The cache serializes entries at the next commit, when a failure could not be traced to its input record. So check them now.
    const check = (key: StoreKey, entry: StoreEntry) => {
      if (key.length + entryHeaderSize + sizeBound(definition.value, entry.value) < sizeMax) return;
      const problem = sizeProblem(key.length + spec.encode(entry).length, limits);
      if (problem !== undefined) throw unwritable(topic, null, problem);
    };
    return {
      store: {
        get: (key) => this.#vital(() => store.get(key)),
        range: (from, to, limit) => this.#vital(() => store.range(from, to, limit)),
        put: (key, entry) => {
          check(key, entry);
          this.#vital(() => store.put(key, entry));
        },
        // A key above the size limit was never stored, and the changelog would reject its tombstone.
        delete: (key) => key.length <= sizeMax && this.#vital(() => store.delete(key)),
      },
      keys: new KeyCodec(definition.key, topic),
      copy: (value) => copyOf(value, definition.value, topic),
      check,
    };
  }

  /** Runs an action whose failure must end the task, whatever the error policy is. */
  #vital<T>(action: () => T): T {
    try {
      return action();
    } catch (error) {
      this.#fatal ??= { error };
      throw error;
    }
  }
}
