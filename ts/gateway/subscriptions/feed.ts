// A *feed* gets a partition's new batches once, for all WebSocket subscribers on this thread. Each subscriber has a *cursor* in
// native code, which is its position and pushes the batches to it, and a *reader* in TypeScript (reader.ts). A cursor is *live*
// once it has caught up. subscriptions.ts opens a feed for the first reader and closes it after the last.
//
//   opening ──► passing-tails ◄──► native ◄──► awaiting-role          Any state can end in `closed`.
//
// - `passing-tails`: TypeScript gets each *tail*, the shard's notification of new batches, and copies it to native code.
// - `native`: native code, the *fast path*, follows the log by itself.
// - `awaiting-role`: this node's replica is changing between leader and follower, and the feed waits up to 1 s for it.

import type { Clock } from '@millrace/common/clock';
import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, PartitionOffsets, ReadResult, Tail } from '../../model/ports.js';
import type { CursorEvent, CursorPush } from '../../native/cursors.js';
import { withoutAborted } from '../partitions/aborted-batches.js';
import { isAtFollower } from '../partitions/follower-reads.js';
import { offsetsOf } from '../partitions/isolation.js';
import type { KeyReads } from '../partitions/key-reads.js';
import { remoteShard } from '../partitions/leaders.js';
import type { RemoteShardPort } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { TailFollower, Tails } from '../partitions/tails.js';
import type { Flow } from './backpressure.js';
import type { CursorEventTarget, Cursors } from './cursors.js';
import type { Scanner } from './scanner.js';
import type { Selection } from './selection.js';
import type { StepQueue } from './steps.js';

/** The interface through which a feed calls its readers. */
export interface FeedMember {
  readonly flow: Flow;
  /** The id of its native cursor, or 0 before it has started. */
  readonly cursor: number;
  /** The offset at which its cursor has stopped. */
  readonly next: Offset;
  readonly selection: Selection | undefined;
  /**
   * The offsets to which the client's `sampleMs` option applies. Say a reader with that option starts at offset 0 of a log that
   * ends at 500: it gets a sample of 0 to 499, and every record from 500 on. Without the option, the range is empty.
   */
  readonly history: { readonly from: Offset; readonly until: Offset };
  /** The request queue of the reader's client. */
  readonly stepQueue: StepQueue | undefined;
  /** Called when the feed has opened and knows the partition's offsets. */
  onOpened(): void;
  fail(failure: Failure): void;
}

export interface CatchUpRead extends PartitionOffsets {
  /** Empty if there is nothing between the reader's offset and the end. The batches are valid only during the callback. */
  readonly pushes: readonly Batches[];
  /** Bytes of records that were decoded to select the ones to send. */
  readonly scannedSize: number;
}

export interface FeedPorts {
  /** The shard of this thread. */
  readonly shard: number;
  readonly cursors: Cursors;
  readonly tails: Tails;
  readonly scanner: Scanner;
  readonly keyReads: Pick<KeyReads, 'step'>;
  readonly stepQueue: StepQueue;
  readonly clock: Clock;
  readonly pushSizeMax: number;
  /** The open feeds that read from a follower. */
  readonly followerFeeds: Set<Feed>;
  findReplica(topic: string, partition: number): Result<RoutedPartition, Failure>;
  /** Closes the feed unless it is in use. */
  release(feed: Feed): void;
}

/**
 * A partition on another node can be followed in two ways. Native code fetches it on the *replication link* between the two
 * shards, and TypeScript gets its tails on a separate connection. If the leader refuses a native fetch, or the link closes, the
 * feed passes tails for this long before it tries the link again.
 */
const rewatchMs = 1000;
const retryMs = { min: 100, max: 10_000 };

/** How long a feed waits for its replica to serve consumers again. */
const roleWait = { pollMs: 10, msMax: 1000 };

/** Whether the replica is this node's, and only an unclean election can change its committed records. */
const outlastsEpoch = ({ route }: RoutedPartition) => route.shard !== remoteShard && route.replicas.length > 1;

/** Equal on all threads for feeds that read the same log in the same way. */
export function feedName(routed: RoutedPartition, isolation: Isolation, isFiltered: boolean): string {
  const { route } = routed;
  const replica = route.shard === remoteShard ? 'remote' : `${route.shard}/${route.handle}`;
  const epoch = outlastsEpoch(routed) ? `since ${route.uncleanEpoch}` : route.leaderEpoch;
  return `${route.topicId}/${route.partition}/${epoch}/${replica}/${isolation}/${isFiltered}`;
}

/**
 * One partition at one isolation level, as the cursors of this thread follow it. A feed reads from one replica. If that is this
 * node's, it carries on through clean elections, and its readers do nothing. Otherwise an election makes the feed fail, and
 * each reader continues on a new feed.
 *
 * It opens with a *watch*, a request for the partition's tails, which also checks the replica's role, and then lets the fast
 * path follow the log. Until that is possible, for example while the link to the leader connects, it passes each tail on. It
 * also makes the reads that the cursors ask for.
 */
export class Feed implements TailFollower, CursorEventTarget {
  readonly id: number;
  readonly name: string;
  routed: RoutedPartition;
  readonly isolation: Isolation;
  protected readonly ports: FeedPorts;
  protected readonly members = new Set<FeedMember>();
  #state: 'opening' | 'passing-tails' | 'native' | 'awaiting-role' | 'closed' = 'opening';
  /** The high watermark that the watch last reported. */
  #tailEnd = 0;
  #cancelRetry: (() => void) | undefined;
  #rewatchAtMs = Number.NEGATIVE_INFINITY;
  /** Why the feed failed to open, or ended. Kept for readers that attach after the others were notified. */
  failure: Failure | undefined;

  constructor(name: string, routed: RoutedPartition, isolation: Isolation, ports: FeedPorts) {
    this.id = ports.cursors.newId(this);
    this.name = name;
    this.routed = routed;
    this.isolation = isolation;
    this.ports = ports;
    if (isAtFollower(routed)) ports.followerFeeds.add(this);
  }

  /** The partition's offsets, or `undefined` unless the feed is open. */
  get ends(): PartitionOffsets | undefined {
    return this.isOpen ? (this.ports.cursors.native.ends(this.id) as PartitionOffsets) : undefined;
  }

  protected get isOpen(): boolean {
    return this.#state !== 'opening' && this.#state !== 'closed';
  }

  /** Whether the fast path follows the log. `Tails` then does not end the feed. */
  get isNative(): boolean {
    return this.#state === 'native';
  }

  /** While the replica changes its role, the feed's offsets and route may be out of date, so no reader may start. */
  get isAwaitingRole(): boolean {
    return this.#state === 'awaiting-role';
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  get isInUse(): boolean {
    return this.members.size > 0;
  }

  attach(reader: FeedMember): void {
    this.members.add(reader);
  }

  detach(reader: FeedMember): void {
    this.members.delete(reader);
  }

  close(): void {
    const { cursors, tails } = this.ports;
    if (this.isOpen) cursors.change().closeFeed(this.id);
    this.#state = 'closed';
    this.#cancelRetry?.();
    cursors.forget(this.id);
    this.ports.followerFeeds.delete(this);
    tails.unfollow(this.routed, this);
  }

  fail(failure: Failure): void {
    this.failure = failure;
    for (const reader of [...this.members]) reader.fail(failure);
    this.ports.release(this);
  }

  /** Called when the partition's leader, or this replica's role, has changed. */
  onMoved(): void {
    if (this.isNative && outlastsEpoch(this.routed)) this.#awaitRole(this.ports.clock.monotonicMs());
    else if (!this.isAwaitingRole) this.fail({ error: 'not-leader' });
  }

  #awaitRole(sinceMs: number): void {
    const { clock, findReplica } = this.ports;
    const { topic, route } = this.routed;
    const found = findReplica(topic.name, route.partition);
    const logOf = (routed: RoutedPartition) => feedName(routed, this.isolation, false);
    const isSameLog = found.ok && logOf(found.value) === logOf(this.routed);
    this.#state = 'awaiting-role';
    if (isSameLog) {
      this.routed = found.value;
      this.ports.followerFeeds[isAtFollower(this.routed) ? 'add' : 'delete'](this);
      this.#tryFastPath();
    }
    if (this.isNative) for (const reader of [...this.members]) reader.onOpened();
    else if (!isSameLog || clock.monotonicMs() >= sinceMs + roleWait.msMax) this.fail({ error: 'not-leader' });
    else this.#cancelRetry = clock.after(roleWait.pollMs, () => this.#awaitRole(sinceMs));
  }

  onOpened(result: Result<PartitionOffsets, Failure>): void {
    if (this.isClosed) return;
    if (!result.ok) this.fail(result.error);
    else if (this.isOpen) this.onTail(result.value);
    else {
      this.#state = 'passing-tails';
      this.#tailEnd = result.value.highWatermark;
      this.openNative(result.value);
      this.#tryFastPath();
      for (const reader of [...this.members]) reader.onOpened();
    }
    this.#retryFastPath(retryMs.min);
  }

  /** The link to the leader may still be connecting, and a quiet partition has no tail that would cause another attempt. */
  #retryFastPath(delayMs: number): void {
    this.#cancelRetry?.();
    const isWanted = () => this.#state === 'passing-tails' && this.routed.route.shard === remoteShard;
    if (!isWanted() || delayMs > retryMs.max) return;
    this.#cancelRetry = this.ports.clock.after(delayMs, () => {
      if (isWanted()) this.#tryFastPath();
      this.#retryFastPath(2 * delayMs);
    });
  }

  protected get partition() {
    const { topicId, partition, leaderEpoch } = this.routed.route;
    return { topicId, partition, leaderEpoch, isCommitted: this.isolation === 'read_committed' };
  }

  protected openNative(ends: PartitionOffsets): void {
    this.ports.cursors.change().openFeed(this.id, this.partition, ends);
  }

  #tryFastPath(): void {
    const { cursors, tails, clock } = this.ports;
    const { route, calls } = this.routed;
    if (clock.monotonicMs() < this.#rewatchAtMs) return;
    if (route.shard === remoteShard) {
      const leader = (calls.port as RemoteShardPort).linkForFeeds();
      if (leader === undefined || !cursors.change().watchRemote(this.id, this.partition, leader)) return;
    } else if (!cursors.change().watchLocal(this.id, this.partition, route.shard, route.handle)) return;
    this.#state = 'native';
    tails.unfollow(this.routed, this);
  }

  onTail(tail: Tail): void {
    if (this.#state !== 'passing-tails') return;
    const native = this.ports.cursors.change();
    const { route } = this.routed;
    const { batches } = tail;
    // A falling high watermark means that the log was truncated, so the cursors must start again. This is checked only for a
    // local partition with one replica. A replicated log is truncated only by a change of leader, which ends the feed anyway.
    const isSoleReplica = route.shard !== remoteShard && route.replicas.length === 1;
    if (isSoleReplica && tail.highWatermark < this.#tailEnd) {
      native.breakFeed(this.id);
      return;
    }
    this.#tailEnd = tail.highWatermark;
    native.setEnds(this.id, tail);
    if (batches !== undefined && (tail.isCommitted === true || this.isolation === 'read_uncommitted'))
      this.#supply(batches.base, batches);
    this.#tryFastPath();
  }

  /**
   * Copies batches to native code, for all cursors. Those above `pushSizeMax` are left out, and each cursor then reads them
   * from the log for itself.
   */
  #supply(from: Offset, batches: Batches): void {
    if (batches.size <= this.ports.pushSizeMax)
      this.ports.cursors.change().addBatches(this.id, from, batches, Buffer.concat(batches.parts));
  }

  onEvent({ kind, value }: CursorEvent): void {
    if (kind === 'feed-read') this.readForAll(value as Offset);
    else if (kind === 'feed-broken') this.fail({ error: 'not-leader' });
    else if (outlastsEpoch(this.routed)) this.onMoved();
    else if (this.routed.route.shard !== remoteShard) this.ports.cursors.change().breakFeed(this.id);
    else {
      this.#state = 'passing-tails';
      this.#rewatchAtMs = this.ports.clock.monotonicMs() + rewatchMs;
      this.ports.tails.follow(this.routed, this);
    }
  }

  /** Reads the batches that all live cursors need next. */
  protected readForAll(from: Offset): void {
    this.#read(from, this.ports.pushSizeMax, false, (read) => {
      if (!this.isOpen) return;
      if (read.ok && read.value.logStart <= from && read.value.batches !== undefined) this.#supply(from, read.value.batches);
      this.ports.cursors.change().endFeedRead(this.id, !read.ok);
    });
  }

  /** Reads about `sizeMax` bytes to push, at the reader's offset. */
  readFor({ next, flow }: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void {
    this.#read(next, sizeMax, flow.socket.canSendFile, (read) => {
      if (!read.ok) return done(read);
      const { batches } = read.value;
      done(ok({ ...offsetsOf(read.value), pushes: batches === undefined ? [] : [batches], scannedSize: 0 }));
    });
  }

  #read(from: Offset, sizeMax: number, allowsFile: boolean, done: (result: Result<ReadResult, Failure>) => void): void {
    const { calls, route } = this.routed;
    calls.call<ReadResult>(
      (port, callback) => port.read(route.handle, from, sizeMax, callback, allowsFile, this.isolation),
      (stored) => done(stored.ok ? withoutAborted(stored.value) : stored),
    );
  }
}

export function batchesOf({ range, bytes }: CursorPush): Batches {
  const { base, next, leaderEpoch } = range;
  return { base: base as Offset, next: next as Offset, leaderEpoch, parts: [bytes], size: bytes.length };
}
