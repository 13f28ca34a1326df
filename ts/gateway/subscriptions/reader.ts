// One partition of one WebSocket subscription. subscription.ts creates a `Reader` for each.
//
// The records are pushed by a *cursor* in native code, which takes them from the partition's *feed*: the recent batches, which
// all subscribers on this thread share (feed.ts). A cursor stops when its next batch is not in memory. Its reader then makes a
// *catch-up read* from the log, sends the result, and starts the cursor again:
//
//   waiting-for-leader ──► starting ──► idle ──► running ──► queued ──► reading ──► idle …
//
// Say the cursor is at offset 100, and memory has the batches from 900 on. The reader reads and sends from 100, in as many
// reads as the client's quotas and *credit*, the bytes that it is ready to receive, require. From 900 on, the cursor runs
// without it.
//
// The *view* is this gateway's copy of the cluster's metadata. A *divergence* tells the client that its offset is no longer in
// the log, and where it continues.

import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import { errorRow, type Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { type Isolation, type Offset, type ReadEpoch, withRead } from '@millrace/protocol/offset';
import type { PartitionDescription, PartitionOffsets, TopicRoute } from '../../model/ports.js';
import type { CursorEvent, CursorPosition } from '../../native/cursors.js';
import type { CancelHandle } from '../partitions/call-queue.js';
import { isAtFollower } from '../partitions/follower-reads.js';
import { hasAdvanced, visibleEndOf } from '../partitions/isolation.js';
import { isLeaderFailure } from '../partitions/leader-waits.js';
import { mustWait, remoteShard, waitKeyOf } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import {
  type Divergence,
  findStart,
  findStartAtLeader,
  isStartWithin,
  type ResolvedStart,
  readableEndOf,
  type Start,
} from '../partitions/start.js';
import type { Deadline } from '../requests/deadlines.js';
import type { CatchUpReader, Flow } from './backpressure.js';
import type { CursorEventTarget } from './cursors.js';
import { batchesOf, type CatchUpRead, type Feed, type FeedMember } from './feed.js';
import type { Outlet } from './outlet.js';
import type { Push, SubscriptionsPorts } from './ports.js';
import type { Selection } from './selection.js';
import type { StepQueue } from './steps.js';

type State =
  /** Without a feed, waiting for the partition to have a leader that can be reached. */
  | 'waiting-for-leader'
  /** Resolving its start offset. */
  | 'starting'
  /** Its cursor has stopped, and waits for the socket, the quota, the feed, or the subscribe response. */
  | 'idle'
  | 'running'
  /** Queued for a catch-up read. */
  | 'queued'
  | 'reading'
  /**
   * Backing off after a failed read. Only the retry timer wakes it; otherwise it would retry whenever other readers are
   * woken.
   */
  | 'backing-off'
  /** Its offset was out of range, and it is looking up the log's current offsets. */
  | 'out-of-range'
  | 'closed';

const retryMs = 100;
const noHistory = { from: 0 as Offset, until: 0 as Offset };

/**
 * Maximum retries of errors that need fresh metadata. A shard learns of a topic change before this gateway's cluster view
 * does, and the retries give the view time to catch up.
 */
const refreshesMax = 50;

/** The most bytes that a Push message adds to its batches. */
const frameOverhead = 112;

/** The interface through which readers call their subscription. */
export interface ReaderOwner {
  /** Its id in native code, which keeps its credit. */
  readonly nativeId: number;
  readonly flow: Flow;
  readonly outlet: Outlet;
  readonly isolation: Isolation;
  readonly selection: Selection | undefined;
  readonly stepQueue: StepQueue | undefined;
  /** Whether the subscribe response has been sent, so that pushes may follow. */
  readonly isStarted: boolean;
  push(push: Push): void;
  onStarted(reader: Reader, divergence: Divergence | undefined): void;
  onWaitingForLeader(failure: Failure): void;
  onFailed(reader: Reader, failure: Failure): void;
  notifyDivergence(reader: Reader, divergence: Divergence): void;
}

/**
 * Makes the decisions for one native cursor, which delivers one partition of one subscription: where it starts, which replica it
 * follows, and what happens after an error. When the cursor finds no batches in memory, the reader reads the log for it.
 *
 * It reads from this node's replica if that is in sync, and otherwise from the leader. When its feed ends, it
 * starts again from its position, as a client would with a resume token.
 */
export class Reader implements FeedMember, CatchUpReader, CursorEventTarget, Deadline {
  readonly subscription: ReaderOwner;
  readonly flow: Flow;
  readonly partition: number;
  #topic: Pick<TopicRoute, 'name' | 'topicId'>;
  #attachedFeed: Feed | undefined;
  readonly #ports: SubscriptionsPorts;
  #state: State = 'waiting-for-leader';
  #leaderWait: CancelHandle | undefined;
  /** Where the reader starts once it has a feed. Cleared when that has been resolved to an offset. */
  #start: Start | undefined;
  /**
   * How many metadata syncs, which bring the view up to date, had begun when `#start` was set. The start may come from a leader
   * epoch that the view did not show then. So it counts as missing from the log only once a later sync has succeeded.
   */
  #syncMark: number;
  #isResolvingStart = false;
  /**
   * Detects a truncation when the reader starts again on another feed (KIP-320). It is a leader epoch in whose log everything
   * below `next` was committed, and may be later than that of the last batch read. Say the reader has read up to offset 100,
   * from batches of epoch 3, under the leader of epoch 4. This is then 4. In the log of any later leader that has those
   * records, epoch 4 ends at or above 100, so no truncation is reported.
   */
  #leaderEpoch: number | undefined;
  // The last few leader epochs of the batches read. They locate a truncation if an unclean election has lost a whole epoch.
  #epochs: readonly ReadEpoch[] | undefined;
  /** The partition's offsets when the reader last started. */
  #startEnds: PartitionOffsets | undefined;
  /**
   * The next offset to read, and the offset after the last batch that was pushed. They differ once records have been passed over,
   * as by a filter. Both are out of date while the cursor runs.
   */
  #next = 0 as Offset;
  #pushedNext = 0 as Offset;
  cursor = 0;
  history = noHistory;
  /** The size that the cursor has asked to read. */
  #readSize = 0;
  sizeMin = 0;
  // Raised by each read and by leaving a feed, so that a callback can tell that its result is no longer wanted.
  #readNumber = 0;
  #refreshes = 0;

  constructor(subscription: ReaderOwner, topic: TopicRoute, partition: number, start: Start, ports: SubscriptionsPorts) {
    this.subscription = subscription;
    this.flow = subscription.flow;
    this.partition = partition;
    this.#topic = topic;
    this.#start = start;
    this.#ports = ports;
    this.#syncMark = ports.leaders.syncMark;
  }

  get #feed(): Feed {
    assert(this.#attachedFeed !== undefined, () => `a reader that is ${this.#state} has no feed`);
    return this.#attachedFeed;
  }

  get topicId(): TopicId {
    return this.#topic.topicId;
  }

  get selection(): Selection | undefined {
    return this.subscription.selection;
  }

  get #isFiltered(): boolean {
    return this.subscription.selection !== undefined;
  }

  get stepQueue(): StepQueue | undefined {
    return this.subscription.stepQueue;
  }

  /** The end of the partition when the reader last started. */
  get #startEnd(): Offset {
    return this.#startEnds === undefined ? this.#next : visibleEndOf(this.#startEnds, this.subscription.isolation);
  }

  /** The newest known offsets of the partition. `undefined` if the reader has never reached its leader. */
  get ends(): PartitionOffsets | undefined {
    const current = this.#attachedFeed?.ends;
    const atStart = this.#startEnds;
    // The feed may not have reached the offsets that the leader reported at the start.
    return current === undefined || (atStart !== undefined && hasAdvanced(atStart, current)) ? atStart : current;
  }

  /** Where the reader will start. `undefined` while it is running. */
  get start(): Start | undefined {
    return this.#start;
  }

  /** The offset at which the cursor last started or stopped. */
  get next(): Offset {
    return this.#next;
  }

  /** Attaches to the partition's feed, or waits for a leader. */
  open(): void {
    if (this.#state !== 'waiting-for-leader') return;
    const found = this.#findReplica();
    if (found.ok) this.#attach(this.#ports.acquire(found.value, this.subscription.isolation, this.#isFiltered));
    else this.fail(found.error);
  }

  #findReplica(): Result<RoutedPartition, Failure> {
    return this.#ports.findReplica(this.#topic.name, this.partition);
  }

  #attach(feed: Feed): void {
    this.#attachedFeed = feed;
    this.#state = 'starting';
    feed.attach(this);
    this.onOpened();
  }

  /** Called once the feed knows the partition's offsets, so that the start offset can be resolved. */
  onOpened(): void {
    if (this.#state !== 'starting') return;
    const { ends, failure, routed } = this.#feed;
    if (failure !== undefined) {
      this.fail(failure);
      return;
    }
    const start = this.#start;
    if (start === undefined || this.#isResolvingStart || ends === undefined || this.#feed.isAwaitingRole) return;
    this.#isResolvingStart = true;
    const number = this.#readNumber;
    const checkView = this.#ports.leaders.viewCheck(this.#syncMark);
    const lookup = { routed, start, isolation: this.subscription.isolation, checkView };
    // A new subscriber must learn of every record that was acknowledged before it came. The high watermark that a follower or a
    // feed of another node's partition knows lags behind the leader's, so the leader is asked. A reader that only resumes
    // within the known offsets does not need that.
    const mayLag = isAtFollower(routed) || (routed.route.shard === remoteShard && this.#feed.isNative);
    const needsLeader = mayLag && !(this.subscription.isStarted && isStartWithin(start, ends));
    const done = (result: Result<ResolvedStart, Failure>, log?: PartitionDescription) => {
      if (number !== this.#readNumber) return;
      this.#isResolvingStart = false;
      if (result.ok) this.#onStart(start, result.value, log);
      else this.fail(result.error);
    };
    if (needsLeader) findStartAtLeader(this.#ports.leaders, lookup, done);
    else findStart(lookup, ends, done);
  }

  #onStart(start: Start, { offset, divergence }: ResolvedStart, log: PartitionDescription | undefined): void {
    const ends = log ?? this.#feed.ends;
    // The replica may already be in a later leader epoch than the view shows. The start may then lie beyond the end of the
    // view's epoch, and would later look truncated, so the higher epoch is used.
    const current = Math.max(this.#feed.routed.route.leaderEpoch, log?.leaderEpoch ?? -1);
    // An offset that the client gave may be above this leader's high watermark, and is then not known to be in its log.
    const given = start.at === 'position' ? start.position.leaderEpoch : undefined;
    const isGiven = divergence === undefined && (start.at === 'position' || start.at === 'offset');
    this.#leaderEpoch = isGiven && offset > (ends?.highWatermark ?? 0) ? given : current;
    this.#epochs = start.at === 'position' && (isGiven || divergence?.kind === 'truncated') ? start.position.epochs : undefined;
    const suspendedAt = this.#next;
    this.#start = undefined;
    this.#startEnds = ends;
    this.#next = offset;
    if (!this.subscription.isStarted && this.selection?.sampleMs) this.history = { from: offset, until: this.#startEnd };
    if (!this.subscription.isStarted || offset !== suspendedAt) this.#pushedNext = offset;
    this.#state = 'idle';
    const { cursors } = this.#ports;
    this.cursor = cursors.newId(this);
    cursors.native.openCursor(this.cursor, this.subscription.nativeId, this.#feed.id, this.#startEnd);
    this.subscription.onStarted(this, divergence);
  }

  /** Starts the cursor if it has stopped. If the reader is blocked, whatever unblocks it calls this again. */
  advance(): void {
    if (this.#state !== 'idle' || !this.subscription.isStarted || this.flow.isClosed || this.flow.isBlocked) return;
    if (!this.#mayPush()) return;
    this.#state = 'running';
    this.#ports.cursors.change().startCursor(this.cursor, this.#next, this.#pushedNext);
  }

  #mayPush(): boolean {
    return this.flow.quota?.mayPush(this.#isFiltered) !== false;
  }

  flush(): void {
    if (this.#state === 'running' && this.#isFiltered) this.#ports.cursors.change().flushCursor(this.cursor);
  }

  onEvent({ position, value, push }: CursorEvent): void {
    const { routed } = this.#feed;
    if (push !== undefined)
      this.subscription.push({ batches: batchesOf(push), routed, ends: { highWatermark: push.highWatermark as Offset } });
    if (position === undefined) return;
    this.#onStopped(position);
    this.#state = 'queued';
    this.#readSize = value;
    this.#ports.readScheduler.request(this.flow, this);
  }

  #onStopped({ next, pushedNext, leaderEpoch }: CursorPosition): void {
    if (next > this.#next) this.#raiseEpoch(leaderEpoch);
    this.#next = next as Offset;
    this.#pushedNext = pushedNext as Offset;
  }

  // Catch-up reads.

  needsRead(): boolean {
    return this.#state === 'queued';
  }

  sizeWanted(): number {
    return this.#mayPush() ? this.#sizeAllowed + frameOverhead : 0;
  }

  get #sizeAllowed(): number {
    return Math.min(this.#readSize, this.flow.quota?.pushSizeMax ?? Number.POSITIVE_INFINITY);
  }

  read(granted: number): void {
    this.#state = 'reading';
    this.sizeMin = 0;
    const number = ++this.#readNumber;
    this.#feed.readFor(this, Math.max(1, Math.min(this.#sizeAllowed, granted - frameOverhead)), (result) =>
      this.#onRead(number, result),
    );
  }

  #endRead(sentSize: number): void {
    this.#state = 'idle';
    this.#ports.cursors.change().endRead(this.cursor, sentSize);
  }

  #onRead(number: number, result: Result<CatchUpRead, Failure>): void {
    const isWanted = () => number === this.#readNumber;
    const sentSize = result.ok && isWanted() ? this.#deliver(result.value) : 0;
    if (result.ok && sentSize === 0) for (const batches of result.value.pushes) batches.file?.release();
    // The read's memory and its place in the scheduler are given back first, so that neither is held while a failure is
    // handled.
    this.#ports.sendBudget.endRead(this.flow);
    this.#ports.sendBudget.refresh(this.flow);
    this.#ports.readScheduler.readEnded(this.flow);
    if (!isWanted()) return;
    this.#endRead(sentSize);
    if (result.ok) this.advance();
    else this.#onReadFailed(result.error);
  }

  /** Returns the bytes sent. */
  #deliver(read: CatchUpRead): number {
    const { pushes, logStart, scannedSize } = read;
    const { routed } = this.#feed;
    const last = pushes.at(-1);
    const size = pushes.reduce((sum, batches) => sum + batches.size, 0);
    const framedSize = size + pushes.length * frameOverhead;
    this.#refreshes = 0;
    this.#raiseEpoch(last?.leaderEpoch);
    if (logStart > this.#next) this.#onBelowLogStart(logStart);
    // There are no batches between the reader's offset and the end.
    else if (last === undefined) this.#next = Math.max(this.#next, visibleEndOf(read, this.subscription.isolation)) as Offset;
    // The batches exceed what was reserved for them in the memory budget for unsent data, which has no more. They are dropped,
    // and read again once the budget can cover them.
    else if (!this.#ports.sendBudget.tryExtendRead(this.flow, framedSize)) this.sizeMin = framedSize;
    else {
      this.#ports.countCaughtUp(size);
      this.#ports.sendBudget.endRead(this.flow);
      this.#next = last.next;
      this.#pushedNext = last.next;
      this.flow.quota?.chargeSent(size, scannedSize);
      for (const batches of pushes) this.subscription.push({ batches, routed, ends: read });
      return size;
    }
    return 0;
  }

  #onReadFailed(failure: Failure): void {
    if (failure.error === 'offset-out-of-range') this.#handleOutOfRange();
    else if (failure.error === 'remote-read-pending') this.#pause(0);
    else if (isAtFollower(this.#feed.routed) && failure.error !== 'overloaded') {
      // The leader may be able to read what this replica cannot.
      if (!isLeaderFailure(failure)) this.#ports.followerReads.avoid(this.#feed.routed);
      this.#waitForLeader(failure);
    } else if (isLeaderFailure(failure) || !this.#mayRetry(failure)) this.fail(failure);
    else this.#pause();
  }

  #pause(delayMs = retryMs): void {
    this.#state = 'backing-off';
    this.#ports.deadlines.add(delayMs, this);
  }

  #mayRetry({ error }: Failure): boolean {
    const { retry } = errorRow(error);
    if (retry === 'later') return true;
    this.#refreshes += 1;
    return retry === 'refresh' && this.#refreshes <= refreshesMax;
  }

  onDeadline(): void {
    if (this.#state !== 'backing-off') return;
    this.#state = 'idle';
    this.advance();
  }

  /** Handles an out-of-range offset, caused by retention overtaking the reader or by log truncation. */
  #handleOutOfRange(): void {
    this.#state = 'out-of-range';
    const number = this.#readNumber;
    const { routed } = this.#feed;
    const { calls, route } = routed;
    calls.describe(route.handle, (result) => {
      if (this.#state !== 'out-of-range' || number !== this.#readNumber) return;
      if (!result.ok) return this.fail(result.error);
      this.#state = 'idle';
      this.#resumeWithin(result.value, readableEndOf(routed, result.value));
    });
  }

  #resumeWithin({ logStart, highWatermark }: PartitionOffsets, end: Offset): void {
    const requested = this.#next;
    if (requested < logStart) this.#onBelowLogStart(logStart);
    else if (requested > end) this.#moveTo({ kind: 'truncated', requested, offset: highWatermark });
    else this.#pause();
    this.advance();
  }

  /** Only the leader may declare records gone. A follower can trim its log before it learns that the topic is tiered. */
  #onBelowLogStart(logStart: Offset): void {
    const { routed } = this.#feed;
    if (isAtFollower(routed)) {
      this.#ports.followerReads.avoid(routed);
      this.#waitForLeader({ error: 'not-leader' });
    } else this.#moveTo({ kind: 'offset-out-of-range', requested: this.#next, offset: logStart });
  }

  #moveTo(divergence: Divergence): void {
    this.#next = divergence.offset;
    this.subscription.notifyDivergence(this, divergence);
  }

  /** Restarts from the beginning after the topic was recreated. */
  restart(topic: TopicRoute): void {
    if (this.#state === 'closed') return;
    this.#leaveFeed('waiting-for-leader');
    this.#topic = topic;
    this.#start = { at: 'beginning' };
    this.open();
  }

  /** Ends the reader, unless another attempt or another leader may succeed. */
  fail(failure: Failure): void {
    if (this.#state === 'closed') return;
    if (isLeaderFailure(failure) || (failure.error === 'overloaded' && this.subscription.isStarted)) {
      this.#waitForLeader(failure);
      return;
    }
    this.close();
    this.subscription.onFailed(this, failure);
  }

  #waitForLeader(failure: Failure): void {
    const { leaders } = this.#ports;
    const { name } = this.#topic;
    this.#suspend();
    const resume = () => {
      if (mustWait(this.#findReplica())) return false;
      this.#leaderWait = undefined;
      this.open();
      return true;
    };
    this.#leaderWait = leaders.reads.add(waitKeyOf(name, this.partition), { resume });
    this.subscription.onWaitingForLeader(failure);
  }

  /** Leaves the feed, to start again from the same position on another. */
  #suspend(): void {
    const { topicId } = this.#topic;
    this.#closeCursor();
    if (this.#start === undefined && this.#attachedFeed !== undefined) this.#adoptNextEpoch(this.#attachedFeed.routed);
    if (this.#start === undefined) this.#syncMark = this.#ports.leaders.syncMark;
    this.#start ??= {
      at: 'position',
      position: { topicId, offset: this.#next, leaderEpoch: this.#leaderEpoch, epochs: this.#epochs ?? [] },
    };
    this.#leaveFeed('waiting-for-leader');
  }

  #raiseEpoch(batchEpoch = -1): void {
    this.#epochs = withRead(this.#epochs ?? [], this.#next, batchEpoch);
    this.#leaderEpoch = Math.max(this.#leaderEpoch ?? -1, this.#feed.routed.route.leaderEpoch, batchEpoch);
  }

  /**
   * If the replica that was read leads the next epoch, it still has everything that was read. Native code may have pushed batches
   * of that epoch, and resuming after them with the earlier one would look like a truncation.
   */
  #adoptNextEpoch({ route }: RoutedPartition): void {
    const now = this.#ports.leaders.routing.topic(this.#topic.name)?.partitions[this.partition];
    const isSameReplica = now?.topicId === route.topicId && now.shard === route.shard && now.handle === route.handle;
    if (isSameReplica && this.#leaderEpoch === route.leaderEpoch && now.leaderEpoch === route.leaderEpoch + 1)
      this.#leaderEpoch = now.leaderEpoch;
  }

  #closeCursor(): void {
    const { cursors } = this.#ports;
    const { cursor } = this;
    if (cursor === 0) return;
    const position = cursors.change().closeCursor(cursor);
    this.cursor = 0;
    cursors.forget(cursor);
    if (this.#state !== 'running') return;
    this.#onStopped(position);
    if (!this.subscription.outlet.isNative) for (const event of cursors.pendingPushesOf(cursor)) this.onEvent(event);
  }

  /** A read in flight is discarded. It still releases its scheduler slot when it completes. */
  #leaveFeed(state: 'waiting-for-leader' | 'closed'): void {
    this.#closeCursor();
    const feed = this.#attachedFeed;
    this.#state = state;
    this.#attachedFeed = undefined;
    this.#isResolvingStart = false;
    this.#readNumber += 1;
    this.#leaderWait?.cancel();
    this.#leaderWait = undefined;
    feed?.detach(this);
    if (feed !== undefined) this.#ports.release(feed);
  }

  close(): void {
    if (this.#state !== 'closed') this.#leaveFeed('closed');
  }
}
