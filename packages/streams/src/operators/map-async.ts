import { setMaxListeners } from 'node:events';
import type { ConsumerHeader } from '@millrace/client';
import type { InputRecord, WatchedCall } from '../contract.js';
import { ProcessingError } from '../errors.js';
import type { AsyncCalls, TaskContext } from '../graph/context.js';
import type { Handler, Operator } from '../graph/node.js';
import { type AnySerde, KeyCodec } from '../serde.js';

// The operator behind `Stream.mapAsync`, which lets user code wait, for example for an HTTP request, without blocking its task.
//
// Each record becomes a call. A call waits for the previous call with the same key, and then for one of `concurrency` slots. Its
// result is kept until the task next polls, because a task may write output only when its runner calls it. Until the result has
// been forwarded, the call keeps its input offset from being committed, and keeps windows downstream from closing past its
// timestamp.

export interface AsyncMap {
  readonly name: string;
  readonly mapper: (value: unknown, key: unknown, signal: AbortSignal) => unknown;
  readonly keySerde: AnySerde;
  readonly concurrency: number;
  readonly maxBuffered: number;
}

interface Call extends WatchedCall {
  readonly key: unknown;
  readonly value: unknown;
  readonly timestamp: number;
  readonly input: InputRecord | undefined;
  readonly headers: readonly ConsumerHeader[];
  /** The serialized key. Undefined for a null key, whose calls need no order. */
  readonly id: string | undefined;
  /** The next call with the same key. It becomes ready when this one's result has been forwarded. */
  next: Call | undefined;
}

type Outcome = { readonly call: Call; readonly result: unknown } | { readonly call: Call; readonly error: unknown };

export function mapAsync(settings: AsyncMap): Operator {
  return (context, forward) => {
    const calls = new OrderedCalls(settings, context, forward);
    context.asyncCalls.unshift(calls);
    return (key, value, timestamp) => calls.add(key, value, timestamp);
  };
}

/** Runs calls concurrently, but one at a time for each key. Results wait for the task's next poll. */
class OrderedCalls implements AsyncCalls {
  readonly name: string;
  pendingTime = Infinity;
  readonly #settings: AsyncMap;
  readonly #context: TaskContext;
  readonly #forward: Handler;
  readonly #keys: KeyCodec;
  readonly #abort = new AbortController();
  /** The newest unfinished call of each key. */
  readonly #tails = new Map<string, Call>();
  /** Calls that wait only for a free slot, oldest first. */
  readonly #ready = new Set<Call>();
  #finished: Outcome[] = [];
  #runningCount = 0;
  /** Calls that were added and whose results have not been forwarded. */
  readonly #held = new Set<Call>();

  constructor(settings: AsyncMap, context: TaskContext, forward: Handler) {
    this.name = settings.name;
    this.#settings = settings;
    this.#context = context;
    this.#forward = forward;
    this.#keys = new KeyCodec(settings.keySerde, settings.name);
    setMaxListeners(0, this.#abort.signal);
  }

  get isFull(): boolean {
    return this.#held.size >= this.#settings.maxBuffered;
  }

  get isIdle(): boolean {
    return this.#held.size === 0 || this.#abort.signal.aborted;
  }

  hasCall(key: unknown): boolean {
    if (key == null || this.#tails.size === 0) return false;
    try {
      return this.#tails.has(this.#keys.encode(key));
    } catch {
      // No call can have a key that this operator's serde rejects.
      return false;
    }
  }

  add(key: unknown, value: unknown, timestamp: number): void {
    const { input, headers, pending, host } = this.#context;
    const id = key == null ? undefined : this.#keys.encode(key);
    const errorOf = (problem: string) => new ProcessingError('process', this.name, host.partition, input, new Error(problem));
    const call: Call = { key, value, timestamp, input, headers, id, next: undefined, errorOf };
    this.#held.add(call);
    if (timestamp < this.pendingTime) this.#setPendingTime(timestamp);
    if (input !== undefined) pending.retain(input);
    const tail = id === undefined ? undefined : this.#tails.get(id);
    if (id !== undefined) this.#tails.set(id, call);
    if (tail === undefined) this.#ready.add(call);
    else tail.next = call;
    this.#startReady();
  }

  forwardFinished(): void {
    const context = this.#context;
    const finished = this.#finished;
    if (finished.length === 0) return;
    this.#finished = [];
    for (const outcome of finished) {
      const { key, timestamp, input, headers, id, next } = outcome.call;
      context.setRecord(input, headers);
      if ('error' in outcome) context.fail(this.name, outcome.error);
      else this.#forward(key, outcome.result, timestamp);
      // The offset is released after forwarding, so that it stays pending if a later `mapAsync` has started a call of its own.
      if (input !== undefined) context.pending.release(input);
      this.#held.delete(outcome.call);
      if (next !== undefined) this.#ready.add(next);
      else if (id !== undefined) this.#tails.delete(id);
    }
    let lowest = Infinity;
    for (const { timestamp } of this.#held) lowest = Math.min(lowest, timestamp);
    context.setRecord(undefined);
    this.#setPendingTime(lowest);
    this.#startReady();
  }

  close(): void {
    this.#abort.abort();
    for (const call of this.#held) this.#context.host.stuckCalls?.end(call);
    this.#ready.clear();
    this.#finished = [];
  }

  /**
   * Sets the lowest timestamp of the calls whose results have not been forwarded. Windows downstream close only up to it, so a
   * slow call's result is not dropped as late.
   */
  #setPendingTime(time: number): void {
    this.pendingTime = time;
    this.#context.setWatermark(this.name, time);
  }

  #startReady(): void {
    for (const call of this.#ready) {
      if (this.#runningCount >= this.#settings.concurrency || this.#abort.signal.aborted) return;
      this.#ready.delete(call);
      this.#runningCount++;
      this.#context.host.stuckCalls?.start(call);
      const map = () => this.#settings.mapper(call.value, call.key, this.#abort.signal);
      // A call that has waited is started from another record's work, so switch to the trace of its own record.
      const { tracing } = this.#context.host;
      new Promise((resolve) => resolve(tracing === undefined ? map() : tracing.resume(call, map))).then(
        (result) => this.#finish({ call, result }),
        (error: unknown) => this.#finish({ call, error }),
      );
    }
  }

  #finish(outcome: Outcome): void {
    if (this.#abort.signal.aborted) return;
    this.#runningCount--;
    this.#context.host.stuckCalls?.end(outcome.call);
    this.#finished.push(outcome);
    this.#startReady();
    this.#context.wake();
  }
}
