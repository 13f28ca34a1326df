// The TypeScript wrapper of replication, which runs in Rust (native/src/replication). A link is a connection between a shard of a
// follower and a shard of a leader, and carries all the partitions that the two share. ts/shard/replication.ts opens the
// connections and hands them over with `adopt`. It also logs the notices, which report events such as a failed link or a
// truncation.

import { assert } from '@millrace/common/assert';
import type { PartitionName } from '@millrace/protocol/ids';
import type { WhenFull } from '../model/replication.js';
import { orThrow } from './failure.js';
import type { BindingReplication, BindingStore, BindingWakeup, PeerShard, ReplicationCounters } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { PeerShard, ReplicationCounters, ReplicationNotice } from './generated/addon.js';

/** One shard's native replication. It serves its links from the event loop, and keeps the loop alive until it is closed. */
export class NativeReplication {
  /** Calls that need no conversion of their arguments or results are made on it directly. */
  readonly binding: BindingReplication;
  readonly #watches: readonly BindingWakeup[];

  /** `onWake` is called when there are notices or missing links, or when the thread needs a tick. */
  constructor(store: BindingStore, receiveSizeMax: number, silenceMs: number, onWake: () => void) {
    const opened = loadAddon().openReplication(store, receiveSizeMax, silenceMs);
    assert(typeof opened !== 'string', () => `failed to start replication: ${opened}`);
    this.binding = opened;
    this.#watches = [orThrow(opened.watchLinks(onWake)), orThrow(opened.watchTimer(onWake))];
  }

  /** Sets what a partition copies while the store's disk is full. */
  setWhenFull({ topicId, partition }: PartitionName, whenFull: WhenFull): void {
    this.binding.setWhenFull(topicId, partition, whenFull);
  }

  /** Sets the shard that holds a partition on its leader. Without one, it is the partition's default shard. */
  setLeaderShard({ topicId, partition }: PartitionName, shard: number | undefined): void {
    this.binding.setLeaderShard(topicId, partition, shard);
  }

  /** Takes over the connection, even on failure. `isLeader` is true if the other end dialled. Returns an error message. */
  adopt(
    { descriptor, tlsSession }: { readonly descriptor: number; readonly tlsSession?: number },
    isLeader: boolean,
    peer: PeerShard,
    brokerEpoch: number,
  ): string | undefined {
    return this.binding.adopt(descriptor, tlsSession, isLeader, peer, brokerEpoch) ?? undefined;
  }

  counters(): ReplicationCounters | undefined {
    return this.binding.counters() ?? undefined;
  }

  close(): void {
    for (const watch of this.#watches) watch.close();
    this.binding.close();
  }
}
