import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import { firstIndex, slicesOf } from '@millrace/common/collections';
import type { Offset } from '@millrace/protocol/offset';
import { type Acknowledgement, type AcquireLimits, countOf, type DeliveredRange } from '../../model/groups/share-records.js';
import {
  type ArchiveCause,
  pageLimits,
  remainingDelayMs,
  type ShareState,
  type UnfinishedRange,
} from '../../model/groups/share-requests.js';

/**
 * The events that the metrics count. A record at its delivery limit counts as `discarded`, and also as `released` or `expired`.
 * A postponed record counts as `released`.
 */
export const recordEvents = ['acquired', 'accepted', 'rejected', 'released', 'expired', 'discarded', 'dead-lettered'] as const;
export type CountRecords = (event: (typeof recordEvents)[number], count: number) => void;

/** Records that were finished although no member accepted them, and that have no dead letter. */
export interface Skipped {
  /** The lowest of their offsets. */
  readonly offset: number;
  readonly count: number;
  /** `deleted` means that retention or DeleteRecords removed them from the log. */
  readonly reason: ArchiveCause | 'deleted';
}

/** Counts the characters of the errors that the windows of one shard keep for dead letters. */
export interface ErrorsTotal {
  length: number;
}

export interface WindowPorts {
  readonly errors: ErrorsTotal;
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly count: CountRecords;
  onSkipped(skipped: Skipped): void;
}

export interface Lock {
  readonly memberId: string;
  /** Monotonic time at which the lock expires. */
  readonly endMs: number;
  /**
   * Whether the member is an *SDK worker*, which uses Millrace's own client. If it gives up a record, the *dead letter* that
   * reports this in the dead-letter topic always has an error text.
   */
  readonly isOfSdkWorker?: boolean;
}

/** The group's configs, which may change between calls. */
export interface WindowRules {
  readonly shareDeliveryCountLimit: number;
  readonly sharePartitionMaxRecordLocks: number;
  readonly deadLetterTopic: string | undefined;
}

export interface Claim extends Omit<AcquireLimits, 'sizeMax'> {
  readonly lock: Lock;
}

/** The offsets of one batch in the log. A marker, an aborted batch and an empty batch are not deliverable. */
export interface BatchSpan {
  readonly first: number;
  readonly last: number;
  readonly isDeliverable: boolean;
}

export interface ArchivingRange {
  readonly first: number;
  readonly last: number;
  readonly deliveryCount: number;
  readonly archiveCause: ArchiveCause;
  readonly error?: string | undefined;
}

/** At most one of `lock`, `dueMs` and `archiveCause` is set. Without any, the records are available for another delivery. */
interface Range {
  readonly first: number;
  readonly last: number;
  readonly deliveryCount: number;
  readonly lock?: Lock | undefined;
  /** Monotonic time until which the records are postponed, or in doubt. */
  readonly dueMs?: number | undefined;
  readonly isInDoubt?: boolean | undefined;
  /** The records have returned from a parked page, and are not delivered until this version is stored. */
  readonly unparkedIn?: number | undefined;
  readonly archiveCause?: ArchiveCause | undefined;
  readonly error?: string | undefined;
  /**
   * The first lock that ended early because its member's heartbeats stopped. That member may still accept the records until
   * `endMs`. See `release`.
   */
  readonly lapsed?: Lock | undefined;
}

/** The most unfinished records, so that the state always fits in one record and in one message between nodes. */
export const unfinishedMax = 10_000;
/**
 * With SDK workers, deliveries stay less than this far beyond the stored next offset. If that is 16, a new leader knows that no
 * record above 2,015 has been delivered, and so which ones a worker may still be working on.
 */
export const unstoredMax = 2_000;
/**
 * Once `countMin` records are postponed for more than `delayMsMin`, they are parked. A page returns `leadMs` before its first
 * record is due, unless `waitingMax` records already wait in the window.
 */
export const parking = { countMin: 1_000, delayMsMin: 2_000, leadMs: 1_000, waitingMax: 5_000 } as const;
/** Due times are rounded up to a multiple of this, so that neighboring records that are postponed together share a range. */
const dueStepMs = 100;
/**
 * The most characters of errors in a shard's memory, and in one stored state. Errors pile up while dead letters cannot be
 * written.
 */
const errorsLengthMax = { shard: 8 << 20, state: 16 << 10 };
const errorNotKept = 'the error was not kept, because too many dead letters were waiting';
const noErrorGiven = {
  released: 'the worker gave no error, or its process ended',
  expired: 'the worker stopped responding, or its lock expired',
};

/**
 * The records of one share partition that are in flight: a state machine over ranges of offsets, without I/O or timers.
 *
 *   offsets │ … 17     │ 18 19  │ 20 21 22 │ 23 24     │ 25        │ 26 27     │ 28 …
 *   state   │ finished │ locked │ finished │ postponed │ archiving │ available │ never delivered
 *                        ▲                                                       ▲
 *                        start offset                                            nextOffset
 *
 * A member holds a locked record. An available record was released or its lock expired, and waits for another delivery. A
 * postponed record was released with a delay, and becomes available when that ends. An archiving record was rejected or has
 * reached its delivery limit, and waits for its dead letter to be written. The start offset is that of the oldest unfinished
 * record.
 *
 * Locks are not stored. A new leader therefore holds back every record that its predecessor may have given to an SDK worker.
 * These are *in doubt* until a worker reclaims them, or the state's `reclaimMs` has passed.
 *
 * Records that are postponed for long leave the window in *parked* pages, and return when the first of a page is almost due.
 * Pages are cut by due time, so records that are parked again end up in pages that span ever shorter times.
 *
 * Invariants:
 * 1. A record is finished only because it was accepted, has a dead letter, is reported to `onSkipped`, or has no deliverable
 *    record in the log.
 * 2. An archiving record is never delivered again. Only `finishArchiving` finishes it, even if the log no longer has it.
 * 3. A postponed record is not delivered before its delay has ended. Delays run on the monotonic clock, and the wall clock only
 *    measures the time between storing a state and loading it.
 * 4. `sharePartitionMaxRecordLocks` bounds only the locked records, so slow, postponed and archiving records do not hold up the
 *    ones after them. With `unfinishedMax` unfinished records, no record is delivered for the first time.
 * 5. With SDK workers, a delivered record is unfinished in the stored state, or less than `unstoredMax` beyond its next offset.
 */
export class InFlightWindow {
  readonly #ports: WindowPorts;
  /** The unfinished records, in order of offset and all below `#nextOffset`. */
  #ranges: Range[];
  #nextOffset: number;
  #unfinishedCount = 0;
  #lockedCount = 0;
  #archivingCount = 0;
  #postponedCount = 0;
  #inDoubtCount = 0;
  #errorsLength = 0;
  #version = 1;
  #reclaimMs: number;
  #stored = { version: 0, nextOffset: 0 };

  constructor(state: ShareState, ports: WindowPorts) {
    const nowMs = ports.clock.monotonicMs();
    const wallMs = ports.clock.wallMs();
    this.#ports = ports;
    this.#nextOffset = state.nextOffset;
    this.#reclaimMs = state.reclaimMs ?? 0;
    this.#ranges = state.unfinished.map((stored) => {
      const { first, last, deliveryCount, archiveCause, error } = stored;
      const delayMs = remainingDelayMs(state, stored, wallMs);
      if (delayMs === 0 && archiveCause === undefined && this.#reclaimMs > 0)
        return { first, last, deliveryCount, dueMs: nowMs + this.#reclaimMs, isInDoubt: true };
      return { first, last, deliveryCount, archiveCause, error, dueMs: delayMs > 0 ? nowMs + delayMs : undefined };
    });
    for (const range of this.#ranges) this.#addToCounts(range, 1);
  }

  /**
   * Increases with every change that must become durable. Locks are not stored, so acquiring records counts only when
   * `isFarAhead` holds, to cause the write that invariant 5 will soon need.
   */
  get version(): number {
    return this.#version;
  }

  /** The state from which a new leader would continue. It does not count the deliveries that are still locked. */
  get state(): ShareState {
    const { clock } = this.#ports;
    const nowMs = clock.monotonicMs();
    const ranges: Range[] = [];
    for (const range of this.#ranges) {
      const { first, last, deliveryCount, lock } = range;
      if (range.isInDoubt) append(ranges, { first, last, deliveryCount });
      else append(ranges, lock === undefined ? range : { first, last, deliveryCount: deliveryCount - 1 });
    }
    let room = errorsLengthMax.state;
    const unfinished = ranges.map(({ first, last, deliveryCount, dueMs = nowMs, archiveCause, error }): UnfinishedRange => {
      const range = { first: first as Offset, last: last as Offset, deliveryCount };
      if (dueMs > nowMs) return { ...range, delayMs: Math.ceil(dueMs - nowMs) };
      room -= error?.length ?? 0;
      return archiveCause === undefined ? range : { ...range, archiveCause, ...(error !== undefined && room >= 0 && { error }) };
    });
    const state = {
      nextOffset: this.#nextOffset as Offset,
      unfinished,
      ...(this.#reclaimMs > 0 && { reclaimMs: this.#reclaimMs }),
    };
    return unfinished.some(({ delayMs }) => delayMs !== undefined) ? { ...state, writtenAtMs: clock.wallMs() } : state;
  }

  get lockedCount(): number {
    return this.#lockedCount;
  }

  get hasSdkWorkers(): boolean {
    return this.#reclaimMs > 0;
  }

  /** Whether deliveries will soon have to wait for a write. */
  get isFarAhead(): boolean {
    return this.hasSdkWorkers && this.#nextOffset >= this.#stored.nextOffset + unstoredMax / 2;
  }

  get hasRoomForPage(): boolean {
    return !this.isFull && this.#unfinishedCount - this.#lockedCount - this.#archivingCount < parking.waitingMax;
  }

  /** When the next lock or delay ends. Infinite if no record is locked or postponed. */
  get nextExpiryMs(): number {
    let endMs = Number.POSITIVE_INFINITY;
    for (const { lock, dueMs } of this.#ranges) endMs = Math.min(endMs, lock?.endMs ?? dueMs ?? endMs);
    return endMs;
  }

  /** True if the stored state holds everything that matters until the next fetch. */
  get isIdle(): boolean {
    return this.#lockedCount + this.#archivingCount + this.#inDoubtCount === 0;
  }

  get isFull(): boolean {
    return this.#unfinishedCount >= unfinishedMax;
  }

  get archiving(): readonly ArchivingRange[] {
    return this.#archivingCount === 0
      ? []
      : this.#ranges.filter((range): range is ArchivingRange => range.archiveCause !== undefined);
  }

  heldBy(memberId: string): readonly DeliveredRange[] {
    const held: DeliveredRange[] = [];
    for (const { first, last, deliveryCount, lock } of this.#ranges)
      if (lock?.memberId === memberId) append(held, { first, last, deliveryCount });
    return held;
  }

  close(): void {
    this.#ports.errors.length -= this.#errorsLength;
  }

  onStored(version: number, nextOffset: number): void {
    this.#stored = { version, nextOffset };
  }

  /**
   * Takes the longest session timeout of the current SDK workers, or 0. While records are in doubt the value cannot fall,
   * because the former leader's workers may still reclaim them.
   */
  setReclaimMs(timeoutMs: number): void {
    const reclaimMs = this.#inDoubtCount > 0 ? Math.max(this.#reclaimMs, timeoutMs) : timeoutMs;
    if (reclaimMs !== this.#reclaimMs) this.#version += 1;
    this.#reclaimMs = reclaimMs;
  }

  /**
   * Gives a worker back its lock on those of the records that are in doubt. A stored delivery count includes only deliveries
   * that have ended. So if it is 1, a worker with delivery 2 gets the lock, and one with delivery 1 does not.
   */
  reclaim({ first, last, deliveryCount = 0 }: Pick<Acknowledgement, keyof DeliveredRange>, lock: Lock): void {
    if (this.#inDoubtCount === 0) return;
    this.#rewrite(first, last, (range) =>
      range.isInDoubt && deliveryCount > range.deliveryCount
        ? { first: range.first, last: range.last, deliveryCount, lock }
        : range,
    );
  }

  /** Removes records that are postponed for long, if there are enough of them, and returns them as pages. */
  park(): readonly ShareState[] {
    if (this.#postponedCount < parking.countMin) return [];
    const { clock } = this.#ports;
    const nowMs = clock.monotonicMs();
    const isParkable = ({ first, dueMs = nowMs, isInDoubt }: Range) =>
      dueMs > nowMs + parking.delayMsMin && !isInDoubt && this.#nextOffset - first < 2 ** 31;
    const parkable = this.#ranges.filter(isParkable);
    if (countOf(parkable) < parking.countMin) return [];
    const byDueTime = parkable.flatMap(singles).sort((a, b) => (b.dueMs ?? 0) - (a.dueMs ?? 0));
    const count = Math.min(Math.floor(byDueTime.length / pageLimits.recordsMax), pageLimits.perWriteMax) * pageLimits.recordsMax;
    const parked = byDueTime.splice(0, count);
    this.#replaceAll([...this.#ranges.filter((range) => !isParkable(range)), ...byDueTime]);
    return Array.from(slicesOf(parked, pageLimits.recordsMax), (records) => ({
      nextOffset: this.#nextOffset as Offset,
      writtenAtMs: clock.wallMs(),
      unfinished: inOrder(records).map(({ first, last, deliveryCount, dueMs = nowMs }) => ({
        first: first as Offset,
        last: last as Offset,
        deliveryCount,
        delayMs: Math.ceil(dueMs - nowMs),
      })),
    }));
  }

  /** Takes the records of a page back. Their delays count from the monotonic time `parkedMs`. */
  unpark({ unfinished }: ShareState, parkedMs: number): void {
    const unparkedIn = this.#version + 1;
    const records = unfinished
      .flatMap(({ delayMs = 0, ...range }) => singles({ ...range, dueMs: parkedMs + delayMs, unparkedIn }))
      .filter(({ first }) => first < this.#nextOffset && (this.#ranges[this.#indexOf(first)]?.first ?? first + 1) > first);
    this.#replaceAll([...this.#ranges, ...records]);
  }

  #replaceAll(ranges: readonly Range[]): void {
    for (const range of this.#ranges) this.#addToCounts(range, -1);
    this.#ranges = inOrder(ranges);
    for (const range of this.#ranges) this.#addToCounts(range, 1);
    this.#version += 1;
  }

  /** The lowest offset below `end` that can be acquired. */
  firstAvailable(end: number, rules: WindowRules): Offset | undefined {
    return this.#availableIn(0, end - 1, rules)?.first as Offset | undefined;
  }

  /** Locks available records of `batches`, which are all that the log has from the offset `from` up to the last of them. */
  acquire(from: number, batches: readonly BatchSpan[], claim: Claim, rules: WindowRules): readonly DeliveredRange[] {
    const acquisition: Acquisition = { ...claim, ranges: [], count: 0 };
    let at = from;
    for (const { first, last, isDeliverable } of batches) {
      this.skip(at, isDeliverable ? first - 1 : last);
      if (isDeliverable && !this.#acquireIn(Math.max(at, first), last, acquisition, rules)) break;
      at = last + 1;
    }
    this.#ports.count('acquired', acquisition.count);
    if (this.isFarAhead) this.#version += 1;
    return acquisition.ranges;
  }

  /**
   * Finishes offsets that have no record to deliver. Locked ones stay, so that their member can still acknowledge them, and so do
   * archiving ones.
   */
  skip(first: number, last: number): void {
    if (last < first) return;
    assert(first <= this.#nextOffset, 'skipping offsets must not pass over undelivered records');
    const unfinishedCount = this.#unfinishedCount;
    this.#rewrite(first, last, (range) => (range.lock === undefined && range.archiveCause === undefined ? undefined : range));
    if (last >= this.#nextOffset || this.#unfinishedCount < unfinishedCount) this.#version += 1;
    this.#nextOffset = Math.max(this.#nextOffset, last + 1);
  }

  /** Skips the offsets below the log start offset, and reports those that were unfinished or never delivered. */
  skipDeleted(first: number, logStart: number): void {
    const countBefore = this.#unfinishedCount + Math.max(0, logStart - this.#nextOffset);
    this.skip(first, logStart - 1);
    const count = countBefore - this.#unfinishedCount;
    if (count > 0) this.#ports.onSkipped({ offset: first, count, reason: 'deleted' });
  }

  /** Finishes archiving records, because their dead letters are written or the group no longer has a dead-letter topic. */
  finishArchiving(ranges: readonly ArchivingRange[], outcome: 'dead-lettered' | 'skipped'): void {
    for (const { first, last, archiveCause } of ranges) {
      this.#rewrite(first, last, (range) => {
        assert(range.archiveCause !== undefined, 'only archiving records can have a dead letter');
        return undefined;
      });
      if (outcome === 'skipped') this.#ports.onSkipped({ offset: first, count: last - first + 1, reason: archiveCause });
    }
    if (outcome === 'dead-lettered') this.#ports.count(outcome, countOf(ranges));
    this.#version += 1;
  }

  /**
   * Applies all acknowledgements, which must not overlap. If the member does not hold one of their offsets, it applies none
   * and returns that offset. `lock` replaces the locks that are renewed.
   */
  acknowledge(acknowledgements: readonly Acknowledgement[], lock: Lock, rules: WindowRules): number | undefined {
    for (const acknowledgement of acknowledgements) {
      this.reclaim(acknowledgement, lock);
      const notHeld = this.#firstNotHeld(acknowledgement, lock.memberId);
      if (notHeld !== undefined) return notHeld;
    }
    for (const acknowledgement of acknowledgements) {
      const { first, last, type, error } = acknowledgement;
      this.#rewrite(first, last, (range) => {
        if (!this.#isHeld(range, type, lock.memberId)) return range;
        if (type === 'renew') return { ...range, lock };
        if (type === 'release') return this.#unlocked(range, 'released', rules, acknowledgement);
        this.#version += 1;
        if (type !== 'gap') this.#ports.count(type === 'accept' ? 'accepted' : 'rejected', range.last - range.first + 1);
        return type === 'reject' ? this.#givenUp(range, 'rejected', rules, errorOf(range, 'released', error)) : undefined;
      });
    }
    return undefined;
  }

  /**
   * Unlocks all records of a member. A silent member may only be computing, so it can still accept them until their locks would
   * have expired. A job that blocks every worker for longer than the session timeout would otherwise never finish.
   */
  release(memberId: string, rules: WindowRules, isSilent = false): void {
    const nowMs = this.#ports.clock.monotonicMs();
    this.#rewrite(0, this.#nextOffset, (range) => {
      // After the last delivery, no other member is waiting for the record.
      if (range.lock?.memberId !== memberId || (isSilent && range.deliveryCount >= rules.shareDeliveryCountLimit)) return range;
      const lapsed = isSilent && (range.lapsed?.endMs ?? nowMs) <= nowMs ? range.lock : range.lapsed;
      return this.#unlocked({ ...range, lapsed }, isSilent ? 'expired' : 'released', rules);
    });
  }

  /** Ends the locks and delays whose time has come. */
  expire(rules: WindowRules): void {
    const nowMs = this.#ports.clock.monotonicMs();
    this.#rewrite(0, this.#nextOffset, (range) => {
      if (range.lock !== undefined && range.lock.endMs <= nowMs) return this.#unlocked(range, 'expired', rules);
      return range.dueMs !== undefined && range.dueMs <= nowMs ? { ...range, dueMs: undefined, isInDoubt: undefined } : range;
    });
  }

  /** Acquires from one batch. Returns whether acquisition may continue with the next. */
  #acquireIn(first: number, last: number, acquisition: Acquisition, rules: WindowRules): boolean {
    const { recordsMax, isRecordsMaxStrict } = acquisition;
    for (let found = this.#availableIn(first, last, rules); found; found = this.#availableIn(found.last + 1, last, rules)) {
      // A record that crashes its consumer would otherwise take its neighbours with it to the delivery limit.
      if (isLastAttempt(found, rules)) {
        if (acquisition.count === 0) this.#lock({ ...found, last: found.first }, acquisition);
        return false;
      }
      const left = isRecordsMaxStrict ? recordsMax - acquisition.count : Number.POSITIVE_INFINITY;
      this.#lock({ ...found, last: Math.min(found.last, found.first + left - 1) }, acquisition);
      if (isRecordsMaxStrict && acquisition.count >= recordsMax) return false;
    }
    return acquisition.count < recordsMax && this.#nextOffset > last;
  }

  /** The first range between two offsets that can be locked. It is cut to the limits on locked and unfinished records. */
  #availableIn(first: number, last: number, rules: WindowRules): Range | undefined {
    const locksLeft = rules.sharePartitionMaxRecordLocks - this.#lockedCount;
    if (last < first || locksLeft <= 0) return undefined;
    for (let index = this.#indexOf(first); index < this.#ranges.length; index++) {
      const range = this.#ranges[index] as Range;
      if (range.first > last) return undefined;
      if (range.lock !== undefined || range.dueMs !== undefined || range.archiveCause !== undefined) continue;
      if ((range.unparkedIn ?? 0) > this.#stored.version) continue;
      const from = Math.max(first, range.first);
      return { ...range, first: from, last: Math.min(last, range.last, from + locksLeft - 1) };
    }
    const unstoredLeft = this.hasSdkWorkers ? this.#stored.nextOffset + unstoredMax - this.#nextOffset : locksLeft;
    const room = Math.min(locksLeft, unstoredLeft, unfinishedMax - this.#unfinishedCount);
    if (room <= 0 || this.#nextOffset > last) return undefined;
    return { first: this.#nextOffset, last: Math.min(last, this.#nextOffset + room - 1), deliveryCount: 0 };
  }

  #lock({ first, last, deliveryCount, lapsed }: Range, acquisition: Acquisition): void {
    const locked = { first, last, deliveryCount: deliveryCount + 1, lock: acquisition.lock, lapsed };
    append(acquisition.ranges, { first, last, deliveryCount: locked.deliveryCount });
    acquisition.count += last - first + 1;
    if (first < this.#nextOffset) {
      this.#rewrite(first, last, () => locked);
      return;
    }
    append(this.#ranges, locked);
    this.#addToCounts(locked, 1);
    this.#nextOffset = last + 1;
  }

  #unlocked(
    range: Range,
    event: 'released' | 'expired',
    rules: WindowRules,
    { delayMs = 0, error, isUnprocessed }: Partial<Acknowledgement> = {},
  ): Range | undefined {
    const { first, last, lapsed } = range;
    const deliveryCount = range.deliveryCount - (isUnprocessed ? 1 : 0);
    const { count, clock } = this.#ports;
    this.#version += 1;
    count(event, last - first + 1);
    if (deliveryCount >= rules.shareDeliveryCountLimit) {
      count('discarded', last - first + 1);
      return this.#givenUp(range, 'delivery-limit', rules, errorOf(range, event, error));
    }
    const dueMs = delayMs > 0 ? Math.ceil((clock.monotonicMs() + delayMs) / dueStepMs) * dueStepMs : undefined;
    return { first, last, deliveryCount, dueMs, lapsed };
  }

  #givenUp(
    { first, last, deliveryCount }: Range,
    archiveCause: ArchiveCause,
    rules: WindowRules,
    given: string | undefined,
  ): Range | undefined {
    const error = given !== undefined && this.#ports.errors.length > errorsLengthMax.shard ? errorNotKept : given;
    if (rules.deadLetterTopic !== undefined) return { first, last, deliveryCount, archiveCause, error };
    this.#ports.onSkipped({ offset: first, count: last - first + 1, reason: archiveCause });
    return undefined;
  }

  #addToCounts({ first, last, lock, dueMs, isInDoubt, archiveCause, error = '' }: Range, sign: 1 | -1): void {
    const count = sign * (last - first + 1);
    this.#unfinishedCount += count;
    if (lock !== undefined) this.#lockedCount += count;
    if (archiveCause !== undefined) this.#archivingCount += count;
    if (isInDoubt) this.#inDoubtCount += count;
    else if (dueMs !== undefined) this.#postponedCount += count;
    this.#errorsLength += count * error.length;
    this.#ports.errors.length += count * error.length;
  }

  #isHeld({ lock, lapsed }: Range, type: Acknowledgement['type'], memberId: string): boolean {
    if (lock?.memberId === memberId) return true;
    return type === 'accept' && lapsed?.memberId === memberId && lapsed.endMs > this.#ports.clock.monotonicMs();
  }

  #firstNotHeld({ first, last, type, isResent = false }: Acknowledgement, memberId: string): number | undefined {
    // An earlier attempt of a resent acknowledgement may have been applied. Records that already have its outcome are no error.
    const mayBeApplied = isResent && type !== 'renew';
    let at: number = first;
    for (let index = this.#indexOf(first); at <= last; index++) {
      const range = this.#ranges[index];
      if (range === undefined || range.first > last) return mayBeApplied && last < this.#nextOffset ? undefined : at;
      if (range.first > at && !mayBeApplied) return at;
      const isApplied = mayBeApplied && (type === 'release' || (type === 'reject' && range.archiveCause !== undefined));
      if (!isApplied && !this.#isHeld(range, type, memberId)) return Math.max(at, range.first);
      at = range.last + 1;
    }
    return undefined;
  }

  /** Replaces each range's part between two offsets with the result of `change`. `undefined` finishes that part. */
  #rewrite(first: number, last: number, change: (range: Range) => Range | undefined): void {
    const start = this.#indexOf(first);
    const replacement: Range[] = [];
    let end = start;
    for (let range = this.#ranges[end]; range !== undefined && range.first <= last; range = this.#ranges[++end]) {
      const inside = { ...range, first: Math.max(first, range.first), last: Math.min(last, range.last) };
      const changed = change(inside);
      if (range.first < first) append(replacement, { ...range, last: first - 1 });
      this.#addToCounts(inside, -1);
      if (changed !== undefined) {
        this.#addToCounts(changed, 1);
        append(replacement, changed);
      }
      if (range.last > last) append(replacement, { ...range, first: last + 1 });
    }
    if (end > start) this.#ranges.splice(start, end - start, ...replacement);
  }

  /** The index of the first range that ends at or after the offset. */
  #indexOf(offset: number): number {
    return firstIndex(this.#ranges, ({ last }) => last >= offset);
  }
}

interface Acquisition extends Claim {
  readonly ranges: DeliveredRange[];
  count: number;
}

function errorOf({ lock }: Range, event: 'released' | 'expired', given: string | undefined): string | undefined {
  return given ?? (lock?.isOfSdkWorker ? noErrorGiven[event] : undefined);
}

/**
 * Whether the next delivery is the records' last, in which case each is delivered alone. A limit of 2 is exempt: every
 * redelivery would be the last, and delivering all of them one by one would be too slow.
 */
function isLastAttempt({ deliveryCount }: Range, { shareDeliveryCountLimit }: WindowRules): boolean {
  return shareDeliveryCountLimit > 2 && deliveryCount + 1 >= shareDeliveryCountLimit;
}

function singles(range: Range): Range[] {
  return Array.from({ length: range.last - range.first + 1 }, (_, at) => ({
    ...range,
    first: range.first + at,
    last: range.first + at,
  }));
}

function inOrder(ranges: readonly Range[]): Range[] {
  const merged: Range[] = [];
  for (const range of [...ranges].sort((a, b) => a.first - b.first)) append(merged, range);
  return merged;
}

/** Adds a range at the end, or extends the last one if only their offsets differ. */
function append(ranges: Range[], range: Range): void {
  const previous = ranges.at(-1);
  const continues =
    previous?.last === range.first - 1 &&
    previous.deliveryCount === range.deliveryCount &&
    previous.lock === range.lock &&
    previous.lapsed === range.lapsed &&
    previous.error === range.error &&
    previous.dueMs === range.dueMs &&
    previous.isInDoubt === range.isInDoubt &&
    previous.unparkedIn === range.unparkedIn &&
    previous.archiveCause === range.archiveCause;
  if (continues) ranges[ranges.length - 1] = { ...previous, last: range.last };
  else ranges.push(range);
}
