// An internal log (internal-log.ts) is a group or transaction coordinator's access to its partition of `__consumer_offsets` or
// `__transaction_state`. The store is the shard's storage engine in Rust, and a handle is its number for a partition. A marker is
// the control batch that commits or aborts a transaction.

import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { LogMarker } from '../model/groups/group-ports.js';
import type { FileRead, StoreFailure } from '../native/log.js';
import { internalRequestId } from '../rpc/ring/link/layout.js';
import { InternalLog, type InternalLogPorts } from './internal-log.js';
import type { Partition } from './partition.js';
import type { RequestIds } from './request-ids.js';

export interface InternalLogsPorts extends Pick<InternalLogPorts, 'store' | 'wake' | 'rings'> {
  readonly partitions: ReadonlyMap<number, Partition>;
  readonly requestIds: RequestIds;
}

/**
 * The internal logs that this shard's coordinators write. Routes each store event to the log that requested it. Runs on the
 * shard's thread.
 */
export class InternalLogs {
  readonly #ports: InternalLogsPorts;
  readonly #logs = new Map<number, InternalLog>();
  readonly #appends = new Map<number, InternalLog>();
  readonly #reads = new Map<number, InternalLog>();

  constructor(ports: InternalLogsPorts) {
    this.#ports = ports;
  }

  /**
   * Opens the log of a partition for the leader epoch in which this shard leads it. An earlier log of the partition is closed.
   */
  open(handle: number, leaderEpoch: number): InternalLog {
    const partition = this.#ports.partitions.get(handle);
    assert(partition !== undefined, () => `partition ${handle} does not exist`);
    const log = new InternalLog(partition, leaderEpoch, {
      ...this.#ports,
      appendRequestId: (log) => remember(this.#appends, internalRequestId(this.#ports.requestIds.next()), log),
      requestId: (log) => remember(this.#reads, this.#ports.requestIds.next(), log),
      forget: (requestId) => this.#reads.delete(requestId),
    });
    const earlier = this.#logs.get(handle);
    earlier?.close();
    // The earlier log's appends in flight may still be stored. The new log takes them over, so that its load waits for them.
    for (const [requestId, owner] of this.#appends) {
      if (owner !== earlier) continue;
      this.#appends.set(requestId, log);
      log.awaitAppend(requestId);
    }
    this.#logs.set(handle, log);
    return log;
  }

  flush(): void {
    for (const log of this.#logs.values()) log.flush();
  }

  markerAppended(handle: number, marker: LogMarker): void {
    this.#logs.get(handle)?.markerAppended(marker);
  }

  /** Call this after the store's events of a tick, so that a marker follows the acknowledgements of the batches before it. */
  deliverMarkers(): void {
    for (const log of this.#logs.values()) log.deliverMarkers();
  }

  appended(requestId: number, base: number): void {
    take(this.#appends, requestId)?.appended(requestId, base);
  }

  appendFailed(requestId: number, failure: Failure): void {
    take(this.#appends, requestId)?.appendFailed(requestId, failure);
  }

  /** Returns false if the request id does not belong to an internal log. */
  read(requestId: number, result: Result<FileRead, StoreFailure>): boolean {
    const log = take(this.#reads, requestId);
    log?.read(requestId, result);
    return log !== undefined;
  }
}

type Expected = Map<number, InternalLog>;

function remember(expected: Expected, requestId: number, log: InternalLog): number {
  expected.set(requestId, log);
  return requestId;
}

function take(expected: Expected, requestId: number): InternalLog | undefined {
  const log = expected.get(requestId);
  expected.delete(requestId);
  return log;
}
