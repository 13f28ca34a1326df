import type { TopicId } from '../model/ids.js';
import type { ShardEnd } from '../ring/link/shard-end.js';

export interface PartitionStart {
  readonly handle: number;
  readonly topicId: TopicId;
  readonly index: number;
  readonly leaderEpoch: number;
  readonly logStart: number;
  readonly highWatermark: number;
}

/** One partition that this shard leads. Used only on the shard's thread. */
export class Partition {
  readonly handle: number;
  readonly topicId: TopicId;
  readonly index: number;
  leaderEpoch: number;
  logStart: number;
  /** This node is the only replica, so the high watermark equals the local durable offset. */
  #highWatermark: number;
  /** The watching gateways, each with the offset it was last notified of. */
  readonly #watchers = new Map<ShardEnd, number>();

  constructor({ handle, topicId, index, leaderEpoch, logStart, highWatermark }: PartitionStart) {
    this.handle = handle;
    this.topicId = topicId;
    this.index = index;
    this.leaderEpoch = leaderEpoch;
    this.logStart = logStart;
    this.#highWatermark = highWatermark;
  }

  get highWatermark(): number {
    return this.#highWatermark;
  }

  /**
   * Advances the high watermark. Returns true if it moved and has watchers. The acknowledgement of a duplicate reports an
   * older end offset, which is ignored.
   */
  advance(end: number): boolean {
    if (end <= this.#highWatermark) return false;
    this.#highWatermark = end;
    return this.#watchers.size > 0;
  }

  get watchersCount(): number {
    return this.#watchers.size;
  }

  /** Adds a watcher. It may already be one, if its unwatch request found the ring full and was then no longer wanted. */
  watch(gateway: ShardEnd): void {
    this.#watchers.set(gateway, this.#highWatermark);
  }

  unwatch(gateway: ShardEnd): void {
    this.#watchers.delete(gateway);
  }

  /** Drops all watchers, because the partition is no longer served here. */
  clearWatchers(): void {
    this.#watchers.clear();
  }

  /** The watchers not yet notified of the high watermark, each with the offset it was last notified of. */
  *laggingWatchers(): Generator<readonly [gateway: ShardEnd, from: number], void> {
    for (const [gateway, from] of this.#watchers) if (from < this.#highWatermark) yield [gateway, from];
  }

  markNotified(gateway: ShardEnd): void {
    this.#watchers.set(gateway, this.#highWatermark);
  }
}
