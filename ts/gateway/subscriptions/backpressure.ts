// Back-pressure for WebSocket connections: bounds how much sent data can remain buffered in this process. Each connection is
// charged for what may be in its send buffer, which is the size last observed there plus the grant for its read. All
// charges count against one shared budget.
//
// A `Flow` is one connection's account. A *catch-up read* reads the log for a subscriber that is behind, and needs a *grant* of
// bytes first. A connection is *blocked* while its socket has unsent data, and gets no grant then. When the budget runs out, the
// connections that have been blocked longest are closed. Visitors, the holders of limited tokens such as web pages, can be closed
// sooner.

import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import { appendTo } from '@millrace/common/collections';
import type { Deadline, Deadlines } from '../requests/deadlines.js';
import type { Frame } from '../sockets/frame.js';

/** The sending side of a connection's socket. */
export interface SocketWriter {
  /** Whether the socket can send a byte range of a segment file with `sendfile` now. */
  readonly canSendFile: boolean;
  /** The connection's id in native code. Set only if native code writes pushes to this socket itself. */
  readonly nativeNumber?: number | undefined;
  send(frame: Frame): void;
  /** Bytes that the kernel has not accepted yet. */
  bufferedSize(): number;
  /** Closes the connection immediately. A client that is not reading could not receive a close message. */
  terminate(): void;
}

export interface SendBudgetSettings {
  /** The budget for all connections together, in bytes. */
  readonly sizeMax: number;
  /**
   * The largest *round*: the bytes that a connection may be charged before its socket's buffer is measured again. Rounds shrink
   * as connections open, so that one round for each takes about a quarter of the budget.
   */
  readonly roundSizeMax: number;
  /** Maximum bytes of responses buffered for one blocked connection. */
  readonly unreadSizeMax: number;
  /** A connection must be stalled for at least this long before it may be closed. */
  readonly stallMsMin: number;
}

const roundSizeMin = 1024;
/** A catch-up read takes at most 1/16 of the remaining budget. */
const remainingBudgetDivisor = 16;
/**
 * A connection that accepts fewer bytes than this still counts as stalled. Otherwise, a few clients reading a byte at a
 * time could hold the budget forever.
 */
const progressSizeMin = 64 << 10;

/**
 * When this share of the budget is used, visitors that hold more than `visitorSizeMin` are closed without waiting, largest first.
 */
const visitorsShare = 3 / 4;
const visitorSizeMin = 128 << 10;

/** A connection's quotas of bytes to read, and of time to filter records. */
export interface PushQuota {
  /** The most bytes for one push, and at least 1. Infinite if the connection has no such quota. */
  readonly pushSizeMax: number;
  /**
   * After this has returned false, the connection's `onWritable` is called when pushes may continue. A filtered push also needs
   * time left in `request_percentage`.
   */
  mayPush(isFiltered?: boolean): boolean;
  chargeSent(size: number, scannedSize?: number): void;
  /** Charges up to this many bytes in advance if the quota can spare them, and returns how many. */
  prepay?(sizeMax: number): number;
  /** Time for matching live records is charged in steps of this size. Absent if it is not limited. */
  readonly filteringStepMs?: number | undefined;
  chargeFiltering?(durationMs: number): void;
}

export interface FlowOwner {
  /** Identifies the client if it is a visitor. */
  readonly visitor?: string | undefined;
  /** Called when the socket's buffer has drained. */
  onWritable(): void;
  /** Called just before the connection is closed for stalling while others need the budget. */
  onStalled(): void;
}

/** The send state of one connection. Keep it small, because there may be many thousands, most of them idle. */
export class Flow {
  readonly socket: SocketWriter;
  /** This connection's readers that are waiting for a catch-up read, in FIFO order. */
  waitingReaders: Set<CatchUpReader> | undefined;
  readonly owner: FlowOwner;
  /** `undefined` while the cluster has no quotas. */
  quota: PushQuota | undefined;
  charged = 0;
  /**
   * The part of `charged` reserved for an in-flight catch-up read. It is tracked separately because it is not in the
   * socket's buffer yet.
   */
  readReservation = 0;
  isBlocked = false;
  /**
   * NaN until first blocked, so that V8 stores the field as a double from the start. Changing from an integer to a double later
   * would make V8 migrate every `Flow`, which pauses the thread.
   */
  blockedSinceMs = Number.NaN;
  /** Bytes that were buffered when the connection blocked, plus those added since. */
  blockedSize = 0;
  isReading = false;
  isQueued = false;
  isClosed = false;

  constructor(socket: SocketWriter, owner: FlowOwner) {
    this.socket = socket;
    this.owner = owner;
  }
}

/** A lagging reader that needs to read by offset. */
export interface CatchUpReader {
  /** Whether the reader still needs a read. */
  needsRead(): boolean;
  /**
   * Bytes that it may send. Its *credit*, what the client has said that it is ready to receive, is one limit. It is 0 only if
   * `PushQuota.mayPush` has just returned false.
   */
  sizeWanted(): number;
  /**
   * The size of a batch that was read but could not be sent. The next grant must be at least this large, regardless of
   * credit.
   */
  readonly sizeMin: number;
  read(granted: number): void;
}

export class SendBudget implements Deadline {
  readonly #settings: SendBudgetSettings;
  readonly #clock: Clock;
  readonly #deadlines: Deadlines;
  readonly #flows = new Set<Flow>();
  /** Blocked connections, longest blocked first. */
  readonly #stalled = new Set<Flow>();
  #used = 0;
  #onCapacity: (() => void) | undefined;
  /** The largest size that did not fit since the budget was last reclaimed. */
  #wanted = 0;
  #tick: number | undefined;
  /** The number of connections closed for stalling. */
  terminatedCount = 0;

  constructor(settings: SendBudgetSettings, clock: Clock, deadlines: Deadlines) {
    this.#settings = settings;
    this.#clock = clock;
    this.#deadlines = deadlines;
  }

  get used(): number {
    return this.#used;
  }

  get flowsCount(): number {
    return this.#flows.size;
  }

  get stalledCount(): number {
    return this.#stalled.size;
  }

  get #roundSize(): number {
    const share = Math.floor(this.#settings.sizeMax / 4 / Math.max(1, this.#flows.size));
    return Math.max(roundSizeMin, Math.min(this.#settings.roundSizeMax, share));
  }

  open(flow: Flow): void {
    this.#flows.add(flow);
  }

  close(flow: Flow): void {
    flow.isClosed = true;
    this.#flows.delete(flow);
    this.#stalled.delete(flow);
    this.#charge(flow, 0);
  }

  /**
   * Reserves up to `sizeMax` bytes for a read, and returns that amount. It is 0 if the socket is blocked or the budget is
   * exhausted.
   *
   * Each grant takes only a fraction of the remaining budget, so under pressure readers get a little at a time instead of
   * nothing for long periods. A reader that needs `sizeMin` bytes for one batch gets them even if less remains. The budget
   * is then exceeded by that batch, and nothing more is granted until usage drops below it.
   */
  grantUpTo(flow: Flow, sizeMax: number, sizeMin: number): number {
    if (!this.#isWritable(flow, sizeMax)) return 0;
    const left = Math.max(0, this.#settings.sizeMax - this.#used);
    const size = Math.min(sizeMax, Math.max(this.#roundSize, Math.floor(left / remainingBudgetDivisor)));
    if (size > left && this.#used > 0) return 0;
    flow.readReservation = Math.max(size, sizeMin);
    this.#charge(flow, flow.charged + flow.readReservation);
    return flow.readReservation;
  }

  /**
   * Whether the result of a catch-up read may be sent. A read returns at least one batch, so it may be larger than its
   * grant. That is allowed unless another read has already exceeded the budget.
   */
  tryExtendRead(flow: Flow, size: number): boolean {
    const more = size - flow.readReservation;
    if (more <= 0 || flow.isClosed) return true;
    if (this.#used > this.#settings.sizeMax) return false;
    flow.readReservation = size;
    this.#charge(flow, flow.charged + more);
    return true;
  }

  /** Ends a read's reservation. Its data is now in the socket's buffer or has been discarded. */
  endRead(flow: Flow): void {
    flow.readReservation = 0;
  }

  #isWritable(flow: Flow, size: number): boolean {
    if (flow.isBlocked || flow.isClosed) return false;
    if (flow.charged + size > this.#roundSize && flow.charged > 0) this.refresh(flow);
    return !flow.isBlocked;
  }

  /**
   * Whether a response of this size may be sent. The per-connection limit applies only to a blocked socket. The shared
   * budget applies to all of them, because every client could stop reading at once.
   */
  canSendResponse(flow: Flow, size: number): boolean {
    if (flow.isBlocked && flow.charged + size > this.#settings.unreadSizeMax) return false;
    if (this.#used === 0 || this.#used + size <= this.#settings.sizeMax) return true;
    this.#scheduleReclaim(size);
    return false;
  }

  #scheduleReclaim(size: number): void {
    this.#wanted = Math.max(this.#wanted, size);
    this.#tick ??= this.#deadlines.add(0, this);
  }

  /** Sends a frame now. */
  send(flow: Flow, frame: Frame): void {
    if (flow.isClosed) return;
    this.recordBuffered(flow, frame.size);
    flow.socket.send(frame);
    this.refresh(flow);
  }

  /** Records bytes added to a blocked connection's buffer, so that `onDrain` can work out how many the client has read. */
  recordBuffered(flow: Flow, size: number): void {
    if (flow.isBlocked) flow.blockedSize += size;
  }

  /** Recomputes the connection's charge and blocked state from the current size of its buffer. */
  refresh(flow: Flow): void {
    if (flow.isClosed) return;
    const buffered = flow.socket.bufferedSize();
    if (buffered > 0) this.#block(flow, buffered);
    else this.#unblock(flow);
    this.#charge(flow, buffered + flow.readReservation);
  }

  /** Called when the socket has accepted some buffered data. */
  onDrain(flow: Flow): void {
    const wasBlocked = flow.isBlocked;
    const buffered = flow.socket.bufferedSize();
    if (wasBlocked && (buffered === 0 || flow.blockedSize - buffered >= progressSizeMin)) {
      // The client is making progress, so its stall time restarts.
      this.#stalled.delete(flow);
      flow.isBlocked = false;
    }
    this.refresh(flow);
    if (wasBlocked && !flow.isBlocked) flow.owner.onWritable();
  }

  /** Calls back once, when a grant that failed for lack of budget is worth retrying. */
  whenCapacity(callback: () => void): void {
    this.#onCapacity = callback;
    this.#scheduleReclaim(this.#roundSize);
  }

  /** Reclaims an exhausted budget, first by refreshing charges and then by closing the longest-stalled connections. */
  onDeadline(): void {
    this.#tick = undefined;
    const wanted = this.#wanted;
    this.#wanted = 0;
    for (const flow of wanted > 0 ? [...this.#flows] : []) if (flow.charged > 0 && !flow.isBlocked) this.refresh(flow);
    this.#closeLargestVisitors();
    while (this.#used > 0 && this.#used + wanted > this.#settings.sizeMax && this.#terminateLongestStalled());
    // More connections mean smaller rounds, so a round may fit now even though nothing was released.
    if (this.#used + this.#roundSize <= this.#settings.sizeMax) this.#notifyCapacity();
    if (this.#onCapacity !== undefined) this.#scheduleReclaim(this.#roundSize);
  }

  get #isTight(): boolean {
    return this.#used > this.#settings.sizeMax * visitorsShare;
  }

  #closeLargestVisitors(): void {
    const byVisitor = new Map<string, Flow[]>();
    for (const flow of this.#stalled) if (flow.owner.visitor !== undefined) appendTo(byVisitor, flow.owner.visitor, flow);
    const holders = [...byVisitor.values()].map((flows) => ({
      flows,
      size: flows.reduce((sum, { charged }) => sum + charged, 0),
    }));
    for (const { flows } of holders.filter(({ size }) => size > visitorSizeMin).sort((one, other) => other.size - one.size))
      if (this.#isTight) for (const flow of flows) this.#terminate(flow);
  }

  #notifyCapacity(): void {
    const callback = this.#onCapacity;
    this.#onCapacity = undefined;
    callback?.();
  }

  /** Returns false if no connection has been stalled long enough. */
  #terminateLongestStalled(): boolean {
    const [longest] = this.#stalled;
    if (longest === undefined) return false;
    if (this.#clock.monotonicMs() - longest.blockedSinceMs < this.#settings.stallMsMin) return false;
    this.#terminate(longest);
    return true;
  }

  #terminate(flow: Flow): void {
    this.terminatedCount += 1;
    flow.owner.onStalled();
    flow.socket.terminate();
    assert(flow.isClosed, 'a terminated connection must be closed');
  }

  #block(flow: Flow, buffered: number): void {
    if (flow.isBlocked) return;
    flow.isBlocked = true;
    flow.blockedSize = buffered;
    flow.blockedSinceMs = this.#clock.monotonicMs();
    this.#stalled.add(flow);
  }

  #unblock(flow: Flow): void {
    if (!flow.isBlocked) return;
    flow.isBlocked = false;
    this.#stalled.delete(flow);
    // The owner must be told here, because `onDrain` may never follow: a socket reports a drain only for data that it buffered
    // itself.
    flow.owner.onWritable();
  }

  #charge(flow: Flow, size: number): void {
    const isLess = size < flow.charged;
    this.#used += size - flow.charged;
    flow.charged = size;
    if (isLess) this.#notifyCapacity();
    else if (flow.isBlocked && this.#isTight && flow.owner.visitor !== undefined) this.#scheduleReclaim(0);
  }
}
