import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '../../native/failure.js';
import type { Ack, DataDirectory, LogClock, StoreCounters, Topic } from '../../native/log.js';
import { watchEvent } from '../../native/wakeup.js';
import { Wakeup } from '../../rpc/ring/wakeup.js';
import type { AckLines } from './ack-lines.js';
import { type FeedOwner, ShardFeed, type StopCause } from './shard-feed.js';

export interface SessionOptions {
  readonly topic: Topic;
  /** Number of partitions that batches are distributed over, round-robin. */
  readonly partitions: number;
  readonly shards: number;
  readonly ringCapacity: number;
  readonly clock: LogClock;
  readonly acks: AckLines;
  /** Called once if appending cannot continue. */
  readonly onStop: () => void;
}

interface Target {
  readonly feed: ShardFeed;
  readonly handle: number;
}

/**
 * Appends batches to one topic, running all shards on this thread. Batches are written to rings, the stores are ticked from
 * the event loop, and I/O completions schedule the next tick.
 *
 * Call `close` or `release` when done.
 */
export class AppendSession implements FeedOwner {
  readonly #options: SessionOptions;
  readonly #feeds: ShardFeed[] = [];
  readonly #targets: Target[] = [];
  readonly #wakeup = new Wakeup(() => this.#tick());
  readonly #watches: { close(): void }[] = [];
  #nextTarget = 0;
  #timer: NodeJS.Timeout | undefined;
  #tickWaiters: (() => void)[] = [];
  #stop: StopCause | undefined;

  private constructor(options: SessionOptions) {
    this.#options = options;
  }

  static open(directory: DataDirectory, options: SessionOptions): Result<AppendSession, Failure> {
    const session = new AppendSession(options);
    const opened = session.#open(directory);
    if (opened.ok) return ok(session);
    session.release();
    return opened;
  }

  #open(directory: DataDirectory): Result<void, Failure> {
    const { shards, partitions, topic, ...rest } = this.#options;
    for (let shard = 0; shard < shards; shard++) {
      const feed = ShardFeed.open(directory, shard, { ...rest, owner: this });
      if (!feed.ok) return feed;
      this.#feeds.push(feed.value);
    }
    for (let index = 0; index < partitions; index++) {
      const target = this.#targetOf(directory, topic, index);
      if (!target.ok) return target;
      this.#targets.push(target.value);
    }
    for (const { store } of this.#feeds) {
      this.#watches.push(watchEvent(store.wakeupDescriptor(), () => this.#wakeup.wake()));
    }
    // Schedule a tick so that pending operations, such as new partitions, are submitted even if no input arrives.
    this.#wakeup.wakeLater();
    return ok(undefined);
  }

  #targetOf(directory: DataDirectory, topic: Topic, index: number): Result<Target, Failure> {
    const shard = directory.shardOf(topic.id, index);
    if (!shard.ok) return shard;
    const feed = this.#feeds[shard.value] as ShardFeed;
    // Without a broker, the data directory's incarnation serves as the leader epoch (durability.md rule 15).
    const handle = feed.addPartition(topic, index, directory.report.incarnation);
    return handle.ok ? ok({ feed, handle: handle.value }) : handle;
  }

  /** Why appending stopped, or undefined if it can continue. */
  get stop(): StopCause | undefined {
    return this.#stop;
  }

  /**
   * Appends the lines as one batch to the next partition. If there is no capacity, returns a promise that resolves once the
   * batch is accepted or appending stops.
   */
  append(lines: readonly Uint8Array[]): Promise<void> | undefined {
    const { feed, handle } = this.#targets[this.#nextTarget] as Target;
    this.#nextTarget = (this.#nextTarget + 1) % this.#targets.length;
    const plan = feed.plan(lines);
    const isAccepted = feed.offer(handle, plan);
    this.#wakeup.wakeLater();
    return isAccepted ? undefined : this.#retryUntilAccepted(() => feed.offer(handle, plan));
  }

  async #retryUntilAccepted(offer: () => boolean): Promise<void> {
    do {
      await this.#nextTick();
    } while (this.#stop === undefined && !offer());
    this.#wakeup.wakeLater();
  }

  /** Resolves when all appended batches are acknowledged, or appending stops. */
  async drain(): Promise<void> {
    while (this.#stop === undefined && this.#feeds.some(({ pending }) => pending > 0)) await this.#nextTick();
  }

  /** Resolves after the next tick, which is either already scheduled or triggered by a completion or a deadline. */
  #nextTick(): Promise<void> {
    return new Promise((resolve) => this.#tickWaiters.push(resolve));
  }

  #tick(): boolean {
    let hasMore = false;
    for (const feed of this.#feeds) hasMore = feed.tick() || hasMore;
    this.#options.acks.write();
    this.#scheduleDeadline();
    const waiting = this.#tickWaiters;
    this.#tickWaiters = [];
    for (const resolve of waiting) resolve();
    return hasMore;
  }

  #scheduleDeadline(): void {
    const deadlines = this.#feeds.map(({ store }) => store.deadlineMs).filter((deadline) => deadline !== undefined);
    clearTimeout(this.#timer);
    if (deadlines.length === 0) return;
    const delayMs = Math.max(0, Math.min(...deadlines) - this.#options.clock.monotonicMs());
    this.#timer = setTimeout(() => this.#wakeup.wake(), Math.ceil(delayMs));
  }

  onAck(partition: number, ack: Ack): void {
    this.#options.acks.add(partition, ack);
  }

  onStop(stop: StopCause): void {
    if (this.#stop !== undefined) return;
    this.#stop = stop;
    this.#options.onStop();
  }

  counters(): readonly StoreCounters[] {
    return this.#feeds.map(({ store }) => store.counters());
  }

  /** Checkpoints all shards so that the next start has nothing to replay. Blocks until done. */
  close(): Failure | undefined {
    const failures = this.#feeds.map((feed) => feed.close());
    this.#options.acks.write();
    this.release();
    return failures.find((failure) => failure !== undefined);
  }

  release(): void {
    this.#wakeup.stop();
    clearTimeout(this.#timer);
    for (const watch of this.#watches) watch.close();
    for (const { store } of this.#feeds) store.release();
  }
}
