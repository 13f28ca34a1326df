import { type RecordPart, schemaIdHeaders } from '@millrace/client';
import type { DecodedRecord, InputRecord, Task, TaskHost } from '../contract.js';
import { checkTimestamp } from '../errors.js';
import { type AsyncCalls, type Compiled, TaskContext } from './context.js';
import { type Source, topicNameOf } from './definitions.js';
import type { Handler, Node } from './node.js';

// Runs the operators of one task: one sub-topology (a connected part of the topology's graph) for one input partition. The
// runtime and the test driver call it through the `Task` interface, whose methods contract.ts describes.
//
// The constructor creates the operators from last to first, because each needs the handlers of those after it. `process` then
// passes a record through them synchronously. The exception is `mapAsync`, whose results continue in a later `poll` or `drain`.
//
// Stream time, which drives the timers of processors, is the highest event time that the task has processed. If the task has seen
// time 900 while a `mapAsync` call that feeds a processor is still running for time 500, it does not advance beyond 499.

interface Entry {
  readonly name: string;
  readonly source: Source;
  readonly handler: Handler;
  /** The `mapAsync` operators whose calls this source's records must not overtake. */
  readonly earlierCalls: readonly AsyncCalls[];
}

/** The operators of one sub-topology for one partition. A record passes through them depth first. */
export class GraphTask implements Task {
  readonly mustDrain: boolean;
  readonly #context: TaskContext;
  readonly #entries = new Map<string, Entry>();
  /** The `mapAsync` operators that feed a processor. Stream time stays below the timestamps of their unfinished calls. */
  readonly #awaitedCalls: readonly AsyncCalls[];
  #highestTimestamp = -1;

  constructor(nodes: readonly Node[], compiled: Compiled, host: TaskHost) {
    const context = new TaskContext(compiled, host);
    this.#context = context;
    const outputsOf = new Map(nodes.map((node) => [node, Array.from({ length: node.outputCount ?? 1 }, (): Handler[] => [])]));
    const sources: Omit<Entry, 'earlierCalls'>[] = [];
    for (const node of nodes.toReversed()) {
      const outputs = (outputsOf.get(node) ?? []).map(fanOut);
      const created = node.operator(context, outputs[0] as Handler, outputs);
      const handlerOf = (input: number) => (typeof created === 'function' ? created : (created[input] as Handler));
      for (const [input, port] of node.inputs.entries()) {
        outputsOf.get(port.node)?.[port.index]?.unshift(withErrorPolicy(context, node.name, handlerOf(input)));
      }
      const { name, source } = node;
      if (source) sources.push({ name, source, handler: handlerOf(0) });
    }
    for (const entry of sources) {
      const topic = topicNameOf(entry.source.topic, compiled.applicationId);
      const earlierCalls = context.asyncCalls.filter(({ name }) => compiled.waitingTopics.get(name)?.includes(topic));
      this.#entries.set(topic, { ...entry, earlierCalls });
    }
    const awaited = nodes.flatMap((node) => (node.emitsByItself ? context.upstreamOf(node.name).asyncOperators : []));
    this.#awaitedCalls = context.asyncCalls.filter(({ name }) => awaited.includes(name));
    this.mustDrain = context.asyncCalls.length > 0 && (compiled.stores.size > 0 || nodes.some((node) => node.emitsByItself));
  }

  get isFull(): boolean {
    for (const calls of this.#context.asyncCalls) if (calls.isFull) return true;
    return false;
  }

  get pendingTime(): number {
    return pendingTimeOf(this.#context.asyncCalls);
  }

  decode(input: InputRecord): DecodedRecord {
    const { source } = this.#entries.get(input.topic) as Entry;
    const { host } = this.#context;
    try {
      const key = source.key.deserialize(input.key, input.topic, input.headers, 'key');
      const value = source.value.deserialize(input.value, input.topic, input.headers, 'value');
      const timestamp = source.timestamp && value != null ? source.timestamp(value, key, input.timestamp) : input.timestamp;
      checkTimestamp(timestamp);
      if (host.hasRealClock && source.maxAheadMs !== undefined) checkNotAhead(timestamp, input, host.now(), source.maxAheadMs);
      return { input, timestamp, key, value, failure: undefined };
    } catch (cause) {
      return { input, timestamp: -1, key: null, value: null, failure: { cause } };
    }
  }

  mustWait({ input, key }: DecodedRecord): boolean {
    if (this.#context.asyncCalls.length === 0) return false;
    return (this.#entries.get(input.topic) as Entry).earlierCalls.some((calls) => calls.hasCall(key));
  }

  process({ input, timestamp, key, value, failure }: DecodedRecord): void {
    const context = this.#context;
    const { name, handler, source } = this.#entries.get(input.topic) as Entry;
    context.setRecord(input, forwardedHeaders(input, source));
    if (failure !== undefined) {
      context.fail(name, failure.cause, 'deserialize');
      return;
    }
    if (timestamp > this.#highestTimestamp) this.#highestTimestamp = timestamp;
    if (this.#awaitedCalls.length === 0) context.streamTime = this.#highestTimestamp;
    handler(key, value, timestamp);
    this.#advanceStreamTime();
  }

  poll(): void {
    const context = this.#context;
    this.#forwardFinished();
    context.wallClockTimers.fire(context.host.now());
    context.checkAlive();
  }

  setWatermark(topic: string, time: number): void {
    const context = this.#context;
    context.setRecord(undefined);
    context.setWatermark(topic, time);
    context.checkAlive();
  }

  awaitedTime(topic: string): number {
    return Math.max(-1, ...this.#context.clocks.map((clock) => clock.awaitedTime(topic)));
  }

  async drain(): Promise<void> {
    const context = this.#context;
    for (;;) {
      this.#forwardFinished();
      // The updates that `flush` forwards can start more calls.
      if (this.#isIdle()) this.flush();
      if (this.#isIdle()) return;
      await new Promise<void>((resolve) => {
        context.onWake = resolve;
      });
    }
  }

  flush(): void {
    const context = this.#context;
    context.setRecord(undefined);
    for (const action of context.beforeCommit) action();
    context.checkAlive();
  }

  lowestPendingOffset(topic: string): number | undefined {
    return this.#context.pending.lowest(topic);
  }

  close(): void {
    for (const calls of this.#context.asyncCalls) calls.close();
    this.#context.onWake?.();
  }

  #isIdle(): boolean {
    return this.#context.asyncCalls.every((calls) => calls.isIdle);
  }

  #forwardFinished(): void {
    for (const calls of this.#context.asyncCalls) calls.forwardFinished();
    this.#advanceStreamTime();
  }

  #advanceStreamTime(): void {
    const context = this.#context;
    context.setRecord(undefined);
    context.streamTime = Math.max(context.streamTime, Math.min(this.#highestTimestamp, pendingTimeOf(this.#awaitedCalls) - 1));
    context.streamTimers.fire(context.streamTime);
    context.checkAlive();
  }
}

function pendingTimeOf(operators: readonly AsyncCalls[]): number {
  let time = Infinity;
  for (const { pendingTime } of operators) time = Math.min(time, pendingTime);
  return time;
}

/**
 * Throws if an event time is too far in the future, because it would close the windows of all other records. It is compared with
 * the earlier of the clock and the record's timestamp, so that a bad time is also caught when a backlog is read much later.
 */
function checkNotAhead(eventTime: number, { timestamp }: InputRecord, now: number, maxAheadMs: number): void {
  const isOlder = timestamp >= 0 && timestamp < now;
  const aheadMs = eventTime - (isOlder ? timestamp : now);
  if (aheadMs <= maxAheadMs) return;
  const reference = isOlder ? "the record's timestamp" : 'the clock';
  throw new RangeError(
    `its event time ${eventTime} is ${aheadMs} ms ahead of ${reference}; if that is valid, raise the source's maxAheadMs (${maxAheadMs})`,
  );
}

function fanOut(handlers: readonly Handler[]): Handler {
  if (handlers.length === 1) return handlers[0] as Handler;
  return (key, value, timestamp, old) => {
    for (const handler of handlers) handler(key, value, timestamp, old);
  };
}

/**
 * Applies the error policy to a handler's errors. Only that operator drops the record; upstream operators and other branches
 * go on.
 */
function withErrorPolicy(context: TaskContext, name: string, handler: Handler): Handler {
  return (key, value, timestamp, old) => {
    try {
      handler(key, value, timestamp, old);
    } catch (error) {
      context.fail(name, error);
    }
  };
}

/** Returns an input record's headers without its schema IDs, which would be wrong once the key or value is serialized again. */
function forwardedHeaders({ headers }: InputRecord, source: Entry['source']): InputRecord['headers'] {
  if (headers.length === 0) return headers;
  const isStale = (name: string, part: RecordPart) =>
    name === schemaIdHeaders[part] && source[part].deserialize.prepare !== undefined;
  return headers.filter(({ name }) => !isStale(name, 'key') && !isStale(name, 'value'));
}
