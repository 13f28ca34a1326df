import { errorRow } from '../../model/errors.js';
import type { Offset } from '../../model/offset.js';
import type { Failure, PartitionDescription, PartitionOffsets, ReadResult } from '../../model/ports.js';
import type { Result } from '../../model/result.js';
import type { Deadline } from '../deadlines.js';
import type { Frame } from '../frame.js';
import type { Divergence, ResolvedStart, Start } from '../operations/start.js';
import { findStart } from '../operations/start.js';
import type { CatchUpReader, Flow } from './backpressure.js';
import type { Feed, FeedMember } from './feed.js';
import type { SubscriptionsPorts } from './ports.js';

type State =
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
const frameOverhead = 96;
const frameFactorMax = 3;

/** The interface through which readers call their subscription. */
export interface ReaderOwner {
  readonly flow: Flow;
  /** Bytes of credit not yet granted to a reader. Negative after a batch larger than the remaining credit. */
  credit: number;
  /** Set when a reader found no credit, so that readers are woken when credit is returned. */
  isStarved: boolean;
  /** Whether the subscribe response has been sent, so that pushes may follow. */
  readonly isStarted: boolean;
  /** Whether the subscription has exactly one reader. */
  readonly isSingle: boolean;
  onCreditReturned(): void;
  onStarted(reader: Reader, divergence: Divergence | undefined): void;
  onFailed(reader: Reader, failure: Failure, wasStarting: boolean): void;
  notifyDivergence(reader: Reader, divergence: Divergence): void;
}

/**
 * Delivers one partition of one subscription. It is either live, receiving its feed's publishes, or catching up by reading
 * from its own offset.
 */
export class Reader implements FeedMember, CatchUpReader, Deadline {
  readonly subscription: ReaderOwner;
  readonly flow: Flow;
  readonly partition: number;
  #feed: Feed;
  readonly #ports: SubscriptionsPorts;
  #state: State = 'starting';
  #start: Start | undefined;
  #isResolvingStart = false;
  /** Whether it may take grants in advance: it is live and was its subscription's only reader when it joined. */
  #isAhead = false;
  #next = 0 as Offset;
  /** Credit reserved for the read in flight. */
  #reserved = 0;
  sizeMin = 0;
  #readNumber = 0;
  #refreshes = 0;
  liveIndex = -1;

  constructor(subscription: ReaderOwner, feed: Feed, start: Start, ports: SubscriptionsPorts) {
    this.subscription = subscription;
    this.flow = subscription.flow;
    this.partition = feed.routed.route.partition;
    this.#feed = feed;
    this.#start = start;
    this.#ports = ports;
    feed.attach(this);
  }

  get feed(): Feed {
    return this.#feed;
  }

  /** The next offset to deliver. While the reader is live, the feed tracks it. */
  get next(): Offset {
    return this.#state === 'live' ? this.#feed.next : this.#next;
  }

  get state(): State {
    return this.#state;
  }

  /** Called once the feed knows the partition's offsets, so that the start offset can be resolved. */
  onOpened(): void {
    const { ends, failure } = this.#feed;
    if (failure !== undefined) {
      this.fail(failure);
      return;
    }
    if (this.#state !== 'starting' || this.#start === undefined || this.#isResolvingStart || ends === undefined) return;
    this.#isResolvingStart = true;
    const feed = this.#feed;
    findStart(feed.routed, ends, this.#start, (result) => {
      if (this.#state === 'starting' && this.#feed === feed) this.#onStart(result);
    });
  }

  #onStart(result: Result<ResolvedStart, Failure>): void {
    this.#start = undefined;
    this.#isResolvingStart = false;
    if (!result.ok) {
      this.fail(result.error);
      return;
    }
    this.#next = result.value.offset;
    this.#state = 'idle';
    this.subscription.onStarted(this, result.value.divergence);
  }

  /** Takes the next possible step. If the reader is blocked, whatever unblocks it calls this again. */
  advance(): void {
    if (this.#state !== 'idle' || !this.subscription.isStarted || this.flow.isClosed || this.flow.isBlocked) return;
    if (this.subscription.credit <= 0) this.subscription.isStarved = true;
    else if (this.#next === this.#feed.next) {
      this.#state = 'live';
      this.#isAhead = this.subscription.isSingle;
      if (this.#isAhead) this.#ports.sendBudget.aheadCount += 1;
      this.#feed.join(this);
    } else if (this.#next > this.#feed.next) this.#feed.waitFor(this);
    else {
      this.#state = 'queued';
      this.#ports.readScheduler.request(this.flow, this);
    }
  }

  // Live delivery.

  /** A subscription's only reader does not share its credit, so it can take a grant for several publishes at once. */
  get aheadMax(): number {
    return this.#isAhead ? Math.floor(this.#ports.sendBudget.aheadSize / frameFactorMax) : 0;
  }

  renew(unused: number, size: number): number {
    const { subscription } = this;
    subscription.credit += unused;
    if (subscription.credit < size) return 0;
    const ahead = Math.min(subscription.credit, this.aheadMax);
    if (ahead > size && this.#grant(ahead * frameFactorMax)) return this.#deductCredit(ahead);
    // If the shared budget is low, it may still cover this one publish.
    return this.#grant(size + frameOverhead) ? this.#deductCredit(size) : 0;
  }

  renewAhead(unused: number): number {
    const { subscription } = this;
    subscription.credit += unused;
    const ahead = Math.min(subscription.credit, this.aheadMax);
    return this.#deductCredit(ahead > unused && this.#grant(ahead * frameFactorMax) ? ahead : unused);
  }

  #grant(charge: number): boolean {
    return this.#ports.sendBudget.grant(this.flow, charge);
  }

  #deductCredit(size: number): number {
    this.subscription.credit -= size;
    return size;
  }

  refund(unused: number): void {
    if (this.#isAhead) this.#ports.sendBudget.aheadCount -= 1;
    this.#isAhead = false;
    this.subscription.credit += unused;
  }

  sendLive(frame: Frame): void {
    this.#ports.sendBudget.send(this.flow, frame);
  }

  /** Leaves and rejoins the feed to return credit granted in advance. Called when the subscription gains or loses readers. */
  returnAdvanceCredit(): void {
    if (this.#state !== 'live') return;
    const next = this.#feed.next;
    this.#feed.leave(this);
    this.onLeftLive(next);
  }

  /** Called after leaving the live set. `next` is the feed's offset at that point. */
  onLeftLive(next: Offset): void {
    if (this.#state !== 'live') return;
    this.#next = next;
    this.#state = 'idle';
    this.advance();
  }

  // Catch-up reads.

  needsRead(): boolean {
    return this.#state === 'queued';
  }

  sizeWanted(): number {
    return this.subscription.credit > 0 ? this.#sizeAllowed + frameOverhead : 0;
  }

  get #sizeAllowed(): number {
    return Math.min(this.subscription.credit, this.#ports.frameSizeMax);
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
    this.#reserved = sizeMax;
    this.subscription.credit -= sizeMax;
    const number = ++this.#readNumber;
    const { calls, route } = this.#feed.routed;
    const { canSendFile } = this.flow.socket;
    calls.call<ReadResult>(
      (port, done) => port.read(route.handle, this.#next, sizeMax, done, canSendFile),
      (result) => this.#onRead(number, result),
    );
  }

  #onRead(number: number, result: Result<ReadResult, Failure>): void {
    const isWanted = this.#state === 'reading' && number === this.#readNumber;
    if (!isWanted && result.ok) result.value.batches?.file?.release?.();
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
    if (!isWanted) return;
    if (result.ok) this.advance();
    else this.#onReadFailed(result.error);
    this.subscription.onCreditReturned();
  }

  #deliver(result: ReadResult): void {
    this.#refreshes = 0;
    const { batches, logStart, highWatermark } = result;
    if (logStart > this.#next) {
      batches?.file?.release?.();
      this.#moveTo({ kind: 'offset-out-of-range', requested: this.#next, offset: logStart });
      return;
    }
    if (batches === undefined) {
      // There are no batches between the reader's offset and the high watermark.
      this.#next = Math.max(this.#next, highWatermark) as Offset;
      return;
    }
    if (!this.#ports.sendBudget.tryExtendRead(this.flow, batches.size + frameOverhead)) {
      // Drop the batches and read them again once the budget can cover them.
      this.sizeMin = batches.size + frameOverhead;
      batches.file?.release?.();
      return;
    }
    // A connection has only one read in flight, and live readers never exceed the credit. So the credit is overdrawn by at
    // most one oversized batch.
    this.subscription.credit -= batches.size;
    this.#next = batches.next;
    this.#ports.countCaughtUp(batches.size);
    this.#ports.sendBudget.endRead(this.flow);
    this.#ports.sendBudget.send(this.flow, this.#ports.frame(this.#feed.routed, batches, result));
  }

  #onReadFailed(failure: Failure): void {
    if (failure.error === 'offset-out-of-range') {
      this.#handleOutOfRange();
      return;
    }
    if (!this.#mayRetry(failure)) {
      this.fail(failure);
      return;
    }
    this.#pause();
  }

  #pause(): void {
    this.#state = 'backing-off';
    this.#ports.deadlines.add(retryMs, this);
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
    const feed = this.#feed;
    const { calls, route } = feed.routed;
    calls.call<PartitionDescription>(
      (port, done) => port.describe(route.handle, done),
      (result) => {
        if (this.#state !== 'out-of-range' || this.#feed !== feed) return;
        if (!result.ok) return this.fail(result.error);
        this.#state = 'idle';
        this.#resumeWithin(result.value);
      },
    );
  }

  #resumeWithin({ logStart, highWatermark }: PartitionOffsets): void {
    const requested = this.#next;
    if (requested < logStart) this.#moveTo({ kind: 'offset-out-of-range', requested, offset: logStart });
    else if (requested > highWatermark) this.#moveTo({ kind: 'truncated', requested, offset: highWatermark });
    else this.#pause();
    this.advance();
  }

  onTruncated(highWatermark: Offset): void {
    if (this.#state === 'closed' || this.#state === 'starting' || this.#state === 'out-of-range') return;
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
  restart(feed: Feed): void {
    this.#leaveFeed();
    this.#feed = feed;
    this.#state = 'starting';
    this.#start = { at: 'beginning' };
    feed.attach(this);
    this.onOpened();
  }

  /** Continues from the current offset on a new feed, after the partition's route changed. */
  reroute(feed: Feed): void {
    const next = this.next;
    const wasStarted = this.#state !== 'starting';
    this.#leaveFeed();
    this.#feed = feed;
    feed.attach(this);
    this.#state = 'starting';
    if (wasStarted) this.#start = { at: 'position', position: { topicId: undefined, offset: next, leaderEpoch: undefined } };
    this.onOpened();
  }

  #leaveFeed(): void {
    this.#isResolvingStart = false;
    this.#dropRead();
    this.#feed.detach(this);
    this.#ports.release(this.#feed);
  }

  fail(failure: Failure): void {
    if (this.#state === 'closed') return;
    const wasStarting = this.#state === 'starting';
    this.close();
    this.subscription.onFailed(this, failure, wasStarting);
  }

  close(): void {
    if (this.#state === 'closed') return;
    this.#leaveFeed();
    this.#state = 'closed';
  }
}
