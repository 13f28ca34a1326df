import type { InputRecord } from './contract.js';

/** The topology is invalid. Thrown while it is built or compiled. */
export class TopologyError extends Error {
  override readonly name = 'TopologyError';
}

/** What to do with a record that fails: stop the application, skip the record, or write it to a dead-letter topic. */
export type ErrorPolicy = 'stop' | 'skip' | { readonly deadLetterTopic: string };

/** A record could not be deserialized, or made user code throw. `cause` is the original error. */
export class RecordError extends Error {
  override readonly name = 'RecordError';
  readonly stage: 'deserialize' | 'process';
  /** The name of the operator that failed, as `describe()` shows it. */
  readonly operator: string;
  /** The input record that was being processed. Undefined if a wall-clock timer or a commit caused the work. */
  readonly topic: string | undefined;
  readonly partition: number;
  readonly offset: number | undefined;

  constructor(stage: RecordError['stage'], operator: string, partition: number, input: InputRecord | undefined, cause: unknown) {
    const what = stage === 'deserialize' ? 'cannot deserialize the record' : `${operator} failed`;
    const where = input === undefined ? `in partition ${partition}` : `at ${input.topic}-${partition} offset ${input.offset}`;
    super(`${what} ${where}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
    this.stage = stage;
    this.operator = operator;
    this.topic = input?.topic;
    this.partition = partition;
    this.offset = input?.offset;
  }
}

export function checkInteger(name: string, value: number, min: number): number {
  if (Number.isSafeInteger(value) && value >= min) return value;
  throw new TopologyError(`${name} must be an integer of at least ${min}, but is ${value}`);
}

/** A promise would count as true in a predicate, and as a value anywhere else. */
export function checkSynchronous(operator: string, ...callbacks: readonly unknown[]): void {
  if (callbacks.some((callback) => callback?.constructor?.name === 'AsyncFunction'))
    throw new TopologyError(`${operator} cannot wait for an async function; use mapAsync for asynchronous work`);
}

export function checkTimestamp(timestamp: number): number {
  if (Number.isSafeInteger(timestamp) && timestamp >= 0) return timestamp;
  throw new RangeError(`invalid timestamp ${timestamp}: expected whole milliseconds since the Unix epoch`);
}
