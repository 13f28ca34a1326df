import type { Clock } from '@millrace/common/clock';
import type { ErrorName } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { TransactionPartitions } from '../../model/transactions.js';

export interface MarkerPorts {
  readonly partitions: TransactionPartitions;
  readonly clock: Clock;
  onRetry(): void;
}

const retryDelayMs = { min: 5, max: 250 };
/** Attempts in flight for one transaction, so that a very wide one does not fill the queues to the shards. */
const inFlightMax = 256;

/**
 * Failures after which the marker is not needed. Each partition existed when it was added to the transaction, so one that is
 * missing now was deleted. A partition that knows a later epoch of the producer has already ended this transaction. A read-only
 * partition rejects a marker only if it has none of the transaction's records.
 */
const finalErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'unknown-topic',
  'unknown-partition',
  'producer-fenced',
  'read-only-topic',
]);

/**
 * Writes one transaction's marker to each of its partitions, however long that takes.
 *
 * An attempt is repeated only after it has failed, never after a timeout. In the classic flow consecutive transactions share
 * an epoch, so a first attempt that arrived after the second would end the next transaction.
 */
export class MarkerDelivery {
  readonly #marker: TransactionMarker;
  readonly #ports: MarkerPorts;
  readonly #done: () => void;
  readonly #missing: Set<TopicPartition>;
  #ready: TopicPartition[];
  #failed: TopicPartition[] = [];
  #inFlightCount = 0;
  #delayMs = retryDelayMs.min;
  #cancelRetry: (() => void) | undefined;
  #isCancelled = false;

  constructor(marker: TransactionMarker, partitions: readonly TopicPartition[], ports: MarkerPorts, done: () => void) {
    this.#marker = marker;
    this.#ports = ports;
    this.#done = done;
    this.#missing = new Set(partitions);
    this.#ready = partitions.toReversed();
  }

  /** The partitions that have not acknowledged their marker. */
  get missing(): readonly TopicPartition[] {
    return [...this.#missing];
  }

  /** Calls `done` before it returns if there are no partitions. */
  start(): void {
    if (this.#missing.size === 0) this.#done();
    else this.#sendReady();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#cancelRetry?.();
  }

  #sendReady(): void {
    while (this.#inFlightCount < inFlightMax) {
      const target = this.#ready.pop();
      if (target === undefined) return;
      this.#inFlightCount += 1;
      this.#ports.partitions.writeMarker(target, this.#marker, (result) =>
        this.#onResult(target, result.ok || finalErrors.has(result.error.error)),
      );
    }
  }

  #onResult(target: TopicPartition, isWritten: boolean): void {
    if (this.#isCancelled) return;
    this.#inFlightCount -= 1;
    if (isWritten) this.#missing.delete(target);
    else this.#retryLater(target);
    this.start();
  }

  #retryLater(target: TopicPartition): void {
    this.#ports.onRetry();
    this.#failed.push(target);
    this.#cancelRetry ??= this.#ports.clock.after(this.#delayMs, () => {
      this.#cancelRetry = undefined;
      this.#delayMs = Math.min(2 * this.#delayMs, retryDelayMs.max);
      this.#ready = [...this.#failed, ...this.#ready];
      this.#failed = [];
      this.#sendReady();
    });
  }
}
