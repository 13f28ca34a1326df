// What the SDK's readers (consumers, queues, tables and so on) do with an *invalid* record: one that a deserializer or a schema
// rejects.
//
// Say a web page writes `{` at offset 7 of a JSON topic. If readers threw, a consumer group would stay at offset 7 through every
// restart, and one byte would stop the backend. So a reader reports the record to its `onError`, and goes on without it. An
// application that must not miss a record throws from `onError`. Without an `onError`, the record is reported to the client's
// `ErrorLog`.

import type { Clock } from '@millrace/common/clock';
import { warn } from './callbacks.js';
import type { RecordError } from './errors.js';

export type OnInvalid = (error: RecordError) => void;

export interface OnErrorOption {
  /**
   * Gets each record that a deserializer or a schema rejects, and the reader goes on without that record. If it throws, the reader
   * fails with that error. Default: `console.warn`, at most once a second for each topic, with a count of the others.
   */
  readonly onError?: OnInvalid | undefined;
}

/** Returns the result of `deserialize`, or undefined once `onError` has been given the error of an invalid record. */
export function unlessInvalid<T>(deserialize: () => T, onError: OnInvalid): T | undefined {
  try {
    return deserialize();
  } catch (error) {
    return void onError(error as RecordError);
  }
}

/** An `onError` for a caller that must fail on an invalid record. */
export function rethrow(error: unknown): never {
  throw error;
}

const logIntervalMs = 1_000;
const lineLengthMax = 1_000;

/**
 * Logs the errors of a client's readers that have no `onError`. A hostile writer controls how many errors there are and much of
 * their text, and must not flood the log. So each topic's first error is logged, shortened and without control characters. Its
 * further errors in the next second are only counted, and then logged as one number.
 */
export class ErrorLog {
  readonly #clock: Clock;
  /** The topics whose errors are only counted for now. */
  readonly #pauses = new Map<string, { count: number; readonly cancelTimer: () => void }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readonly onInvalid: OnInvalid = ({ topic, reason }) =>
    this.add(topic, `${reason} (the reader goes on without this record; set onError to receive it)`);

  add(topic: string, message: string): void {
    const pause = this.#pauses.get(topic);
    if (pause !== undefined) return void pause.count++;
    warn({ message: message.slice(0, lineLengthMax).replace(/\p{Cc}/gu, ' ') });
    this.#pauses.set(topic, { count: 0, cancelTimer: this.#clock.after(logIntervalMs, () => this.flush([topic])) });
  }

  /** Logs how many errors were only counted. */
  flush(topics: Iterable<string> = this.#pauses.keys()): void {
    for (const topic of topics) {
      const { count = 0, cancelTimer } = this.#pauses.get(topic) ?? {};
      if (count > 0)
        warn({ message: `${count} more errors in topic '${topic}' in the last second; set onError to receive each` });
      cancelTimer?.();
      this.#pauses.delete(topic);
    }
  }
}
