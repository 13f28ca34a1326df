// Starts and closes group or transaction coordinators as leaderships move. As in Kafka, the leader of a partition of
// `__consumer_offsets` or `__transaction_state` coordinates the IDs that hash to it. Each *shard* (the store of one data thread)
// calls `lead` with the partitions that it leads, whenever they change.
//
// A *term* is one such partition in one leader epoch, and its *runtime* is the coordinator object. A *handle* is the shard's
// number for an open partition, and is negative if it is not open.

import type { CoordinatorLog } from '../../model/groups/group-ports.js';
import type { PartitionRoute } from '../../model/ports.js';
import type { Unavailable } from './loader.js';

export type LedPartition = Pick<PartitionRoute, 'partition' | 'handle' | 'leaderEpoch' | 'replicas'>;

export type OpenLog = (handle: number, leaderEpoch: number) => CoordinatorLog;

/** The coordinator of one partition for one leader epoch. */
interface Term<R> {
  readonly leaderEpoch: number;
  readonly log: CoordinatorLog;
  readonly runtime: R;
}

/**
 * The coordinators of the partitions of one internal topic that a shard leads. A coordinator lasts for one leader epoch,
 * because another node may have led the partition, and changed its state, between two epochs of this one.
 */
export class Terms<R extends { close(): void }> {
  readonly #openLog: OpenLog;
  readonly #terms = new Map<number, Term<R>>();
  readonly #unopened = new Set<number>();
  #partitionsCount = 0;

  constructor(openLog: OpenLog) {
    this.#openLog = openLog;
  }

  get runtimes(): readonly R[] {
    return Array.from(this.#terms.values(), ({ runtime }) => runtime);
  }

  /** The number of partitions of the whole topic, or 1 while it is unknown. */
  get partitionsCount(): number {
    return Math.max(1, this.#partitionsCount);
  }

  /** The number of partitions whose files could not be opened, so that their state is unknown. */
  get unopenedCount(): number {
    return this.#unopened.size;
  }

  runtimeOf(partition: number): R | undefined {
    return this.#terms.get(partition)?.runtime;
  }

  /** The error for a partition that has no runtime. */
  errorFor(partition: number): Unavailable {
    // The topic has just been created, and this thread has not received the view change yet.
    if (this.#partitionsCount === 0) return 'coordinator-load-in-progress';
    return this.#unopened.has(partition) ? 'coordinator-not-available' : 'not-coordinator';
  }

  /** Sets the partitions that this shard leads, and calls `start` for each new term. */
  lead(own: readonly LedPartition[], partitionsCount: number, start: (led: LedPartition, log: CoordinatorLog) => R): void {
    this.#partitionsCount = partitionsCount;
    this.#resignAllBut(own);
    for (const led of own) {
      const { partition, handle, leaderEpoch } = led;
      if (this.#terms.has(partition)) continue;
      if (handle < 0) {
        this.#unopened.add(partition);
        continue;
      }
      const log = this.#openLog(handle, leaderEpoch);
      this.#terms.set(partition, { leaderEpoch, log, runtime: start(led, log) });
    }
  }

  close(): void {
    this.#resignAllBut([]);
  }

  #resignAllBut(own: readonly LedPartition[]): void {
    const epochs = new Map(own.map(({ partition, leaderEpoch }) => [partition, leaderEpoch]));
    this.#unopened.clear();
    for (const [partition, { leaderEpoch, log, runtime }] of this.#terms) {
      if (epochs.get(partition) === leaderEpoch) continue;
      this.#terms.delete(partition);
      runtime.close();
      log.close();
    }
  }
}
