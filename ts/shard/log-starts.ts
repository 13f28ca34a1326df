import type { LogStore, StoreFailure } from '../native/log.js';
import type { ShardEnd } from '../ring/link/shard-end.js';
import { failureOfStore } from './failures.js';
import type { Operations } from './operations.js';
import type { Partition } from './partition.js';

/** Advances log start offsets on request, to delete records. */
export class LogStarts {
  readonly #store: LogStore;
  readonly #operations: Operations;

  constructor(store: LogStore, operations: Operations) {
    this.#store = store;
    this.#operations = operations;
  }

  /** Advances the log start offset to `requested`, or to the high watermark if that is negative. */
  raise(gateway: ShardEnd, partition: Partition, requestId: number, requested: number): void {
    const to = requested < 0 ? (this.#store.extent(partition.handle)?.highWatermark ?? 0) : requested;
    const respond = () => gateway.respond(partition.handle, requestId, [partition.logStart]);
    if (this.#hasPassed(partition, to)) {
      respond();
      return;
    }
    this.#operations.start(partition.handle, 'log-start', to, (failure) => {
      // Retention may have advanced it further while this operation waited.
      if (this.#hasPassed(partition, to)) respond();
      else gateway.failed(partition.handle, requestId, failureOfStore(failure ?? partitionDeleted));
    });
  }

  #hasPassed(partition: Partition, to: number): boolean {
    partition.logStart = this.#store.extent(partition.handle)?.logStart ?? partition.logStart;
    return partition.logStart >= to;
  }
}

const partitionDeleted: StoreFailure = { code: 'unknown-partition', message: 'the partition was deleted during the operation' };
