import { assert } from '../../model/assert.js';
import type { Failure } from '../../model/errors.js';
import type { CoordinatorLog, LogRecord } from '../../model/group-ports.js';
import { type Offset, offset } from '../../model/offset.js';

/** The sequence number of an append. Numbers increase, so "all earlier appends" is a simple comparison. */
export type AppendNumber = number;

/**
 * Appends a coordinator's records to the log, and defers actions until the records are durable. An instance lasts for one load of the
 * log. After a failure it is discarded together with its deferred actions.
 */
export class Appender<R> {
  readonly #encode: (record: R, wallMs: number) => LogRecord;
  readonly #log: CoordinatorLog;
  readonly #sizeMax: number;
  readonly #onFailure: (failure: Failure) => void;
  readonly #waiting = new Map<AppendNumber, (() => void)[]>();
  #appended: AppendNumber = 0;
  #durable: AppendNumber = 0;
  #end = offset(0);
  #isClosed = false;

  constructor(
    log: CoordinatorLog,
    encode: (record: R, wallMs: number) => LogRecord,
    sizeMax: number,
    onFailure: (failure: Failure) => void,
  ) {
    this.#encode = encode;
    this.#log = log;
    this.#sizeMax = sizeMax;
    this.#onFailure = onFailure;
  }

  /** The number of the latest append. */
  get appended(): AppendNumber {
    return this.#appended;
  }

  /** The offset after the last durable append. Meaningless until the first append is durable. */
  get end(): Offset {
    return this.#end;
  }

  /** Appends the records after all earlier ones. Once all of them are durable, `onDurable` receives the offset of the first. */
  append(records: readonly R[], wallMs: number, onDurable?: (first: Offset) => void): AppendNumber {
    const batches = this.#splitIntoBatches(records.map((record) => this.#encode(record, wallMs)));
    let first: Offset | undefined;
    for (const [index, batch] of batches.entries()) {
      const number = this.#appended + 1;
      this.#appended = number;
      this.#log.append(batch, (result) => {
        if (this.#isClosed) return;
        if (!result.ok) {
          this.#onFailure(result.error);
          return;
        }
        first ??= result.value;
        this.#end = offset(result.value + batch.length);
        this.#markDurable(number);
        if (index === batches.length - 1) onDurable?.(first);
      });
    }
    return this.#appended;
  }

  /** Calls `release` once all appends up to `number` are durable, immediately if they already are. */
  after(number: AppendNumber, release: () => void): void {
    if (number <= this.#durable) {
      release();
      return;
    }
    const waiting = this.#waiting.get(number);
    if (waiting === undefined) this.#waiting.set(number, [release]);
    else waiting.push(release);
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.clear();
  }

  /** The log completes appends in call order, so all earlier appends are already durable. */
  #markDurable(number: AppendNumber): void {
    assert(number === this.#durable + 1, 'the log completed appends out of order');
    this.#durable = number;
    const waiting = this.#waiting.get(number) ?? [];
    this.#waiting.delete(number);
    for (const release of waiting) release();
  }

  #splitIntoBatches(records: readonly LogRecord[]): readonly (readonly LogRecord[])[] {
    const batches: LogRecord[][] = [];
    let remaining = 0;
    for (const record of records) {
      const size = record.key.length + (record.value?.length ?? 0);
      if (size > remaining || batches.length === 0) {
        batches.push([]);
        remaining = this.#sizeMax;
      }
      batches.at(-1)?.push(record);
      remaining -= size;
    }
    return batches;
  }
}
