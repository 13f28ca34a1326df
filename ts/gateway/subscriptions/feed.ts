import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, PartitionOffsets, ReadResult, Tail } from '../../model/ports.js';
import type { Frame } from '../frame.js';
import { hasAdvanced, offsetsOf, visibleEndOf } from '../isolation.js';
import { remoteShard } from '../leaders.js';
import { hasAborted, withoutAborted } from '../operations/aborted-batches.js';
import type { RoutedPartition } from '../routing.js';
import type { TailFollower } from '../tails.js';
import type { Flow } from './backpressure.js';
import type { Selection } from './filtered/selection.js';
import type { Turns } from './filtered/steps.js';
import type { PushTag } from './framer.js';
import { type LiveReader, LiveSet } from './live-set.js';

/** The interface through which a feed calls its readers. */
export interface FeedMember extends LiveReader {
  readonly flow: Flow;
  /** The next offset that the reader needs. */
  readonly next: Offset;
  /** The offset that the last push ended at, or else the start. It is kept up to date only for a reader with a selection. */
  readonly pushedNext: Offset;
  /** The end of the partition when the reader started, as its leader reported it. */
  readonly startEnd: Offset;
  readonly isolation: Isolation;
  readonly selection: Selection | undefined;
  /** Whether its pushes carry the subscription id, and can therefore not be published to a channel. */
  readonly isTagged: boolean;
  /** Identifies the reader's client for limits: the subject of its token, or else its connection. */
  readonly client: string | Flow;
  /** The request queue of the reader's client. */
  readonly turns: Turns | undefined;
  /** Called when the feed has opened and knows the partition's offsets. */
  onOpened(): void;
  /** Called when the reader is removed from the live set. `next` is the feed's offset at that point. */
  onLeftLive(next: Offset): void;
  /** Called when the log was truncated to `highWatermark`. */
  onTruncated(highWatermark: Offset): void;
  /** Called when a shared feed finds a transaction. A committed reader must leave the feed before this returns. */
  onTransactionFound(): void;
  sendLive(frame: Frame): void;
  /** Sends batches that a grant covers, in a push of the reader's own. */
  sendTagged(batches: Batches, ends: PartitionOffsets): void;
  /** Whether the reader's credit, quota and socket allow a push of selected records of this size. */
  canAccept(size: number): boolean;
  /** Sends selected records to a live reader. Returns false if its credit, quota or socket does not allow that. */
  pushSelected(pushes: readonly Batches[]): boolean;
  /** Charges the reader's share of the time for matching records to its client's `request_percentage`. */
  chargeFiltering(durationMs: number): void;
  advance(): void;
  fail(failure: Failure): void;
}

export interface CatchUpRead extends PartitionOffsets {
  /** The batches of each push. Empty if there is nothing between the reader's offset and the end. */
  readonly pushes: readonly Batches[];
  /** Bytes of records that were decoded to select the ones to send. */
  readonly scannedSize: number;
}

/** The interface through which a reader calls its feed, which is a `Feed` or a `FilteredFeed`. */
export interface ReaderFeed extends TailFollower {
  readonly routed: RoutedPartition;
  readonly isolation: Isolation;
  readonly ends: PartitionOffsets | undefined;
  readonly next: Offset;
  readonly leaderEpoch: number;
  readonly failure: Failure | undefined;
  /** How long the feed has been behind the end of the partition. Only a filtered feed measures that. */
  readonly lagMs?: number;
  /** Below this offset, latest values may come from a log that was already compacted when the feed read it. */
  readonly compactedBelow?: number;
  readonly hasTransactions: boolean;
  readonly isInUse: boolean;
  readonly isClosed: boolean;
  attach(reader: FeedMember): void;
  detach(reader: FeedMember): void;
  /** Whether the reader can neither read nor become live yet. It then calls `waitFor`. */
  mustWait(reader: FeedMember): boolean;
  /** Calls the reader's `advance` when it need not wait any longer. */
  waitFor(reader: FeedMember): void;
  /** Makes the reader live. */
  join(reader: FeedMember): void;
  /** The offset up to which a live reader has been served. */
  positionOf(reader: FeedMember): Offset;
  /** Reads about `sizeMax` bytes to push, at the reader's offset. */
  read(reader: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void;
  /** Sends a live reader what it would otherwise get later. */
  flush?(reader: FeedMember): void;
  /** Cancels the rest of a live reader's grant, and returns its size. */
  takeBackGrant?(reader: FeedMember): number;
  close(): void;
}

export interface FeedPorts {
  /** Builds the push message for these batches. The frame is valid only during the current call. */
  frame(routed: RoutedPartition, batches: Batches, ends: PartitionOffsets, tag?: PushTag): Frame;
  /** Sends the frame to every socket subscribed to the channel. */
  publish(channel: number, frame: Frame): void;
  countPublished(size: number, deliveries: number, pushes: number): void;
  /** If absent, JavaScript publishes all pushes. */
  readonly delegate?: FeedDelegate | undefined;
  readonly frameSizeMax: number;
  /**
   * With up to this many live readers, the feed sends to each directly. That is faster and reveals a full socket
   * immediately.
   */
  readonly directMax: number;
}

/** The isolation level of a feed's readers. A feed with readers of both levels must stop at a transaction. */
export type FeedIsolation = Isolation | 'mixed';

/**
 * Native code that publishes on a feed's behalf while no flow control decision is needed (decision 0024).
 */
export interface FeedDelegate {
  /** The fewest bytes worth delegating. With fewer, the feed would be recalled too soon to pay off. */
  readonly sizeMin: number;
  /** Delegates publishing of up to `size` bytes from offset `next`. Returns false if the feed cannot be delegated now. */
  takeOver(routed: RoutedPartition, channel: number, next: Offset, size: number, isolation: FeedIsolation): boolean;
  /** Ends the delegation and returns its progress, or `undefined` if the feed was not delegated. */
  recall(channel: number): DelegationProgress | undefined;
}

/** The progress that native code made on a delegated feed. */
export interface DelegationProgress extends PartitionOffsets {
  readonly next: Offset;
  /** Bytes of batches published. */
  readonly size: number;
  /** The leader epoch of the last batch published, if there were pushes. */
  readonly leaderEpoch?: number;
  readonly pushes: number;
  readonly deliveries: number;
}

/** Delegation is not worthwhile if the granted bytes cover fewer pushes than this. */
const delegatedPushesMin = 8;

/**
 * Reads the tail of one partition once and publishes it to all live subscribers on this gateway.
 *
 * Everything below `next` has been sent to the readers that were live at the time. A reader that reaches `next` joins the
 * live set. A reader that cannot accept a publish leaves before it and catches up by offset. Each reader therefore gets
 * every batch once and in order, regardless of the others. A feed reads from one replica in one leader epoch. When that ends,
 * it fails, and its readers continue on a new feed.
 *
 * ```text
 * tail with batches at `next`          ─► publish them
 * tail without batches, or too large   ─► read from `next`, then publish
 * ```
 *
 * A partition has up to two feeds. The shared one is `read_uncommitted`. It also serves committed readers,
 * until it finds a transaction that is open or aborted. Before it publishes or skips anything of
 * that transaction, those readers move to the `read_committed` feed, which follows the last stable offset.
 */
export class Feed implements ReaderFeed {
  readonly routed: RoutedPartition;
  readonly isolation: Isolation;
  readonly channel: number;
  /** Native code sees new batches before their tails arrive. */
  readonly isOffsetSource = true;
  readonly #ports: FeedPorts;
  readonly #live = new LiveSet<FeedMember>();
  readonly #members = new Set<FeedMember>();
  /** The live readers that do not follow the channel. */
  readonly #tagged = new Set<FeedMember>();
  /** Readers whose offset is beyond `next`, waiting for the feed to reach it. */
  readonly #ahead = new Set<FeedMember>();
  #next = 0 as Offset;
  #ends: PartitionOffsets | undefined;
  #isReading = false;
  /** Identifies the current read, so that stale results are dropped, such as those of a read started before a truncation. */
  #readNumber = 0;
  /** Whether native code is publishing. The feed must be recalled before its state is read or changed. */
  #isDelegated = false;
  #isFlushScheduled = false;
  /** The offsets that the last recall returned, until a tail has reached them. Older tails may still be on their way. */
  #recalledEnds: PartitionOffsets | undefined;
  /** The leader epoch of the last batch published. */
  #publishedEpoch = -1;
  /** Size of the most recent push. */
  #pushSize = 0;
  /** Why the feed failed to open, or ended. Kept for readers that attach after the others were notified. */
  failure: Failure | undefined;
  isClosed = false;
  /** Whether this is the shared feed and can no longer serve committed readers. */
  hasTransactions = false;

  constructor(routed: RoutedPartition, isolation: Isolation, channel: number, ports: FeedPorts) {
    this.routed = routed;
    this.isolation = isolation;
    this.channel = channel;
    this.#ports = ports;
  }

  /** The partition's offsets, or `undefined` until the feed has opened. */
  get ends(): PartitionOffsets | undefined {
    this.#recall();
    return this.#ends;
  }

  get next(): Offset {
    this.#recall();
    return this.#next;
  }

  /** The route's leader epoch or a later one, because a shard starts a new epoch before the gateway's view shows it. */
  get leaderEpoch(): number {
    return Math.max(this.routed.route.leaderEpoch, this.#publishedEpoch);
  }

  get liveCount(): number {
    return this.#live.count;
  }

  get isInUse(): boolean {
    return this.#members.size > 0;
  }

  close(): void {
    this.isClosed = true;
  }

  get members(): Iterable<FeedMember> {
    return this.#members;
  }

  attach(reader: FeedMember): void {
    this.#members.add(reader);
  }

  detach(reader: FeedMember): void {
    this.leave(reader);
    this.#ahead.delete(reader);
    this.#members.delete(reader);
  }

  join(reader: FeedMember): void {
    this.#recall();
    this.#live.add(reader);
    if (reader.isTagged) this.#tagged.add(reader);
    else reader.flow.socket.follow(this.channel);
  }

  positionOf(): Offset {
    return this.next;
  }

  mustWait(reader: FeedMember): boolean {
    return reader.next > this.next;
  }

  read({ next, flow, isolation }: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void {
    const { calls, route } = this.routed;
    const { canSendFile } = flow.socket;
    calls.call<ReadResult>(
      (port, callback) => port.read(route.handle, next, sizeMax, callback, canSendFile, isolation),
      (stored) => {
        const read = stored.ok ? withoutAborted(stored.value) : stored;
        if (!read.ok) return done(read);
        const { batches } = read.value;
        done(ok({ ...offsetsOf(read.value), pushes: batches === undefined ? [] : [batches], scannedSize: 0 }));
      },
    );
  }

  leave(reader: FeedMember): void {
    if (reader.liveIndex < 0) return;
    this.#recall();
    this.#live.remove(reader);
    this.#unfollow(reader);
  }

  takeBackGrant(reader: FeedMember): number {
    this.#recall();
    return this.#live.takeBackGrant(reader);
  }

  waitFor(reader: FeedMember): void {
    this.#recall();
    this.#ahead.add(reader);
  }

  onOpened(result: Result<PartitionOffsets, Failure>): void {
    if (!result.ok) {
      this.#fail(result.error);
      return;
    }
    this.#ends = result.value;
    this.#next = visibleEndOf(result.value, this.isolation);
    if (hasOpenTransaction(result.value)) this.#onTransactionFound();
    for (const reader of [...this.#members]) reader.onOpened();
  }

  onTail(tail: Tail): void {
    // While the feed is delegated, native code sees new batches itself and requests a recall if it cannot publish them.
    if (this.isClosed || this.#isDelegated) return;
    const { batches, highWatermark, isCommitted = false } = tail;
    if (this.#isOutdated(tail)) return;
    this.#recalledEnds = undefined;
    this.#ends = offsetsOf(tail);
    if (hasOpenTransaction(tail) || (batches !== undefined && !isCommitted)) this.#onTransactionFound();
    if (highWatermark < this.#next) {
      this.#onTruncated(tail);
      return;
    }
    this.#scheduleFlush();
    const end = visibleEndOf(tail, this.isolation);
    const isVisible = isCommitted || this.isolation === 'read_uncommitted';
    if (this.#live.count === 0) this.#skipTo(end);
    else if (this.#isReading || end <= this.#next) return;
    else if (isVisible && batches?.base === this.#next && batches.size <= this.#ports.frameSizeMax) {
      this.#publish(batches);
      this.#readBacklog();
    } else this.#readBacklog();
  }

  #isOutdated(tail: Tail): boolean {
    if (this.#recalledEnds !== undefined && hasAdvanced(this.#recalledEnds, tail)) return true;
    return tail.highWatermark < this.#next && isInCluster(this.routed);
  }

  #onTransactionFound(): void {
    if (this.hasTransactions || this.isolation === 'read_committed') return;
    this.hasTransactions = true;
    for (const reader of [...this.#members]) reader.onTransactionFound();
  }

  #recall(): void {
    if (!this.#isDelegated) return;
    this.#isDelegated = false;
    const progress = this.#ports.delegate?.recall(this.channel);
    if (progress === undefined) return;
    const { next, size, pushes, deliveries } = progress;
    this.#live.onPublished(size);
    this.#next = next;
    this.#ends = offsetsOf(progress);
    this.#recalledEnds = this.#ends;
    // The shard may have sent no tail for batches that native code had yet to publish.
    if (next < this.#end) this.#scheduleFlush();
    if (pushes === 0) return;
    this.#pushSize = size / pushes;
    this.#publishedEpoch = progress.leaderEpoch ?? this.#publishedEpoch;
    this.#ports.countPublished(size, deliveries, pushes);
  }

  /** Called when native code is running out of granted bytes or cannot continue. */
  onRecallRequested(): void {
    this.#recall();
    this.#scheduleFlush();
  }

  /**
   * Publishes any backlog and then tries to delegate the feed. Runs in a microtask, because the current caller may still
   * need the feed's state.
   */
  #scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#ports.delegate === undefined) return;
    this.#isFlushScheduled = true;
    queueMicrotask(() => {
      this.#isFlushScheduled = false;
      if (this.isClosed || this.#isDelegated) return;
      this.#readBacklog();
      this.#tryDelegate();
    });
  }

  #tryDelegate(): void {
    const { delegate } = this.#ports;
    if (delegate === undefined || this.#live.count === 0 || this.#ahead.size > 0 || this.#tagged.size > 0) return;
    if (this.#isReading || this.#next !== this.#end) return;
    // With so many readers that each gets only a small grant, the feed would be recalled after every push.
    const sizeMin = 2 * delegate.sizeMin;
    const size = this.#live.grantAhead(sizeMin);
    if (size < sizeMin || size < this.#pushSize * delegatedPushesMin) return;
    const isMixed = this.isolation === 'read_uncommitted' && !this.hasTransactions;
    this.#isDelegated = delegate.takeOver(this.routed, this.channel, this.#next, size, isMixed ? 'mixed' : this.isolation);
  }

  #unfollow(reader: FeedMember): void {
    if (!this.#tagged.delete(reader) && !reader.flow.isClosed) reader.flow.socket.unfollow(this.channel);
  }

  #fail(failure: Failure): void {
    this.failure = failure;
    this.#dropRead();
    for (const reader of [...this.#members]) reader.fail(failure);
  }

  /** Moves the feed up to `next` without publishing. Readers that return later catch up by reading. */
  // A read in flight must be dropped. Consider this sequence:
  // 1. The last live reader leaves while a read is in flight.
  // 2. A tail arrives and, with no live readers, the feed skips to its end.
  // 3. A new reader joins there.
  // 4. The read completes. Publishing it would send that reader old batches and move the feed backwards.
  #skipTo(next: Offset): void {
    this.#dropRead();
    this.#next = Math.max(this.#next, next) as Offset;
    this.#wakeAhead();
  }

  #publish(batches: Batches): void {
    const { size } = batches;
    this.#pushSize = size;
    this.#publishedEpoch = batches.leaderEpoch;
    const from = this.#next;
    const leaving = this.#live.prepare(size);
    for (const reader of leaving) this.#unfollow(reader);
    this.#next = batches.next;
    if (this.#live.count > 0) this.#send(batches);
    this.#live.onPublished(size);
    for (const reader of leaving) reader.onLeftLive(from);
    this.#wakeAhead();
  }

  #send(batches: Batches): void {
    const ends = this.#ends as PartitionOffsets;
    const frame = this.#ports.frame(this.routed, batches, ends);
    this.#ports.countPublished(batches.size, this.#live.count, 1);
    // A send can make another reader of the same connection live, after these batches.
    const tagged = this.#tagged.size === 0 ? [] : [...this.#tagged];
    if (this.#live.count - tagged.length > this.#ports.directMax) this.#ports.publish(this.channel, frame);
    else for (const reader of [...this.#live.readers]) if (!reader.isTagged) reader.sendLive(frame);
    for (const reader of tagged) reader.sendTagged(batches, ends);
  }

  #wakeAhead(): void {
    if (this.#ahead.size === 0) return;
    for (const reader of [...this.#ahead]) {
      if (reader.next > this.#next) continue;
      this.#ahead.delete(reader);
      reader.advance();
    }
  }

  #dropRead(): void {
    this.#readNumber += 1;
    this.#isReading = false;
  }

  /** Reads and publishes the stored batches that have not been published yet, one read at a time. */
  #readBacklog(): void {
    // The offsets may have come from a recall, which cannot move readers itself.
    if (this.#ends !== undefined && hasOpenTransaction(this.#ends)) this.#onTransactionFound();
    if (this.#isReading || this.isClosed || this.#next >= this.#end) return;
    if (this.#live.count === 0) {
      this.#skipTo(this.#end);
      return;
    }
    // Only a committed read tells the shared feed of an aborted transaction.
    const isolation = this.hasTransactions ? 'read_uncommitted' : 'read_committed';
    this.#isReading = true;
    const number = ++this.#readNumber;
    const { calls, route } = this.routed;
    calls.call<ReadResult>(
      (port, done) => port.read(route.handle, this.#next, this.#ports.frameSizeMax, done, false, isolation),
      (result) => this.#onRead(number, isolation, result),
    );
  }

  /** The offset up to which the feed may publish. */
  get #end(): Offset {
    return this.#ends === undefined ? this.#next : visibleEndOf(this.#ends, this.isolation);
  }

  #onRead(number: number, isolation: Isolation, result: Result<ReadResult, Failure>): void {
    if (result.ok && (hasAborted(result.value) || hasOpenTransaction(result.value))) this.#onTransactionFound();
    if (number !== this.#readNumber || this.isClosed) return;
    this.#isReading = false;
    const visible = result.ok && this.isolation === 'read_committed' ? withoutAborted(result.value) : result;
    const read = visible.ok && visible.value.logStart <= this.#next ? visible.value : undefined;
    if (read === undefined) this.#removeAllLive();
    else if (read.batches === undefined) this.#skipTo(visibleEndOf(read, isolation));
    else this.#publish(read.batches);
    this.#readBacklog();
    this.#scheduleFlush();
  }

  /** Removes all live readers after the shared read failed. Each then reads on its own and reports the error to its client. */
  #removeAllLive(): void {
    const from = this.#next;
    const leaving = [...this.#live.readers];
    for (const reader of leaving) this.leave(reader);
    this.#skipTo(this.#end);
    for (const reader of leaving) reader.onLeftLive(from);
  }

  #onTruncated(ends: PartitionOffsets): void {
    const from = this.#next;
    this.#dropRead();
    const live = [...this.#live.readers];
    for (const reader of live) this.leave(reader);
    this.#next = visibleEndOf(ends, this.isolation);
    for (const reader of live) reader.onLeftLive(from);
    for (const reader of [...this.#members]) reader.onTruncated(ends.highWatermark);
    this.#wakeAhead();
  }
}

/**
 * In a cluster only a change of leader truncates a log, and that ends the feed. A tail that seems to go back was just overtaken by a
 * read.
 */
export function isInCluster({ route }: RoutedPartition): boolean {
  return route.shard === remoteShard || route.replicas.length > 1;
}

function hasOpenTransaction({ lastStable, highWatermark }: PartitionOffsets): boolean {
  return lastStable < highWatermark;
}
