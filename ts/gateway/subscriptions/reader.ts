import { assert } from '@millrace/common/assert';
import { ok, type Result } from '@millrace/common/result';
import { errorRow, type Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, PartitionDescription, PartitionOffsets, TopicRoute } from '../../model/ports.js';
import type { CancelHandle } from '../call-queue.js';
import type { Deadline } from '../deadlines.js';
import { isAtFollower } from '../follower-reads.js';
import type { Frame } from '../frame.js';
import { hasAdvanced, offsetsOf, visibleEndOf } from '../isolation.js';
import { isLeaderFailure, leaderWaitMs } from '../leader-waits.js';
import { mustWait, waitKeyOf } from '../leaders.js';
import {
  type Divergence,
  findStart,
  findStartAtLeader,
  isStartWithin,
  type ResolvedStart,
  readableEndOf,
  type Start,
} from '../operations/start.js';
import type { RoutedPartition } from '../routing.js';
import type { CatchUpReader, Flow, ReaderKind } from './backpressure.js';
import type { CatchUpRead, FeedMember, ReaderFeed } from './feed.js';
import type { Selection } from './filtered/selection.js';
import type { Turns } from './filtered/steps.js';
import type { Push, SubscriptionsPorts } from './ports.js';

type State =
  /** Without a feed, waiting for the partition to have a leader that can be reached. */
  | 'waiting-for-leader'
  /** Resolving its start offset. */
  | 'starting'
  /** Waiting for credit, for the socket, for the feed, or for the subscribe response to be sent. */
  | 'idle'
  | 'live'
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

/**
 * Maximum retries of errors that need fresh metadata. A shard learns of a topic change before this gateway's cluster view
 * does, and the retries give the view time to catch up.
 */
const refreshesMax = 50;

/**
 * Upper bounds on framing: the bytes that a Push message adds to its batches, and the ratio of message size to batch size
 * for the smallest batch.
 */
const frameOverhead = 112;
const frameFactorMax = 3;

/** The interface through which readers call their subscription. */
export interface ReaderOwner {
  readonly flow: Flow;
  readonly isolation: Isolation;
  readonly selection: Selection | undefined;
  readonly isTagged: boolean;
  readonly client: FeedMember['client'];
  readonly turns: Turns | undefined;
  /** Bytes of credit not yet granted to a reader. Negative after a batch larger than the remaining credit. */
  credit: number;
  /** Whether the subscribe response has been sent, so that pushes may follow. */
  readonly isStarted: boolean;
  readonly readers: readonly Reader[];
  /** The most credit that one live reader may hold for future publishes. */
  readonly advanceCreditMax: number;
  /** Set when a reader takes credit in advance. */
  hasAdvanceCredit: boolean;
  /** Must not be called during a publish. */
  reclaimAdvanceCredit(): void;
  /** Called when a reader found no credit, so that it is woken when some is returned. */
  onStarved(): void;
  onCreditReturned(): void;
  push(push: Push): void;
  onStarted(reader: Reader, divergence: Divergence | undefined): void;
  onWaitingForLeader(failure: Failure): void;
  onFailed(reader: Reader, failure: Failure): void;
  notifyDivergence(reader: Reader, divergence: Divergence): void;
}

/**
 * Delivers one partition of one subscription. It is either live, receiving its feed's publishes, or catching up by reading
 * from its own offset.
 *
 * It reads from this node's replica if that is in sync, and otherwise from the leader. When that or the leader changes, it
 * starts again from its position, as a client would with a resume token.
 */
export class Reader implements FeedMember, CatchUpReader, Deadline {
  readonly subscription: ReaderOwner;
  readonly flow: Flow;
  readonly partition: number;
  #topic: Pick<TopicRoute, 'name' | 'topicId'>;
  #attachedFeed: ReaderFeed | undefined;
  /** A committed reader of all records uses the shared feed until that finds a transaction. */
  #feedIsolation: Isolation;
  readonly #ports: SubscriptionsPorts;
  #state: State = 'waiting-for-leader';
  #leaderWait: CancelHandle | undefined;
  /** Where the reader starts once it has a feed. Cleared when that has been resolved to an offset. */
  #start: Start | undefined;
  /** The value of `Leaders.syncMark` when `start` was set. The start may come from a leader epoch that the view did not show then. */
  #syncMark: number;
  #isResolvingStart = false;
  /**
   * A leader epoch in whose log everything below `next` was committed. It need not be that of the last batch read: a later
   * leader that has all those records ends this epoch at or above `next` too.
   */
  #leaderEpoch: number | undefined;
  /** The partition's offsets when the reader last started. */
  #startEnds: PartitionOffsets | undefined;
  /** As of the time it became live. */
  #kind: ReaderKind = 'sole';
  #next = 0 as Offset;
  pushedNext = 0 as Offset;
  /** Credit reserved for the read in flight. */
  #reserved = 0;
  sizeMin = 0;
  #readNumber = 0;
  #refreshes = 0;
  liveIndex = -1;

  constructor(subscription: ReaderOwner, topic: TopicRoute, partition: number, start: Start, ports: SubscriptionsPorts) {
    this.subscription = subscription;
    this.flow = subscription.flow;
    this.partition = partition;
    this.#topic = topic;
    this.#feedIsolation = subscription.selection === undefined ? 'read_uncommitted' : subscription.isolation;
    this.#start = start;
    this.#ports = ports;
    this.#syncMark = ports.leaders.syncMark;
  }

  get #feed(): ReaderFeed {
    assert(this.#attachedFeed !== undefined, () => `a reader that is ${this.#state} has no feed`);
    return this.#attachedFeed;
  }

  get topicId(): TopicId {
    return this.#topic.topicId;
  }

  get isolation(): Isolation {
    return this.subscription.isolation;
  }

  get selection(): Selection | undefined {
    return this.subscription.selection;
  }

  get isTagged(): boolean {
    return this.subscription.isTagged;
  }

  get client(): FeedMember['client'] {
    return this.subscription.client;
  }

  get turns(): Turns | undefined {
    return this.subscription.turns;
  }

  get startEnd(): Offset {
    return this.#startEnds === undefined ? this.#next : visibleEndOf(this.#startEnds, this.isolation);
  }

  /** The newest known offsets of the partition. `undefined` if the reader has never reached its leader. */
  get ends(): PartitionOffsets | undefined {
    const [feed, atStart] = [this.#attachedFeed, this.#startEnds];
    // A follower may not have reached the offsets that the leader reported at the start.
    const isBehind =
      feed?.ends !== undefined && atStart !== undefined && isAtFollower(feed.routed) && hasAdvanced(atStart, feed.ends);
    return isBehind ? atStart : (feed?.ends ?? atStart);
  }

  /** Where the reader will start. `undefined` while it is running. */
  get start(): Start | undefined {
    return this.#start;
  }

  /** The next offset to deliver. While the reader is live, the feed tracks it. */
  get next(): Offset {
    return this.#state === 'live' ? (Math.max(this.#next, this.#feed.positionOf(this)) as Offset) : this.#next;
  }

  get state(): State {
    return this.#state;
  }

  /** Attaches to the partition's feed, or waits for a leader. */
  open(): void {
    if (this.#state !== 'waiting-for-leader') return;
    const found = this.#findReplica();
    if (found.ok) this.#attach(this.#ports.acquire(found.value, this.#feedIsolation, this.selection !== undefined));
    else this.fail(found.error);
  }

  #findReplica(): Result<RoutedPartition, Failure> {
    const follower = this.#ports.followerReads.findForSubscribers(this.#topic.name, this.partition);
    return follower === undefined ? this.#ports.leaders.find(this.#topic.name, this.partition) : ok(follower);
  }

  #attach(feed: ReaderFeed): void {
    this.#attachedFeed = feed;
    this.#state = 'starting';
    feed.attach(this);
    if (feed.hasTransactions) this.onTransactionFound();
    this.onOpened();
  }

  onTransactionFound(): void {
    if (this.subscription.isolation === this.#attachedFeed?.isolation || this.#attachedFeed === undefined) return;
    this.#feedIsolation = 'read_committed';
    // The new feed opens first, so that the partition stays watched.
    const feed = this.#ports.acquire(this.#feed.routed, this.#feedIsolation, false);
    this.#suspend();
    this.#attach(feed);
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
    if (start === undefined || this.#isResolvingStart || ends === undefined) return;
    this.#isResolvingStart = true;
    const number = this.#readNumber;
    const checkView = this.#ports.leaders.viewCheck(this.#syncMark);
    const lookup = { routed, start, isolation: this.subscription.isolation, checkView };
    const done = (result: Result<ResolvedStart, Failure>, log?: PartitionDescription) => {
      if (number !== this.#readNumber) return;
      this.#isResolvingStart = false;
      if (result.ok) this.#onStart(start, result.value, log);
      else this.fail(result.error);
    };
    // A follower's high watermark lags, and a new subscriber must learn of every record that was acknowledged before it came.
    const needsLeader = isAtFollower(routed) && !(this.subscription.isStarted && isStartWithin(start, ends));
    // Latest values stay in memory after retention has deleted their records, so their reader needs the current log start offset.
    if (needsLeader || (this.selection?.isLatest === true && !isAtFollower(routed)))
      findStartAtLeader(this.#ports.leaders, lookup, done);
    else findStart(lookup, ends, done);
  }

  #onStart(start: Start, { offset, divergence }: ResolvedStart, log: PartitionDescription | undefined): void {
    const ends = log === undefined ? this.#feed.ends : offsetsOf(log);
    // The shard may be ahead of the view, and the start may then lie beyond the end of the view's epoch.
    const current = Math.max(this.#feed.routed.route.leaderEpoch, log?.leaderEpoch ?? -1);
    // An offset that the client gave may be above this leader's high watermark, and is then not known to be in its log.
    const given = start.at === 'position' ? start.position.leaderEpoch : undefined;
    const isGiven = divergence === undefined && (start.at === 'position' || start.at === 'offset');
    this.#leaderEpoch = isGiven && offset > (ends?.highWatermark ?? 0) ? given : current;
    const suspendedAt = this.#next;
    this.#start = undefined;
    this.#startEnds = ends;
    this.#next = offset;
    if (!this.subscription.isStarted || offset !== suspendedAt) this.pushedNext = offset;
    this.#state = 'idle';
    this.subscription.onStarted(this, divergence);
  }

  /** Takes the next possible step. If the reader is blocked, whatever unblocks it calls this again. */
  advance(): void {
    if (this.#state !== 'idle' || !this.subscription.isStarted || this.flow.isClosed || this.flow.isBlocked) return;
    if (!this.#mayPush()) return;
    if (this.subscription.credit <= 0) this.subscription.onStarved();
    else if (this.#feed.mustWait(this)) this.#feed.waitFor(this);
    else if (this.#next >= this.#feed.next) {
      this.#state = 'live';
      this.#raiseEpoch();
      this.#kind = this.subscription.readers.length === 1 ? 'sole' : 'shared';
      if (this.selection === undefined) this.#ports.sendBudget.liveCounts[this.#kind] += 1;
      this.#feed.join(this);
    } else {
      this.#state = 'queued';
      this.#ports.readScheduler.request(this.flow, this);
    }
  }

  // Live delivery.

  /**
   * A reader takes a grant for several publishes at once. Under a quota it cannot, because each publish is charged. A tagged reader
   * does not, because one socket can have thousands.
   */
  get aheadMax(): number {
    if (this.isTagged || this.#quotaSizeMax !== Number.POSITIVE_INFINITY) return 0;
    return Math.floor(
      Math.min(this.#ports.sendBudget.aheadSize(this.#kind) / frameFactorMax, this.subscription.advanceCreditMax),
    );
  }

  #mayPush(): boolean {
    return this.flow.quota?.mayPush(this.selection !== undefined) !== false;
  }

  chargeFiltering(durationMs: number): void {
    this.flow.quota?.chargeFiltering?.(durationMs);
  }

  get #quotaSizeMax(): number {
    return this.flow.quota?.pushSizeMax ?? Number.POSITIVE_INFINITY;
  }

  renew(unused: number, size: number): number {
    const { subscription } = this;
    subscription.credit += unused;
    if (subscription.credit < size || !this.#mayPush()) return 0;
    const ahead = Math.min(subscription.credit, this.aheadMax);
    if (ahead > size && this.#grant(ahead * frameFactorMax)) return this.#deductAdvanceCredit(ahead, size);
    // If the shared budget is low, it may still cover this one publish.
    if (!this.#grant(size + frameOverhead)) return 0;
    this.flow.quota?.chargeSent(size);
    return this.#deductCredit(size);
  }

  renewAhead(unused: number): number {
    const { subscription } = this;
    subscription.credit += unused;
    const ahead = Math.min(subscription.credit, this.aheadMax);
    return this.#deductAdvanceCredit(ahead > unused && this.#grant(ahead * frameFactorMax) ? ahead : unused, 0);
  }

  #grant(charge: number): boolean {
    return this.#ports.sendBudget.grant(this.flow, charge);
  }

  /** A grant from the send budget can start another reader's read, so less credit may be left than before it. */
  #deductAdvanceCredit(size: number, sizeMin: number): number {
    this.subscription.hasAdvanceCredit = true;
    return this.#deductCredit(Math.max(sizeMin, Math.min(size, this.subscription.credit)));
  }

  #deductCredit(size: number): number {
    this.subscription.credit -= size;
    return size;
  }

  refund(unused: number): void {
    this.#ports.sendBudget.liveCounts[this.#kind] -= 1;
    this.subscription.credit += unused;
  }

  sendLive(frame: Frame): void {
    this.#ports.sendBudget.send(this.flow, frame);
  }

  sendTagged(batches: Batches, ends: PartitionOffsets): void {
    if (this.#state === 'live') this.subscription.push({ routed: this.#feed.routed, batches, ends, isBehind: false });
  }

  canAccept(size: number): boolean {
    const hasCredit = this.subscription.credit >= (this.selection?.isLatest === true ? 1 : size);
    return hasCredit && !this.flow.isBlocked && this.#mayPush();
  }

  pushSelected(pushes: readonly Batches[]): boolean {
    const size = sizeOf(pushes);
    if (!this.canAccept(size) || !this.#grant(size + pushes.length * frameOverhead)) return false;
    if (this.#state === 'live') this.#send(pushes, this.#feed.ends as PartitionOffsets, false, size);
    return true;
  }

  flush(): void {
    if (this.#state === 'live') this.#feed.flush?.(this);
  }

  #send(pushes: readonly Batches[], ends: PartitionOffsets, isBehind: boolean, chargedSize: number): void {
    const { routed, lagMs, compactedBelow = 0 } = this.#feed;
    const isCompacted = this.pushedNext < compactedBelow;
    const last = pushes.at(-1) as Batches;
    this.subscription.credit -= sizeOf(pushes);
    this.#next = last.next;
    this.pushedNext = last.next;
    this.flow.quota?.chargeSent(chargedSize);
    for (const batches of pushes)
      this.subscription.push({ routed, batches, ends, isBehind: isBehind || batches !== last, lagMs, isCompacted });
  }

  returnAdvanceCredit(): void {
    if (this.#state === 'live') this.subscription.credit += this.#feed.takeBackGrant?.(this) ?? 0;
  }

  /** Called after leaving the live set. `next` is the feed's offset at that point. */
  onLeftLive(next: Offset): void {
    if (this.#state !== 'live') return;
    this.#raiseEpoch();
    this.#next = next;
    this.#state = 'idle';
    this.advance();
  }

  // Catch-up reads.

  needsRead(): boolean {
    return this.#state === 'queued';
  }

  sizeWanted(): number {
    return this.subscription.credit > 0 && this.#mayPush() ? this.#sizeAllowed + frameOverhead : 0;
  }

  /**
   * A read of latest values may exceed the credit. A frequently updated key is always near the end of the partition, so reads that
   * stopped at the credit would never reach it.
   */
  get #sizeAllowed(): number {
    const credit = this.selection?.isLatest === true ? Number.POSITIVE_INFINITY : this.subscription.credit;
    return Math.min(credit, this.#ports.frameSizeMax, this.#quotaSizeMax);
  }

  read(granted: number): void {
    if (granted === 0) {
      this.#state = 'idle';
      this.advance();
      return;
    }
    const sizeMax = Math.min(this.#sizeAllowed, Math.max(1, granted - frameOverhead));
    this.#state = 'reading';
    this.sizeMin = 0;
    this.#reserved = this.selection?.isLatest === true ? 0 : sizeMax;
    this.subscription.credit -= this.#reserved;
    const number = ++this.#readNumber;
    this.#feed.read(this, sizeMax, (result) => this.#onRead(number, result));
  }

  #onRead(number: number, result: Result<CatchUpRead, Failure>): void {
    const isWanted = this.#state === 'reading' && number === this.#readNumber;
    if (!isWanted && result.ok) release(result.value.pushes);
    if (isWanted) {
      this.subscription.credit += this.#reserved;
      this.#reserved = 0;
      this.#state = 'idle';
      if (result.ok) this.#deliver(result.value);
    }
    // Finish the scheduled read before handling a failure, so that it covers only the batches sent.
    this.#ports.sendBudget.endRead(this.flow);
    this.#ports.sendBudget.refresh(this.flow);
    this.#ports.readScheduler.readEnded(this.flow);
    if (!isWanted || this.#attachedFeed === undefined) return;
    if (result.ok) this.advance();
    else this.#onReadFailed(result.error);
    this.subscription.onCreditReturned();
  }

  #deliver(result: CatchUpRead): void {
    this.#refreshes = 0;
    const { pushes, logStart, scannedSize } = result;
    const last = pushes.at(-1);
    this.#raiseEpoch(last?.leaderEpoch);
    if (logStart > this.#next) {
      release(pushes);
      this.#onBelowLogStart(logStart);
      return;
    }
    if (last === undefined) {
      // There are no batches between the reader's offset and the end.
      this.#next = Math.max(this.#next, visibleEndOf(result, this.subscription.isolation)) as Offset;
      return;
    }
    const size = sizeOf(pushes);
    const framedSize = size + pushes.length * frameOverhead;
    if (!this.#ports.sendBudget.tryExtendRead(this.flow, framedSize)) {
      // Drop the batches and read them again once the budget can cover them.
      this.sizeMin = framedSize;
      release(pushes);
      return;
    }
    // A connection has only one read in flight, and live readers never exceed the credit. So the credit is overdrawn by at
    // most one read.
    if (size > this.subscription.credit) this.subscription.reclaimAdvanceCredit();
    this.#ports.countCaughtUp(size);
    this.#ports.sendBudget.endRead(this.flow);
    const isBehind = this.selection !== undefined && last.next < Math.max(this.#feed.next, this.startEnd);
    this.#send(pushes, result, isBehind, Math.max(size, scannedSize));
  }

  #onReadFailed(failure: Failure): void {
    if (failure.error === 'offset-out-of-range') {
      this.#handleOutOfRange();
      return;
    }
    if (failure.error === 'remote-read-pending') {
      this.#pause(0);
      return;
    }
    const { routed } = this.#feed;
    if (isAtFollower(routed) && failure.error !== 'overloaded') {
      // The leader may be able to read what this replica cannot.
      if (!isLeaderFailure(failure)) this.#ports.followerReads.avoid(routed);
      this.#waitForLeader(failure);
      return;
    }
    if (isLeaderFailure(failure) || !this.#mayRetry(failure)) {
      this.fail(failure);
      return;
    }
    this.#pause();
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
    calls.call<PartitionDescription>(
      (port, done) => port.describe(route.handle, done),
      (result) => {
        if (this.#state !== 'out-of-range' || number !== this.#readNumber) return;
        if (!result.ok) return this.fail(result.error);
        this.#state = 'idle';
        this.#resumeWithin(result.value, readableEndOf(routed, result.value));
      },
    );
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

  onTruncated(highWatermark: Offset): void {
    if (this.#attachedFeed === undefined || this.#state === 'starting' || this.#state === 'out-of-range') return;
    if (this.next <= highWatermark) return;
    this.#dropRead();
    this.#moveTo({ kind: 'truncated', requested: this.next, offset: highWatermark });
    this.advance();
  }

  #moveTo(divergence: Divergence): void {
    this.#next = divergence.offset;
    this.subscription.notifyDivergence(this, divergence);
  }

  /** Discards the result of the read in flight. That read still releases its scheduler slot when it completes. */
  #dropRead(): void {
    this.#readNumber += 1;
    this.subscription.credit += this.#reserved;
    this.#reserved = 0;
    if (this.#state === 'reading' || this.#state === 'queued') this.#state = 'idle';
    this.subscription.onCreditReturned();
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
    } else this.#end(failure);
  }

  #end(failure: Failure): void {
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
    const key = waitKeyOf(name, this.partition);
    // A table takes silence to mean that it is current, so it must be told when the wait outlasts a failover.
    const isLimited = this.selection?.isLatest === true && this.subscription.isStarted;
    const limit = { waitMs: leaderWaitMs, size: 0, onExpired: () => this.#end(failure) };
    this.#leaderWait = leaders.reads.add(key, isLimited ? { resume, limit } : { resume }) ?? leaders.reads.add(key, { resume });
    this.subscription.onWaitingForLeader(failure);
  }

  /** Leaves the feed, to start again from the same position on another. */
  #suspend(): void {
    const { topicId } = this.#topic;
    this.#next = this.next;
    if (this.#state === 'live') this.#raiseEpoch();
    if (this.#start === undefined && this.#attachedFeed !== undefined) this.#adoptNextEpoch(this.#attachedFeed.routed);
    if (this.#start === undefined) this.#syncMark = this.#ports.leaders.syncMark;
    this.#start ??= { at: 'position', position: { topicId, offset: this.#next, leaderEpoch: this.#leaderEpoch } };
    this.#leaveFeed('waiting-for-leader');
  }

  #raiseEpoch(batchEpoch = -1): void {
    this.#leaderEpoch = Math.max(this.#leaderEpoch ?? -1, this.#feed.leaderEpoch, batchEpoch);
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

  /** The state changes first, because returning credit wakes all of the subscription's readers. */
  #leaveFeed(state: 'waiting-for-leader' | 'closed'): void {
    const feed = this.#attachedFeed;
    this.#state = state;
    this.#attachedFeed = undefined;
    this.#isResolvingStart = false;
    this.#leaderWait?.cancel();
    this.#leaderWait = undefined;
    feed?.detach(this);
    if (feed !== undefined) this.#ports.release(feed);
    this.#dropRead();
  }

  close(): void {
    if (this.#state !== 'closed') this.#leaveFeed('closed');
  }
}

function sizeOf(pushes: readonly Batches[]): number {
  return pushes.reduce((sum, { size }) => sum + size, 0);
}

function release(pushes: readonly Batches[]): void {
  for (const { file } of pushes) file?.release();
}
