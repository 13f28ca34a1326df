import type { ConsumerHeader } from '@millrace/client';
import { checkInteger, checkTimestamp, TopologyError } from '../errors.js';
import type { OpenStore, TaskContext } from '../graph/context.js';
import type { StoreDefinition } from '../graph/definitions.js';
import type { Handler, Operator } from '../graph/node.js';
import { putOrDelete } from './aggregate.js';
import { scan } from './store-layout.js';

// The processor API behind `Stream.process`: user code that keeps its own state, sets timers and forwards any number of records.
// The first half has the public types. `runProcessor` adapts a processor to an operator of the topology's graph.

/** Identifies a store that `Topology.store` declared. */
export class StateStore<Key, Value> {
  /** Carries the types. It has no value at run time. */
  declare readonly types?: (key: Key, value: Value) => [Key, Value];
  /** @internal */
  readonly definition: StoreDefinition;

  /** @internal */
  constructor(definition: StoreDefinition) {
    this.definition = definition;
  }
}

/** One partition of a store. Values are copied when read, so a change takes effect only through `put`. */
export interface KeyValueStore<Key, Value> {
  get(key: Key): Value | undefined;
  /** The store keeps the object, so do not modify it afterwards. */
  put(key: Key, value: Value): void;
  delete(key: Key): void;
  /** Iterates in the order of the serialized keys. Both bounds are inclusive. The store may be changed meanwhile. */
  entries(range?: { readonly from?: Key; readonly to?: Key }): Iterable<[Key, Value]>;
}

export interface ProcessorRecord<Key, Value> {
  readonly key: Key;
  readonly value: Value;
  readonly timestamp: number;
  readonly headers: readonly ConsumerHeader[];
  /** The input record that led to this one. Undefined if a timer or a commit caused it. */
  readonly topic: string | undefined;
  readonly offset: number | undefined;
}

export interface ProcessorContext<Key, Value> {
  readonly partition: number;
  /** The highest timestamp that the task has processed since it started on this instance, or -1. */
  readonly streamTime: number;
  store<StoreKey, StoreValue>(store: StateStore<StoreKey, StoreValue>): KeyValueStore<StoreKey, StoreValue>;
  /** The timestamp and headers default to those of the current record, or to the timer's time and none. */
  forward(key: Key, value: Value, options?: { readonly timestamp?: number; readonly headers?: readonly ConsumerHeader[] }): void;
  /**
   * Starts a periodic timer and returns a function that cancels it. A stream-time timer fires after the first record, and then
   * whenever stream time reaches the next multiple of the interval.
   */
  schedule(
    options: { readonly everyMs: number; readonly clock: 'stream' | 'wall' },
    callback: (time: number) => void,
  ): () => void;
}

/** Called once for each task. Returns the function that handles the task's records. Neither may be asynchronous. */
export type Processor<Key, Value, OutKey, OutValue> = (
  context: ProcessorContext<OutKey, OutValue>,
) => (record: ProcessorRecord<Key, Value>) => void;

type AnyProcessor = Processor<unknown, unknown, unknown, unknown>;

export function runProcessor(name: string, processor: AnyProcessor, stores: readonly StoreDefinition[]): Operator {
  return (context, forward) => {
    const scope = new ProcessorScope(name, stores, context, forward);
    const handle = processor(scope);
    return (key, value, timestamp) => {
      const { headers, input } = context;
      scope.run(timestamp, () => handle({ key, value, timestamp, headers, topic: input?.topic, offset: input?.offset }));
    };
  };
}

class ProcessorScope implements ProcessorContext<unknown, unknown> {
  readonly #name: string;
  readonly #stores: readonly StoreDefinition[];
  readonly #context: TaskContext;
  readonly #forward: Handler;
  /** The time of the record or timer that is being handled. */
  #time: number | undefined;

  constructor(name: string, stores: readonly StoreDefinition[], context: TaskContext, forward: Handler) {
    this.#name = name;
    this.#stores = stores;
    this.#context = context;
    this.#forward = forward;
  }

  get partition(): number {
    return this.#context.host.partition;
  }

  get streamTime(): number {
    return this.#context.streamTime;
  }

  run(time: number, action: () => void): void {
    this.#time = time;
    try {
      action();
    } catch (error) {
      this.#context.fail(this.#name, error);
    } finally {
      this.#time = undefined;
    }
  }

  store<Key, Value>({ definition }: StateStore<Key, Value>): KeyValueStore<Key, Value> {
    if (!this.#stores.includes(definition))
      throw new TopologyError(`${this.#name} uses the store "${definition.name}"; add it to the processor's option "stores"`);
    return keyValueStore(this.#context.open(definition), () => this.#now()) as KeyValueStore<Key, Value>;
  }

  forward(key: unknown, value: unknown, options?: { timestamp?: number; headers?: readonly ConsumerHeader[] }): void {
    const context = this.#context;
    const now = this.#now();
    const timestamp = checkTimestamp(options?.timestamp ?? now);
    const { headers } = context;
    context.headers = options?.headers ?? headers;
    this.#forward(key, value, timestamp);
    context.headers = headers;
  }

  schedule({ everyMs, clock }: { everyMs: number; clock: 'stream' | 'wall' }, callback: (time: number) => void): () => void {
    const { streamTimers, wallClockTimers, host } = this.#context;
    checkInteger('everyMs', everyMs, 1);
    const fire = (time: number) => this.run(time, () => callback(time));
    return clock === 'stream' ? streamTimers.add(0, everyMs, fire) : wallClockTimers.add(host.now() + everyMs, everyMs, fire);
  }

  /** Returns the time of the current record or timer. Throws if there is none, because such work would be part of no commit. */
  #now(): number {
    if (this.#time !== undefined) return this.#time;
    throw new Error(
      `${this.#name} may forward and write only while it handles a record or a timer; use mapAsync for asynchronous work`,
    );
  }
}

function keyValueStore({ store, keys, copy }: OpenStore, now: () => number): KeyValueStore<unknown, unknown> {
  return {
    get: (key) => copy(store.get(keys.encode(key))?.value),
    put: (key, value) => putOrDelete(store, keys.encode(key), value, now()),
    delete: (key) => putOrDelete(store, keys.encode(key), null, now()),
    *entries({ from, to } = {}) {
      const end = to === undefined ? undefined : `${keys.encode(to)}\0`;
      for (const [key, { value }] of scan(store, from === undefined ? '' : keys.encode(from), end))
        yield [keys.decode(key), copy(value)];
    },
  };
}
