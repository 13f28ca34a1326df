import { assert } from '@millrace/common/assert';
import { appendTo } from '@millrace/common/collections';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { CoordinatorLog, LogRecord } from '../../model/groups/group-ports.js';

/** The sequence number of an append. Numbers increase, so "all earlier appends" is a simple comparison. */
export type AppendNumber = number;

/** Why the log rejected records of a transaction. Other appends are not affected. */
type TransactionRejection = 'no-transaction' | 'producer-fenced' | 'coordinator-not-available';

/**
 * Limits on the total bytes of records that are not durable yet. Above `own`, a group or transactional ID may not write while an
 * earlier append of its own is pending. Above `all`, none may write.
 */
const backlogSizeMax = { own: 8 << 20, all: 32 << 20 };

/**
 * Appends a coordinator's records to the log, and defers actions until the records are durable. An instance lasts for one load of
 * the log. After a failure it is discarded together with its deferred actions.
 */
export class Appender<R> {
  readonly #encode: (record: R, wallMs: number) => LogRecord;
  readonly #log: Pick<CoordinatorLog, 'append'>;
  readonly #sizeMax: number;
  readonly #onFailure: (failure: Failure) => void;
  readonly #waiting = new Map<AppendNumber, (() => void)[]>();
  #appended: AppendNumber = 0;
  #durable: AppendNumber = 0;
  /** The sizes of the appends that are not durable yet, oldest first, and their sum. */
  readonly #sizes: number[] = [];
  #backlogSize = 0;
  #isClosed = false;

  constructor(
    log: Pick<CoordinatorLog, 'append'>,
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

  /**
   * Whether a group or transactional ID must wait before it writes again. `number` is that of its latest append. The limit on
   * pending requests does not bound this memory, because a small request can rewrite a large record.
   */
  isBacklogged(number: AppendNumber): boolean {
    return this.#backlogSize > (number > this.#durable ? backlogSizeMax.own : backlogSizeMax.all);
  }

  /** Appends the records after all earlier ones. */
  append(records: readonly R[], wallMs: number): AppendNumber {
    for (const batch of this.#splitIntoBatches(records, wallMs)) {
      const number = this.#register(batch);
      this.#log.append(batch, (result) => {
        if (this.#isClosed) return;
        if (result.ok) this.#markDurable(number);
        else this.#onFailure(result.error);
      });
    }
    return this.#appended;
  }

  /**
   * Like `append`, in a producer's transaction. Calls `onSettled` with the records of each batch, once the batch is durable or
   * has been rejected. A rejected batch counts as durable for `after`.
   */
  appendInTransaction(
    records: readonly R[],
    wallMs: number,
    producer: ProducerIdentity,
    onSettled: (records: readonly R[], rejection: TransactionRejection | undefined) => void,
  ): AppendNumber {
    let next = 0;
    for (const batch of this.#splitIntoBatches(records, wallMs)) {
      const number = this.#register(batch);
      const own = records.slice(next, next + batch.length);
      next += batch.length;
      const settle = (rejection?: TransactionRejection) => {
        onSettled(own, rejection);
        this.#markDurable(number);
      };
      this.#log.append(
        batch,
        (result) => {
          if (this.#isClosed) return;
          if (result.ok) return settle();
          const { error } = result.error;
          if (error === 'no-transaction' || error === 'producer-fenced') settle(error);
          // The partition has too many open transactions.
          else if (error === 'overloaded') settle('coordinator-not-available');
          else this.#onFailure(result.error);
        },
        producer,
      );
    }
    return this.#appended;
  }

  /** Calls `release` once all appends up to `number` are durable, immediately if they already are. */
  after(number: AppendNumber, release: () => void): void {
    if (number <= this.#durable) {
      release();
      return;
    }
    appendTo(this.#waiting, number, release);
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.clear();
  }

  #register(batch: readonly LogRecord[]): AppendNumber {
    const size = batch.reduce((sum, record) => sum + sizeOf(record), 0);
    this.#sizes.push(size);
    this.#backlogSize += size;
    return ++this.#appended;
  }

  /** The log completes appends in call order, so all earlier appends are already durable. */
  #markDurable(number: AppendNumber): void {
    assert(number === this.#durable + 1, 'the log completed appends out of order');
    this.#durable = number;
    this.#backlogSize -= this.#sizes.shift() ?? 0;
    const waiting = this.#waiting.get(number) ?? [];
    this.#waiting.delete(number);
    for (const release of waiting) release();
  }

  #splitIntoBatches(records: readonly R[], wallMs: number): readonly (readonly LogRecord[])[] {
    const batches: LogRecord[][] = [];
    let remaining = 0;
    for (const each of records) {
      const record = this.#encode(each, wallMs);
      const size = sizeOf(record);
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

const sizeOf = ({ key, value }: LogRecord) => key.length + (value?.length ?? 0);
