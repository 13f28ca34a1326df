// The calls into Rust for a handover: the move of a partition between two running shards of one node. The old shard releases the
// partition, and the new one adopts it. Once the new shard's checkpoint has the partition, the old one forgets it, and the new
// one ends the handover. ts/shard/handovers.ts makes these calls, and native/src/storage/handover.rs explains why a crash is
// safe.

import type { Result } from '@millrace/common/result';
import type { PartitionName } from '@millrace/protocol/ids';
import { type Failure, resultOf } from './failure.js';
import type { BindingStore, HandoverStep } from './generated/addon.js';

/** The store's side of moves between shards, after the operation `release`. Every call may start work that needs a tick. */
export class StoreHandovers {
  readonly #native: BindingStore;

  constructor(native: BindingStore) {
    this.#native = native;
  }

  /** The steps that have ended since the last call. No event announces them. */
  takeSteps(): readonly HandoverStep[] {
    return this.#native.takeHandoverSteps();
  }

  /** Returns the partition's new handle. A `done` or `operationFailed` event follows. */
  adopt(requestId: number, { topicId, partition }: PartitionName, copiedFrom?: number): Result<number, Failure> {
    if (copiedFrom !== undefined) return resultOf(this.#native.adoptCopy(requestId, topicId, partition, copiedFrom));
    return resultOf(this.#native.adoptReleased(requestId, topicId, partition));
  }

  forget(requestId: number, { topicId, partition }: PartitionName): Failure | undefined {
    return this.#native.forgetReleased(requestId, topicId, partition) ?? undefined;
  }

  end({ topicId, partition }: PartitionName): Failure | undefined {
    return this.#native.endHandover(topicId, partition) ?? undefined;
  }
}
