import type { StuckHandlers } from '@millrace/common/stuck-handlers';
import { partitionKey } from '@millrace/protocol/ids';
import type { BatchRecord } from '@millrace/protocol/records/iterate';
import { murmur2 } from '@millrace/protocol/records/murmur2';
import { rawRecord, type StoredRecords } from '../consumer/batch.js';
import type { Context } from '../context.js';
import { handlerFailed, type MillraceError } from '../errors.js';
import { Lanes } from './lanes.js';
import type { OwnedPartition, Work } from './owned-partition.js';
import { Yielder } from './yielder.js';

// Tells a group consumer which records the application has finished, so that a commit never passes an unfinished one. Each
// delivered record or batch is a piece of `Work` on its partition (owned-partition.ts). In a `for await` loop, it is finished
// when the loop asks for the next one. With `consumer.run`, it is finished when its handler resolves, and `Lanes` runs the
// handlers of different keys concurrently.
//
// The lease is the time for which the member can be sure that the group has not expired it. It is checked before work starts. A
// handover is the release of a partition in a rebalance.

export interface DeliveriesHost {
  readonly context: Context;
  readonly stuckHandlers: StuckHandlers<Work, MillraceError>;
  /** Ends the membership if its lease is over, which drops its partitions. */
  checkLease(): void;
  /** Returns a promise if the lease must be renewed before more work starts. */
  renewLease(): Promise<void> | undefined;
  onFailed(error: unknown): void;
}

/** Hands a member's records to the application's loop or handlers, and tracks when they are finished. */
export class Deliveries {
  /** The record or batch that the application is processing. Cleared when it has finished. */
  current: Work | undefined;
  /** Set by `run`. */
  concurrency: number | undefined;
  readonly yielder: Yielder;
  readonly #host: DeliveriesHost;

  constructor(host: DeliveriesHost) {
    this.#host = host;
    this.yielder = new Yielder(host.context);
  }

  /** Registers the record or batch that the underlying iterator is about to return. */
  add(partition: OwnedPartition, content: BatchRecord | StoredRecords): void {
    const isLoop = this.concurrency === undefined;
    if (isLoop) this.#finish();
    this.current = partition.deliver(content);
    if (!isLoop) return;
    partition.start(this.current);
    this.#host.stuckHandlers.start(this.current);
  }

  /** The next item for a loop. Asking for it shows that the previous one is finished. */
  next<T>(items: AsyncIterator<T>): Promise<IteratorResult<T>> {
    this.#finish();
    return this.#read(items);
  }

  /**
   * Called when the application's loop has ended, perhaps by throwing, so its last item may be unfinished. A handover neither
   * waits for that item nor commits it. The item still counts towards `maxPollIntervalMs` until another loop starts, because
   * nothing reads the partitions meanwhile.
   */
  interrupt(): void {
    this.current?.partition.settle(this.current, false);
  }

  /** Like `interrupt`, but the item stays unfinished even if the loop continues. */
  fail(): void {
    this.interrupt();
    this.current = undefined;
  }

  /** Runs `handle` for every record until `records` ends. */
  async run<T>(
    records: AsyncIterator<T>,
    concurrency: number,
    sizeMax: number,
    handle: (record: T, context: { readonly signal: AbortSignal }) => unknown,
  ): Promise<void> {
    this.concurrency = concurrency;
    const lanes = new Lanes(concurrency, sizeMax);
    for (;;) {
      this.current = undefined;
      const { done, value } = await this.#read(records);
      if (done) return;
      const work = this.current as unknown as Work;
      const { key, value: bytes } = work.content as BatchRecord;
      // Records in one lane run in order, and each key of a partition has a lane. A record without a key gets its own. Keys whose
      // hashes collide merely share a lane.
      await lanes.add(key === null ? work : `${partitionKey(work.partition)} ${murmur2(key)}`, {
        size: (key?.length ?? 0) + (bytes?.length ?? 0),
        run: () => this.#process(work, (signal) => handle(value, { signal })),
        cancel: () => work.partition.settle(work, false),
      });
    }
  }

  async #process(work: Work, handle: (signal: AbortSignal) => unknown): Promise<boolean> {
    const { partition } = work;
    await this.yieldIfDue();
    this.#host.checkLease();
    if (!partition.start(work)) return true;
    this.#host.stuckHandlers.start(work);
    try {
      await handle(partition.signal);
      partition.settle(work, true);
      return true;
    } catch (error) {
      // The signal aborts when the partition is taken away, and a handler may throw because of that. This is not reported as a
      // failure: the partition's next owner processes the record.
      const isExpected = partition.signal.aborted;
      if (!isExpected) this.#host.onFailed(handlerFailed(rawRecord(work.content as BatchRecord, partition), error));
      partition.settle(work, false);
      return isExpected;
    } finally {
      this.#host.stuckHandlers.end(work);
    }
  }

  async #read<T>(items: AsyncIterator<T>): Promise<IteratorResult<T>> {
    const yielded = this.yieldIfDue();
    if (yielded !== undefined) await yielded;
    this.#host.checkLease();
    return await items.next();
  }

  #finish(): void {
    if (this.current === undefined) return;
    this.current.partition.settle(this.current, true);
    this.#host.stuckHandlers.end(this.current);
    this.current = undefined;
  }

  yieldIfDue(): Promise<void> | undefined {
    return this.#host.renewLease() ?? this.yielder.yieldIfDue();
  }
}
