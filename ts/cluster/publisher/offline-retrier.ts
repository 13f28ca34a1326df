import type { Clock } from '@millrace/common/clock';
import { retryOf } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { HostResult } from '../../model/assignment.js';

/** Bounds of the retry delay, which doubles after each failed attempt. */
const retryMinMs = 1000;
const retryMaxMs = 60_000;

/**
 * Retries partitions that a shard (a data thread's store) could not create or change because of a transient error, usually a full
 * disk. They are sent to the shard again with backoff, and immediately when disk space returns. Partitions with other errors stay
 * offline until the next start.
 */
export class OfflinePartitionRetrier {
  readonly #clock: Clock;
  readonly #assign: (names: readonly PartitionName[]) => void;
  readonly #partitions = new Map<TopicId, Set<number>>();
  #waitMs = retryMinMs;
  #attemptedMs = Number.NEGATIVE_INFINITY;
  #cancel: (() => void) | undefined;

  /** `assign` sends the partitions to their shards again. The results come back through `track`. */
  constructor(clock: Clock, assign: (names: readonly PartitionName[]) => void) {
    this.#clock = clock;
    this.#assign = assign;
  }

  track(track: HostResult): void {
    if (!('failure' in track) || track.isRemoval === true || retryOf(track.failure) !== 'later') return;
    const partitions = this.#partitions.get(track.topicId) ?? new Set();
    this.#partitions.set(track.topicId, partitions.add(track.partition));
    this.#cancel ??= this.#clock.after(this.#waitMs, () => this.#attempt());
  }

  /** Retries now because disk space is available again, unless the last attempt was very recent. */
  onDiskSpaceAvailable(): void {
    if (this.#cancel !== undefined && this.#clock.monotonicMs() - this.#attemptedMs >= retryMinMs) this.#attempt();
  }

  #attempt(): void {
    this.stop();
    const now = this.#clock.monotonicMs();
    // Reset the backoff after a long period without failures.
    const isConsecutive = now - this.#attemptedMs <= 2 * this.#waitMs;
    this.#waitMs = isConsecutive ? Math.min(2 * this.#waitMs, retryMaxMs) : retryMinMs;
    this.#attemptedMs = now;
    const names = [...this.#partitions].flatMap(([topicId, partitions]) =>
      [...partitions].map((partition) => ({ topicId, partition })),
    );
    this.#partitions.clear();
    this.#assign(names);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
