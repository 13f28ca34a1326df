import type { Failure, PartitionDescription, PartitionEnds, Tail } from '../model/ports.js';
import type { Result } from '../model/result.js';
import type { Served } from './routing.js';

/** Of so many sweeps each looks at its share of the log starts. */
const sharesCount = 10;

/** Somebody who is told how a partition grows. */
export interface TailFollower {
  /** Once, maybe before `follow` returns: where the partition stands. Every tail continues from there. */
  onOpened(ends: Result<PartitionEnds, Failure>): void;
  onTail(tail: Tail): void;
  /** Where the partition stands, of who may know more than it was told: of a partition's followers one at most. */
  readonly ends?: PartitionEnds | undefined;
}

/** One partition's watch, shared by everybody on this gateway. */
class TailWatch {
  readonly served: Served;
  readonly followers = new Set<TailFollower>();
  ends: PartitionEnds | undefined;
  #knowing: TailFollower | undefined;
  /** It outlives as many sweeps without followers. */
  sweepsLeft = 0;
  isOver = false;

  constructor(served: Served) {
    this.served = served;
  }

  add(follower: TailFollower): void {
    this.followers.add(follower);
    if ('ends' in follower) this.#knowing = follower;
  }

  /** False: it does not follow. What it knows stays known. */
  remove(follower: TailFollower): boolean {
    if (!this.followers.delete(follower)) return false;
    if (follower !== this.#knowing) return true;
    this.newestEnds();
    this.#knowing = undefined;
    return true;
  }

  newestEnds(): PartitionEnds | undefined {
    const ends = this.#knowing?.ends;
    if (ends !== undefined && this.ends !== undefined && ends.highWatermark > this.ends.highWatermark) this.ends = ends;
    return this.ends;
  }
}

/** A port has one watcher for each partition and gateway: here everybody else shares it. */
export class Tails {
  readonly #watches = new Map<number, TailWatch>();
  #share = 0;

  get count(): number {
    return this.#watches.size;
  }

  /** Where a partition stands, if it is watched: as of the shard's last turn. */
  ends(served: Served): PartitionEnds | undefined {
    return this.#watches.get(keyOf(served))?.newestEnds();
  }

  /** Nobody else is told of it: who follows may do without being told. */
  hasOneFollower(served: Served): boolean {
    return this.#watches.get(keyOf(served))?.followers.size === 1;
  }

  follow(served: Served, follower: TailFollower): void {
    const key = keyOf(served);
    const known = this.#watches.get(key);
    if (known !== undefined) {
      known.add(follower);
      const ends = known.newestEnds();
      if (ends !== undefined) follower.onOpened({ ok: true, value: ends });
      return;
    }
    const watch = new TailWatch(served);
    watch.add(follower);
    this.#watches.set(key, watch);
    served.calls.call<PartitionEnds>(
      (port, done) => port.watch(served.route.handle, (tail) => this.#onTail(watch, tail), done),
      (result) => this.#onOpened(key, watch, result),
    );
  }

  unfollow(served: Served, follower: TailFollower): void {
    const key = keyOf(served);
    const watch = this.#watches.get(key);
    if (watch?.remove(follower) === true) this.#endIfUnused(key, watch);
  }

  /** As `unfollow`, for who will come back: until the sweep after next the watch goes on, and tells then whether anything is new. */
  pause(served: Served, follower: TailFollower): void {
    const watch = this.#watches.get(keyOf(served));
    if (watch?.remove(follower) === true) watch.sweepsLeft = 2;
  }

  /** Where a partition stands, for who will ask again soon: `ends` goes on to know it, as behind a `pause`. */
  glance(served: Served, done: TailFollower['onOpened']): void {
    const follower: TailFollower = {
      onOpened: (ends) => {
        this.pause(served, follower);
        done(ends);
      },
      onTail: () => undefined,
    };
    this.follow(served, follower);
  }

  /** Once in a while. */
  sweep(): void {
    this.#share = (this.#share + 1) % sharesCount;
    for (const [key, watch] of this.#watches) {
      if (watch.sweepsLeft === 0) continue;
      watch.sweepsLeft -= 1;
      this.#endIfUnused(key, watch);
      if (!watch.isOver && watch.served.route.handle % sharesCount === this.#share) this.#lookAtLogStart(watch);
    }
  }

  /** No tail tells of it where nothing else is new, and who fetches is told what is known here. */
  #lookAtLogStart(watch: TailWatch): void {
    const { calls, route } = watch.served;
    calls.call<PartitionDescription>(
      (port, done) => port.describe(route.handle, done),
      (result) => {
        if (result.ok && watch.ends !== undefined) watch.ends = { ...watch.ends, logStart: result.value.logStart };
      },
    );
  }

  #endIfUnused(key: number, watch: TailWatch): void {
    // While it opens it is kept: the answer ends it, or finds a new follower.
    if (watch.followers.size === 0 && watch.sweepsLeft === 0 && watch.ends !== undefined) this.#end(key, watch);
  }

  #end(key: number, watch: TailWatch): void {
    watch.isOver = true;
    this.#watches.delete(key);
    watch.served.calls.port.unwatch(watch.served.route.handle);
  }

  #onOpened(key: number, watch: TailWatch, result: Result<PartitionEnds, Failure>): void {
    if (!result.ok) {
      watch.isOver = true;
      this.#watches.delete(key);
    } else {
      watch.ends = result.value;
      this.#endIfUnused(key, watch);
    }
    for (const follower of [...watch.followers]) follower.onOpened(result);
  }

  #onTail(watch: TailWatch, tail: Tail): void {
    // Before the answer to `watch` it may be the last tail of an earlier one, or is in the ends that the answer gives: till then nothing is open.
    if (watch.isOver || watch.ends === undefined) return;
    watch.ends = { logStart: tail.logStart, highWatermark: tail.highWatermark };
    for (const follower of [...watch.followers]) follower.onTail(tail);
  }
}

/** No node has more shards. */
const shardsMax = 256;

// A number, as thousands of them are asked for in each fetch of a client that reads as many partitions.
function keyOf({ route }: Served): number {
  return route.handle * shardsMax + route.shard;
}
