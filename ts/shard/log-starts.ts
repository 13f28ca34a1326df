// Serves Kafka's DeleteRecords on a shard, the storage of one thread. The request comes from a gateway, which serves client
// connections. The store is the shard's storage engine in Rust, and a partition with a `tier` also has segments in a bucket. The
// low watermark is the offset below which every in-sync replica has deleted its records.

import type { Clock } from '@millrace/common/clock';
import type { LogStore, StoreFailure } from '../native/log.js';
import type { ShardEnd } from '../rpc/ring/link/shard-end.js';
import { failureOfStore } from './failures.js';
import type { Operations } from './operations.js';
import type { Partition } from './partition.js';
import type { RemoteCalls } from './tiering/remote-calls.js';

/** Deletions are rare, so the followers' progress is polled. */
const pollMs = 10;
/** Twice the default time after which a follower that does not respond leaves the ISR. */
const timeoutMs = 10_000;

interface Deletion {
  readonly gateway: ShardEnd;
  readonly partition: Partition;
  readonly requestId: number;
  readonly to: number;
  readonly timeoutAtMs: number;
}

/**
 * Advances log start offsets on request, to delete records. As in Kafka, the response waits until every in-sync replica has
 * deleted them, so that they do not return with the next leader.
 */
export class LogStarts {
  readonly #store: LogStore;
  readonly #operations: Operations;
  readonly #clock: Clock;
  readonly #remote: RemoteCalls;
  /** Deletions that are done here and wait for followers. The gateways' request limits bound their number. */
  readonly #waiting: Deletion[] = [];

  constructor(store: LogStore, operations: Operations, clock: Clock, remote: RemoteCalls) {
    this.#remote = remote;
    this.#store = store;
    this.#operations = operations;
    this.#clock = clock;
  }

  /** Advances the log start offset to `requested`, or to the high watermark if that is negative. */
  raise(gateway: ShardEnd, partition: Partition, requestId: number, requested: number): void {
    const { highWatermark = 0, isHighWatermarkKnown = true, logEnd = 0 } = this.#store.extent(partition.handle) ?? {};
    const to = requested < 0 ? highWatermark : requested;
    // A new leader's high watermark may be lower than the one that the client has seen.
    if (!isHighWatermarkKnown && to > highWatermark && to <= logEnd)
      gateway.failed(partition.handle, requestId, { error: 'offset-not-available' });
    else if (partition.tier === undefined) this.#raiseLocal(gateway, partition, requestId, to);
    else if (to > highWatermark) {
      const message = `offset ${to} is beyond the high watermark, ${highWatermark}`;
      gateway.failed(partition.handle, requestId, { error: 'offset-out-of-range', message });
    } else {
      // The remote log goes first, so that a crash in between leaves no gap between the two.
      this.#remote.deleteBefore(partition, to, (result) => {
        if (result.ok) this.#raiseLocal(gateway, partition, requestId, to);
        else gateway.failed(partition.handle, requestId, result.error);
      });
    }
  }

  #raiseLocal(gateway: ShardEnd, partition: Partition, requestId: number, to: number): void {
    const deletion = { gateway, partition, requestId, to, timeoutAtMs: this.#clock.monotonicMs() + timeoutMs };
    if (this.#hasPassed(partition, to)) {
      this.#respondOrWait(deletion);
      return;
    }
    this.#operations.start(partition.handle, 'log-start', to, (failure) => {
      // Retention may have advanced it further while this operation waited.
      if (this.#hasPassed(partition, to)) this.#respondOrWait(deletion);
      else gateway.failed(partition.handle, requestId, failureOfStore(failure ?? partitionDeleted));
    });
  }

  tick(): void {
    if (this.#waiting.length === 0) return;
    for (const deletion of this.#waiting.splice(0)) this.#respondOrWait(deletion);
  }

  deadlineMs(): number {
    return this.#waiting.length === 0 ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + pollMs;
  }

  #respondOrWait(deletion: Deletion): void {
    const { gateway, partition, requestId, to, timeoutAtMs } = deletion;
    const lowWatermark = this.#store.lowWatermark(partition.handle);
    if (lowWatermark === undefined) gateway.failed(partition.handle, requestId, { error: 'not-leader' });
    else if (lowWatermark >= to) gateway.respond(partition.handle, requestId, [Math.min(lowWatermark, partition.logStart)]);
    else if (this.#clock.monotonicMs() < timeoutAtMs) this.#waiting.push(deletion);
    else gateway.failed(partition.handle, requestId, { error: 'timed-out', message: timeoutMessage });
  }

  #hasPassed(partition: Partition, to: number): boolean {
    partition.logStart = this.#store.extent(partition.handle)?.logStart ?? partition.logStart;
    return partition.logStart >= to;
  }
}

const timeoutMessage = 'the leader deleted the records, but an in-sync replica did not confirm it in time; repeat the request';
const partitionDeleted: StoreFailure = { code: 'unknown-partition', message: 'the partition was deleted during the operation' };
