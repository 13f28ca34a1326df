import { assert } from '@millrace/common/assert';
import type { PartitionName } from '@millrace/protocol/ids';
import type { LinkThrottle, WhenFull } from '../model/replication.js';
import type {
  BindingReplication,
  BindingStore,
  BindingWakeup,
  PeerShard,
  ReplicationCounters,
  ReplicationNode,
  ReplicationNotice,
} from './generated/addon.js';
import { loadAddon } from './load.js';
import { wakeupOrThrow } from './wakeup.js';

export type { PeerShard, ReplicationCounters, ReplicationNotice } from './generated/addon.js';

/** One shard's native replication. It serves its links from the event loop, and keeps the loop alive until it is closed. */
export class NativeReplication {
  readonly #native: BindingReplication;
  readonly #watches: readonly BindingWakeup[];

  /** `onWake` is called when there are notices or missing links, or when the thread needs a tick. */
  constructor(store: BindingStore, receiveSizeMax: number, silenceMs: number, onWake: () => void) {
    const opened = loadAddon().openReplication(store, receiveSizeMax, silenceMs);
    assert(typeof opened !== 'string', () => `failed to start replication: ${opened}`);
    this.#native = opened;
    this.#watches = [wakeupOrThrow(opened.watchLinks(onWake)), wakeupOrThrow(opened.watchTimer(onWake))];
  }

  /** Sets the registered nodes, including this one, and closes the links of their earlier runs. */
  setNodes(nodeId: number, nodes: readonly ReplicationNode[]): void {
    this.#native.setNodes(nodeId, nodes);
  }

  /** Stops or resumes taking batches from leaders. Paused replicas still follow their leaders' log starts. */
  setPaused(isPaused: boolean): void {
    this.#native.setPaused(isPaused);
  }

  /** Sets what a partition copies while the store's disk is full. */
  setWhenFull({ topicId, partition }: PartitionName, whenFull: WhenFull): void {
    this.#native.setWhenFull(topicId, partition, whenFull);
  }

  /** Replaces all throttles of this shard. */
  setThrottles(throttles: readonly LinkThrottle[]): void {
    this.#native.setThrottles(throttles);
  }

  /** Sets the shard that holds a partition on its leader. Without one, it is the partition's default shard. */
  setLeaderShard({ topicId, partition }: PartitionName, shard: number | undefined): void {
    this.#native.setLeaderShard(topicId, partition, shard);
  }

  /** Whether a partition has been found without a link since the last call of `missingLinks`, which scans all partitions. */
  mayLackLinks(): boolean {
    return this.#native.mayLackLinks();
  }

  missingLinks(): readonly PeerShard[] {
    return this.#native.missingLinks();
  }

  /** Takes over the connection, even on failure. `isLeader` is true if the other end dialled. Returns an error message. */
  adopt(
    { descriptor, tlsSession }: { readonly descriptor: number; readonly tlsSession?: number },
    isLeader: boolean,
    peer: PeerShard,
    brokerEpoch: number,
  ): string | undefined {
    return this.#native.adopt(descriptor, tlsSession, isLeader, peer, brokerEpoch) ?? undefined;
  }

  takeNotices(): readonly ReplicationNotice[] {
    return this.#native.takeNotices();
  }

  counters(): ReplicationCounters | undefined {
    return this.#native.counters() ?? undefined;
  }

  close(): void {
    for (const watch of this.#watches) watch.close();
    this.#native.close();
  }
}
