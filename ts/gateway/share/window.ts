import { assert } from '../../model/assert.js';
import type { Offset } from '../../model/offset.js';
import { type Acknowledgement, type AcquireLimits, countOf, type DeliveredRange } from '../../model/share-records.js';
import type { ShareState } from '../../model/share-requests.js';

/** The events that the metrics count. A record at its delivery limit counts as `discarded`, and also as `released` or `expired`. */
export const recordEvents = ['acquired', 'accepted', 'rejected', 'released', 'expired', 'discarded'] as const;
export type CountRecords = (event: (typeof recordEvents)[number], count: number) => void;

export interface Lock {
  readonly memberId: string;
  /** Monotonic time at which the lock expires. */
  readonly endMs: number;
}

/** The group's configs, which may change between calls. */
export interface WindowRules {
  readonly shareDeliveryCountLimit: number;
  readonly sharePartitionMaxRecordLocks: number;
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

interface Range {
  readonly first: number;
  readonly last: number;
  readonly deliveryCount: number;
  /** Absent if the records are available for another delivery. */
  readonly lock?: Lock | undefined;
}

/** Overrides a higher setting, so that the state always fits in one record and in one message between nodes. */
const unfinishedMax = 10_000;

/**
 * The records of one share partition that are in flight: a pure state machine over ranges of offsets.
 *
 *   offsets │ … 17     │ 18 19  │ 20 21 22 │ 23 24 25  │ 26 …
 *   state   │ finished │ locked │ finished │ available │ never delivered
 *                        ▲                               ▲
 *                        start offset                    nextOffset
 *
 * A member holds a locked record. An available record was released or its lock expired, and waits for another delivery. A finished
 * record was accepted or rejected, or has reached its delivery limit. The start offset is that of the oldest unfinished record.
 *
 * Only unfinished records are kept, and `sharePartitionMaxRecordLocks` bounds their number. A slow record therefore does not
 * hold up the ones after it.
 */
export class InFlightWindow {
  readonly #count: CountRecords;
  /** The unfinished records, in order of offset and all below `#nextOffset`. */
  readonly #ranges: Range[];
  #nextOffset: number;
  #unfinishedCount: number;
  #version = 1;

  constructor({ nextOffset, unfinished }: ShareState, count: CountRecords) {
    this.#count = count;
    this.#ranges = [...unfinished];
    this.#nextOffset = nextOffset;
    this.#unfinishedCount = countOf(unfinished);
  }

  /** Increases with every change that must become durable. Acquiring a record is no such change. */
  get version(): number {
    return this.#version;
  }

  /** The state from which a new leader would continue. It does not count the deliveries that are still locked. */
  get state(): ShareState {
    const unfinished: DeliveredRange[] = [];
    for (const { first, last, deliveryCount, lock } of this.#ranges)
      append(unfinished, { first, last, deliveryCount: lock === undefined ? deliveryCount : deliveryCount - 1 });
    return { nextOffset: this.#nextOffset as Offset, unfinished };
  }

  /** Infinite if no record is locked. */
  get nextLockEndMs(): number {
    let endMs = Number.POSITIVE_INFINITY;
    for (const { lock } of this.#ranges) if (lock !== undefined) endMs = Math.min(endMs, lock.endMs);
    return endMs;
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
    this.#count('acquired', acquisition.count);
    return acquisition.ranges;
  }

  /** Finishes offsets that have no record to deliver. Locked ones stay, so that their member can still acknowledge them. */
  skip(first: number, last: number): void {
    if (last < first) return;
    assert(first <= this.#nextOffset, 'skipping offsets must not pass over undelivered records');
    const unfinishedCount = this.#unfinishedCount;
    this.#rewrite(first, last, (range) => (range.lock === undefined ? undefined : range));
    if (last >= this.#nextOffset || this.#unfinishedCount < unfinishedCount) this.#version += 1;
    this.#nextOffset = Math.max(this.#nextOffset, last + 1);
  }

  /**
   * Applies all acknowledgements, which must not overlap. If the member does not hold one of their offsets, it applies none
   * and returns that offset. `lock` replaces the locks that are renewed.
   */
  acknowledge(acknowledgements: readonly Acknowledgement[], lock: Lock, rules: WindowRules): number | undefined {
    for (const { first, last } of acknowledgements) {
      const notHeld = this.#firstNotHeld(first, last, lock.memberId);
      if (notHeld !== undefined) return notHeld;
    }
    for (const { first, last, type } of acknowledgements) {
      if (type === 'renew') this.#rewrite(first, last, (range) => ({ ...range, lock }));
      else if (type === 'release') this.#rewrite(first, last, (range) => this.#unlocked(range, 'released', rules));
      else {
        this.#rewrite(first, last, () => undefined);
        this.#version += 1;
        if (type !== 'gap') this.#count(type === 'accept' ? 'accepted' : 'rejected', last - first + 1);
      }
    }
    return undefined;
  }

  release(memberId: string, rules: WindowRules): void {
    this.#rewrite(0, this.#nextOffset, (range) =>
      range.lock?.memberId === memberId ? this.#unlocked(range, 'released', rules) : range,
    );
  }

  expire(nowMs: number, rules: WindowRules): void {
    this.#rewrite(0, this.#nextOffset, (range) =>
      range.lock !== undefined && range.lock.endMs <= nowMs ? this.#unlocked(range, 'expired', rules) : range,
    );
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

  /** The first available range between two offsets. Records that were never delivered are available while there is room. */
  #availableIn(first: number, last: number, rules: WindowRules): Range | undefined {
    if (last < first) return undefined;
    for (let index = this.#indexOf(first); index < this.#ranges.length; index++) {
      const range = this.#ranges[index] as Range;
      if (range.first > last) return undefined;
      if (range.lock === undefined) return { ...range, first: Math.max(first, range.first), last: Math.min(last, range.last) };
    }
    const room = Math.min(rules.sharePartitionMaxRecordLocks, unfinishedMax) - this.#unfinishedCount;
    if (room <= 0 || this.#nextOffset > last) return undefined;
    return { first: this.#nextOffset, last: Math.min(last, this.#nextOffset + room - 1), deliveryCount: 0 };
  }

  #lock({ first, last, deliveryCount }: Range, acquisition: Acquisition): void {
    const locked = { first, last, deliveryCount: deliveryCount + 1, lock: acquisition.lock };
    append(acquisition.ranges, { first, last, deliveryCount: locked.deliveryCount });
    acquisition.count += last - first + 1;
    if (first < this.#nextOffset) {
      this.#rewrite(first, last, () => locked);
      return;
    }
    append(this.#ranges, locked);
    this.#unfinishedCount += last - first + 1;
    this.#nextOffset = last + 1;
  }

  #unlocked({ first, last, deliveryCount }: Range, event: 'released' | 'expired', rules: WindowRules): Range | undefined {
    this.#version += 1;
    this.#count(event, last - first + 1);
    if (deliveryCount < rules.shareDeliveryCountLimit) return { first, last, deliveryCount };
    this.#count('discarded', last - first + 1);
    return undefined;
  }

  #firstNotHeld(first: number, last: number, memberId: string): number | undefined {
    let at = first;
    for (let index = this.#indexOf(first); at <= last; index++) {
      const range = this.#ranges[index];
      if (range === undefined || range.first > at || range.lock?.memberId !== memberId) return at;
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
      if (changed === undefined) this.#unfinishedCount -= inside.last - inside.first + 1;
      else append(replacement, changed);
      if (range.last > last) append(replacement, { ...range, first: last + 1 });
    }
    if (end > start) this.#ranges.splice(start, end - start, ...replacement);
  }

  /** The index of the first range that ends at or after the offset. */
  #indexOf(offset: number): number {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#ranges[middle] as Range).last < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

interface Acquisition extends Claim {
  readonly ranges: DeliveredRange[];
  count: number;
}

/** With a limit of 2, every redelivery is the last attempt, and single records would be too slow. */
function isLastAttempt({ deliveryCount }: Range, { shareDeliveryCountLimit }: WindowRules): boolean {
  return shareDeliveryCountLimit > 2 && deliveryCount + 1 >= shareDeliveryCountLimit;
}

/** Adds a range at the end, or extends the last one if only their offsets differ. */
function append(ranges: Range[], range: Range): void {
  const previous = ranges.at(-1);
  const continues =
    previous?.last === range.first - 1 && previous.deliveryCount === range.deliveryCount && previous.lock === range.lock;
  if (continues) ranges[ranges.length - 1] = { ...previous, last: range.last };
  else ranges.push(range);
}
