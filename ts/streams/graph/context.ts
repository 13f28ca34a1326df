import type { ConsumerHeader } from '../../sdk/node/index.js';
import type { GlobalTableSpec, InputRecord, Store, StoreSpec, TaskHost } from '../contract.js';
import { RecordError } from '../errors.js';
import { copyOf, KeyCodec } from '../serde.js';
import type { ErrorPolicies, GlobalDefinition, StoreDefinition } from './definitions.js';
import { PendingOffsets } from './pending-offsets.js';
import { Timers } from './timers.js';

/** What all tasks of a compiled sub-topology share. */
export interface Compiled {
  readonly applicationId: string;
  readonly policies: ErrorPolicies;
  readonly stores: ReadonlyMap<StoreDefinition, StoreSpec>;
  readonly globals: ReadonlyMap<GlobalDefinition, GlobalTableSpec>;
  /** The watermarked topics that feed each operator with windows, by its name. */
  readonly clockTopics: ReadonlyMap<string, readonly string[]>;
}

/** The stream time of one operator, as far as watermarks hold it back. */
export interface HeldClock {
  setWatermark(topic: string, time: number): void;
  awaitedTime(topic: string): number;
}

export interface OpenStore {
  readonly store: Store;
  readonly keys: KeyCodec;
  /** Returns a deep copy of a value. */
  readonly copy: (value: unknown) => unknown;
}

/** The asynchronous calls of one operator. */
export interface AsyncCalls {
  readonly isFull: boolean;
  readonly isIdle: boolean;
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
  /** The highest timestamp that this task has processed since it was created, or -1. */
  streamTime = -1;
  readonly streamTimers = new Timers();
  readonly wallClockTimers = new Timers();
  readonly pending = new PendingOffsets();
  /** Operators are created downstream first and add themselves at the front, so these lists are in topological order. */
  readonly asyncCalls: AsyncCalls[] = [];
  readonly clocks: HeldClock[] = [];
  readonly beforeCommit: (() => void)[] = [];
  /** Set while the task drains. */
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

  /** The topics whose watermarks hold back an operator's stream time. */
  clockTopics(operator: string): readonly string[] {
    return this.host.setsWatermarks ? (this.#compiled.clockTopics.get(operator) as readonly string[]) : [];
  }

  open(definition: StoreDefinition): OpenStore {
    const known = this.#stores.get(definition);
    if (known !== undefined) return known;
    const spec = this.#compiled.stores.get(definition) as StoreSpec;
    const opened = {
      store: this.#guarded(this.host.store(spec)),
      keys: new KeyCodec(definition.key, spec.changelogTopic),
      copy: (value: unknown) => copyOf(value, definition.value, spec.changelogTopic),
    };
    this.#stores.set(definition, opened);
    return opened;
  }

  openGlobal(definition: GlobalDefinition): (key: unknown) => unknown {
    const spec = this.#compiled.globals.get(definition) as GlobalTableSpec;
    const store = this.host.globalStore(spec);
    const guarded = { get: (key: Uint8Array) => this.#vital(() => store.get(key)) };
    return (key) => spec.get(guarded, key);
  }

  emit(topic: string, key: Uint8Array | null, value: Uint8Array | null, timestamp: number, partition?: number): void {
    this.#vital(() => this.host.emit(topic, key, value, timestamp, this.headers, partition));
  }

  wake(): void {
    this.onWake?.();
    this.host.wake();
  }

  /** Applies the error policy. Returns if processing goes on. */
  fail(operator: string, cause: unknown, stage: RecordError['stage'] = 'process'): void {
    this.checkAlive();
    const error = new RecordError(stage, operator, this.host.partition, this.input, cause);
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

  /** Writes the input record unchanged, with the headers that Kafka Streams adds to dead letters (KIP-1034). */
  #writeDeadLetter(topic: string, { cause, operator, partition, message }: RecordError): void {
    const { input } = this;
    const exception = cause instanceof Error ? cause.name : typeof cause;
    const details = { exception, message, operator, topic: input?.topic, partition, offset: input?.offset };
    const added = Object.entries(details).flatMap(([name, value]) =>
      value === undefined ? [] : [{ name: `__streams.errors.${name}`, value: Buffer.from(String(value).slice(0, 4096)) }],
    );
    const timestamp = input === undefined || input.timestamp < 0 ? this.host.now() : input.timestamp;
    this.host.emit(topic, input?.key ?? null, input?.value ?? null, timestamp, [...(input?.headers ?? []), ...added]);
  }

  #guarded(store: Store): Store {
    return {
      get: (key) => this.#vital(() => store.get(key)),
      range: (from, to, limit) => this.#vital(() => store.range(from, to, limit)),
      put: (key, entry) => this.#vital(() => store.put(key, entry)),
      delete: (key) => this.#vital(() => store.delete(key)),
    };
  }

  /** Runs an action whose failure ends the task, whatever the policy. */
  #vital<T>(action: () => T): T {
    try {
      return action();
    } catch (error) {
      this.#fatal ??= { error };
      throw error;
    }
  }
}
