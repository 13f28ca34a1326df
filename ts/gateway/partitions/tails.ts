// Tells waiting fetches and subscriptions when a partition has new records. A *watch* asks the partition's shard, the thread that
// stores it, for notifications. Each notification is a *tail*: the new offsets, and often the new batches. A *follower* here is a
// listener on a watch, and not a replica.
//
// The gateway calls `sweep` about once a second. A consumer that polls leaves its watch between two fetches, so `pause` keeps the
// watch open for two more sweeps instead of closing and reopening it each time.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionDescription, PartitionOffsets, Tail } from '../../model/ports.js';
import { offsetsOf } from './isolation.js';
import { remoteShard } from './leaders.js';
import type { RoutedPartition } from './routing.js';

/** Each sweep refreshes the log start offset of one in this many watched partitions. */
const logStartRefreshSweeps = 10;

const moved: Failure = { error: 'not-leader' };

/** A listener that is notified when a partition's high watermark or last stable offset advances. */
export interface TailFollower {
  /**
   * Called once with the partition's current offsets, possibly before `follow` returns. All `onTail` calls continue from
   * those offsets. If the watch ends, for example because the partition has a new leader, this is called again with the
   * failure, and the follower no longer follows.
   */
  onOpened(ends: Result<PartitionOffsets, Failure>): void;
  onTail(tail: Tail): void;
}

/** The watch on one partition, shared by all followers on this gateway. */
class TailWatch {
  readonly routed: RoutedPartition;
  readonly followers = new Set<TailFollower>();
  ends: PartitionOffsets | undefined;
  /** The number of sweeps that the watch survives without followers. */
  sweepsLeft = 0;
  isClosed = false;
  /** Set if the partition's route changed while the watch was opening. */
  isStale = false;

  constructor(routed: RoutedPartition) {
    this.routed = routed;
  }
}

/**
 * Fans out partition tail notifications. A shard port allows one watcher per partition and gateway, so all subscriptions
 * and fetches on this gateway share it through this class.
 */
export class Tails {
  readonly #watches = new Map<number, TailWatch>();
  /** The watches that have sweeps left. */
  readonly #paused = new Set<TailWatch>();
  #sweepPhase = 0;

  get count(): number {
    return this.#watches.size;
  }

  /** A watched partition's offsets as of the shard's last tick. `undefined` if it is not watched. */
  ends(routed: RoutedPartition): PartitionOffsets | undefined {
    return this.#watches.get(watchKey(routed))?.ends;
  }

  follow(routed: RoutedPartition, follower: TailFollower): void {
    const key = watchKey(routed);
    const existing = this.#watches.get(key);
    if (existing !== undefined) {
      existing.followers.add(follower);
      const ends = existing.ends;
      if (ends !== undefined) follower.onOpened({ ok: true, value: ends });
      return;
    }
    const watch = new TailWatch(routed);
    watch.followers.add(follower);
    this.#watches.set(key, watch);
    const onEnded = (failure: Failure) => this.#end(key, watch, failure);
    routed.calls.call<PartitionOffsets>(
      (port, done) => port.watch(routed.route.handle, (tail) => this.#onTail(watch, tail), done, onEnded),
      (result) => this.#onOpened(key, watch, result),
    );
  }

  unfollow(routed: RoutedPartition, follower: TailFollower): void {
    const key = watchKey(routed);
    const watch = this.#watches.get(key);
    if (watch?.followers.delete(follower) === true) this.#closeIfUnused(key, watch);
  }

  /**
   * Like `unfollow`, for a follower that will return soon. The watch stays open for two more sweeps, so its offsets are
   * still current when the follower returns.
   */
  pause(routed: RoutedPartition, follower: TailFollower): void {
    const watch = this.#watches.get(watchKey(routed));
    if (watch?.followers.delete(follower) !== true) return;
    watch.sweepsLeft = 2;
    this.#paused.add(watch);
  }

  /**
   * Gets a partition's offsets for a caller that will ask again soon. The watch stays open as after `pause`, so `ends`
   * keeps returning them.
   */
  peek(routed: RoutedPartition, done: TailFollower['onOpened']): void {
    const follower: TailFollower = {
      onOpened: (ends) => {
        this.pause(routed, follower);
        done(ends);
      },
      onTail: () => undefined,
    };
    this.follow(routed, follower);
  }

  /**
   * Called after a change of the cluster's metadata. Ends the watches of local partitions that have a new route or leader
   * epoch.
   */
  endStale(isCurrent: (routed: RoutedPartition) => boolean): void {
    for (const [key, watch] of [...this.#watches]) {
      if (watch.routed.route.shard === remoteShard || isCurrent(watch.routed)) continue;
      if (watch.ends === undefined) watch.isStale = true;
      else this.#end(key, watch, moved);
    }
  }

  /** Called periodically. Closes unused watches and refreshes the log start offsets of paused ones. */
  sweep(): void {
    this.#sweepPhase = (this.#sweepPhase + 1) % logStartRefreshSweeps;
    for (const watch of this.#paused) {
      if (--watch.sweepsLeft === 0) this.#paused.delete(watch);
      if (!watch.isClosed) this.#closeIfUnused(watchKey(watch.routed), watch);
      if (!watch.isClosed && watch.routed.route.handle % logStartRefreshSweeps === this.#sweepPhase) this.#refreshLogStart(watch);
    }
  }

  /**
   * Refreshes the cached log start offset, which fetch responses report. A change to it alone triggers no tail
   * notification.
   */
  #refreshLogStart(watch: TailWatch): void {
    const { calls, route } = watch.routed;
    calls.call<PartitionDescription>(
      (port, done) => port.describe(route.handle, done),
      (result) => {
        if (result.ok && watch.ends !== undefined) watch.ends = { ...watch.ends, logStart: result.value.logStart };
      },
    );
  }

  #closeIfUnused(key: number, watch: TailWatch): void {
    // A watch that is still opening is kept. When the shard responds, it is closed unless it has a follower again.
    if (watch.followers.size === 0 && watch.sweepsLeft === 0 && watch.ends !== undefined) this.#close(key, watch);
  }

  #close(key: number, watch: TailWatch): void {
    watch.isClosed = true;
    this.#watches.delete(key);
    watch.routed.calls.port.unwatch(watch.routed.route.handle);
  }

  #end(key: number, watch: TailWatch, failure: Failure): void {
    if (watch.isClosed) return;
    this.#close(key, watch);
    for (const follower of [...watch.followers]) follower.onOpened(failed(failure));
  }

  #onOpened(key: number, watch: TailWatch, result: Result<PartitionOffsets, Failure>): void {
    if (result.ok && watch.isStale) {
      this.#end(key, watch, moved);
      return;
    }
    if (!result.ok) {
      watch.isClosed = true;
      this.#watches.delete(key);
    } else {
      watch.ends = result.value;
      this.#closeIfUnused(key, watch);
    }
    for (const follower of [...watch.followers]) follower.onOpened(result);
  }

  #onTail(watch: TailWatch, tail: Tail): void {
    // Ignore tails until `watch` has responded. Such a tail either belongs to an earlier watch or is already covered by the
    // offsets in the response.
    if (watch.isClosed || watch.ends === undefined) return;
    watch.ends = offsetsOf(tail);
    for (const follower of [...watch.followers]) follower.onTail(tail);
  }
}

/** Upper bound on the number of shards in a node. */
const shardsMax = 256;

// The key is a number for speed: a fetch of thousands of partitions looks up one key for each.
function watchKey({ route }: RoutedPartition): number {
  return route.handle * (shardsMax + 1) + route.shard - remoteShard;
}
