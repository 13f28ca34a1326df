// The little that TypeScript keeps about each partition of a shard. The log itself is in the Rust store, which knows the
// partition by its `handle`. A watcher is a gateway, the part of a thread that serves clients, which has asked to be told of new
// records.

import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { KeyIndexSetting } from '../model/config/topic-settings.js';
import type { CompactionState } from '../model/ports.js';
import type { LogStore } from '../native/log.js';
import type { ShardEnd } from '../rpc/ring/link/shard-end.js';
import type { TieredLog } from './tiering/tiered-log.js';

/** The offsets that a watcher knows. */
export interface Notified {
  readonly highWatermark: number;
  readonly lastStable: number;
}

type Store = Pick<LogStore, 'watchPartition' | 'partition' | 'cleaning'>;

/**
 * A partition that has a replica on this shard, and what waits for its high watermark. The store owns the partition's offsets.
 * Used only on the shard's thread.
 */
export class Partition {
  readonly handle: number;
  readonly topicId: TopicId;
  readonly index: number;
  /** The role that the store last accepted. */
  isLeader = false;
  leaderEpoch = -1;
  /** The log start offset as the store last reported it, for acknowledgements. */
  logStart = 0;
  /** The progress of compaction, as of the log cleaner's last periodic check. Undefined if the topic is not compacted. */
  compaction: CompactionState | undefined;
  /** Undefined unless the topic has tiered storage, and again once the replica has left this shard. */
  tier: TieredLog | undefined;
  keyIndex: KeyIndexSetting | undefined;
  readonly #store: Store;
  /** The watching gateways, each with the offsets it was last notified of. */
  readonly #watchers = new Map<ShardEnd, Notified>();
  #onChange: (() => void) | undefined;
  #generation = 0;
  /** How often compaction had swapped segments on this shard when `#generation` was fetched. It is stale once that changes. */
  #swapsCount = -1;

  constructor(store: Store, handle: number, { topicId, partition }: PartitionName) {
    this.#store = store;
    this.handle = handle;
    this.topicId = topicId;
    this.index = partition;
  }

  get name(): PartitionName {
    return { topicId: this.topicId, partition: this.index };
  }

  /** The generation of the log, which rises whenever compaction swaps segments. */
  get generation(): number {
    if (this.#swapsCount !== this.#store.cleaning.swapsCount) {
      this.#swapsCount = this.#store.cleaning.swapsCount;
      this.#generation = this.#store.partition(this.handle)?.generation ?? 0;
    }
    return this.#generation;
  }

  get watchers(): ReadonlyMap<ShardEnd, Notified> {
    return this.#watchers;
  }

  /**
   * Adds a watcher. The gateway may already be one. If its request queue is full, it delays an unwatch request, and it drops that
   * request if it wants to watch again meanwhile.
   */
  watch(gateway: ShardEnd, offsets: Notified): void {
    this.#watchers.set(gateway, offsets);
    this.#countWatchers();
  }

  unwatch(gateway: ShardEnd): void {
    this.#watchers.delete(gateway);
    this.#countWatchers();
  }

  markNotified(gateway: ShardEnd, offsets: Notified): void {
    this.#watchers.set(gateway, offsets);
  }

  /** Calls back once, when the high watermark or the role changes. It replaces an earlier callback. */
  awaitChange(callback: () => void): void {
    this.#onChange = callback;
    this.#countWatchers();
  }

  /** Called when the high watermark or the role has changed. */
  changed(): void {
    const callback = this.#onChange;
    if (callback === undefined) return;
    this.#onChange = undefined;
    this.#countWatchers();
    callback();
  }

  #countWatchers(): void {
    this.#store.watchPartition(this.handle, this.#watchers.size + (this.#onChange === undefined ? 0 : 1));
  }
}
