// One fetch of many partitions, which waits until enough data is available, like Kafka's class of the same name. fetch.ts creates
// one for each request.
//
// An *entry* is one partition of the request. A *pass* tries to build the whole response, and consists of *rounds* of concurrent
// reads. Say a response may have 4 MiB, and each of ten entries 1 MiB. The first round reads four entries. If they return 2 MiB
// together, the second round reads two more, and so on until the response is full or every entry is read.
//
// If a pass finds less than `sizeMin`, it releases its batches and the fetch waits. A *tail* is a shard's notification that a
// partition has new committed batches. The fetch adds up their sizes, and starts another pass once there is enough.
//
// A *borrowed* fetch has one entry, and a caller that copies the batches at once. Any other fetch holds its batches until the
// response is sent, and reserves their size in *fetch memory*, a budget that all fetches of this thread share.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { HeldRead, LargerBatch, PartitionOffsets, Tail } from '../../model/ports.js';
import { offsetsOf, visibleEndOf } from '../partitions/isolation.js';
import type { TailFollower } from '../partitions/tails.js';
import type { Deadline } from '../requests/deadlines.js';
import type { FetchEntry, FetchedPartition, FetchPorts, FetchRequest, FetchResult } from './fetch-types.js';

/** Maximum number of not-yet-read entries whose offsets are looked up concurrently, to find out whether they have data. */
const concurrentLookupsMax = 256;
/** Maximum number of reads in one round. A client that asks for a few bytes of each partition could otherwise start thousands. */
const concurrentReadsMax = 256;

/**
 * Reading stops when less than this fraction of the response is free. A batch would hardly fit, and each attempt costs
 * another round of reads.
 */
const freeFractionMin = 1 / 16;

/**
 * One fetch in progress. It makes passes over all entries, each pass starting from scratch, until one
 * yields enough bytes or the wait time is over.
 *
 * An entry is skipped if it is known to have nothing to read at its fetch offset. For *watched* partitions, those whose tails
 * this thread already receives, that is known from `Tails`, and for others from an earlier read or describe call.
 */
export class DelayedFetch implements Deadline {
  readonly #ports: FetchPorts;
  /** The shared set of waiting fetches. It includes this one while it waits. */
  readonly #waiting: Set<DelayedFetch>;
  readonly #request: FetchRequest;
  readonly #done: (result: FetchResult) => void;
  #results: (Result<FetchedPartition, Failure> | undefined)[] = [];
  /** The last known offsets of each entry's log. */
  readonly #ends: (PartitionOffsets | undefined)[];
  /**
   * Indexes of the entries that this pass must read, in order. `#next` is the position of the first that has not been read,
   * and `#nextToDescribe` that of the first whose offsets have not been looked up.
   */
  #unread: readonly number[] = [];
  #next = 0;
  #nextToDescribe = 0;
  #inFlight = 0;
  #foundSize = 0;
  /** Fetch memory reserved for this pass. */
  #reserved = 0;
  /** Set when the wait is over. The next pass produces the response, whatever it finds. */
  #isLast = false;
  #isPassing = false;
  /** Entries whose first batch is larger than the size requested for them. */
  #oversized: { readonly index: number; readonly size: number }[] = [];
  /** Whether `#oversized` is in descending order of index. */
  #isSorted = true;
  /** The first entry that has batches in this pass. */
  #firstFound = Number.POSITIVE_INFINITY;
  /** Set when more data is available than fits in the response. */
  #isFull = false;
  #isDone = false;
  #tick: number | undefined;
  #followers: readonly EntryFollower[] | undefined;
  #arrivedSize = 0;
  #isRetryScheduled = false;

  constructor(ports: FetchPorts, waiting: Set<DelayedFetch>, request: FetchRequest, done: (result: FetchResult) => void) {
    this.#ports = ports;
    this.#waiting = waiting;
    this.#request = request;
    this.#done = done;
    this.#isLast = request.waitMs <= 0;
    // A fetch that does not wait must see current offsets, so it ignores cached ones.
    this.#ends = request.entries.map(({ routed }) => (this.#isLast ? undefined : ports.tails.ends(routed)));
  }

  start(): void {
    this.#startPass();
  }

  /** Starts a pass. Its memory is reserved up front and released before the next pass, so a waiting fetch holds none. */
  #startPass(): void {
    const { entries, sizeMax } = this.#request;
    this.#isPassing = true;
    this.#arrivedSize = 0;
    this.#next = 0;
    this.#nextToDescribe = 0;
    this.#foundSize = 0;
    this.#firstFound = Number.POSITIVE_INFINITY;
    this.#oversized = [];
    this.#isFull = false;
    const unread: number[] = [];
    let wanted = 0;
    for (let index = 0; index < entries.length; index++) {
      if (this.#isEmpty(index)) continue;
      unread.push(index);
      wanted += (entries[index] as FetchEntry).sizeMax;
    }
    this.#unread = unread;
    this.#reserved = this.#request.isBorrowed ? 0 : Math.min(wanted, sizeMax);
    if (this.#reserved === 0) this.#startRound();
    else this.#ports.memory.reserve(this.#reserved, () => this.#startRound());
  }

  /** Whether the entry is known to have no data. False if unknown. */
  #isEmpty(index: number): boolean {
    const ends = this.#ends[index];
    const { offset } = this.#request.entries[index] as FetchEntry;
    return ends !== undefined && this.#visibleEnd(ends) <= offset && offset <= ends.highWatermark;
  }

  #visibleEnd(ends: PartitionOffsets): Offset {
    return visibleEndOf(ends, this.#request.isolation);
  }

  /**
   * Starts one round: as many reads as fit in the response if each returns its maximum. The next round uses the space they
   * leave. The round also looks up the offsets of later entries, because in a large fetch most have no data, and because
   * the client needs its lag even for partitions that do not fit.
   */
  #startRound(): void {
    const { entries, sizeMax } = this.#request;
    this.#inFlight = 1;
    // The round itself counts as one call until `#onCallDone` below, so that reads which complete at once cannot end it early.
    let left = this.#hasSpace() ? sizeMax - this.#foundSize : 0;
    for (; this.#next < this.#unread.length && left > sizeMax * freeFractionMin; this.#next++) {
      if (this.#inFlight > concurrentReadsMax) break;
      const index = this.#unread[this.#next] as number;
      if (this.#isEmpty(index)) continue;
      const entry = entries[index] as FetchEntry;
      const size = Math.min(entry.sizeMax, left);
      left -= size;
      this.#inFlight += 1;
      this.#read(index, entry, size);
    }
    this.#lookUpOffsets();
    this.#onCallDone();
  }

  /**
   * Looks up the offsets of entries that have not been read. A lagging consumer with thousands of partitions gets only a
   * few per response, and querying all the others each time would cost more than those reads. So a lookup leaves the
   * partition watched for a while, as it will be anyway once the consumer has caught up.
   */
  #lookUpOffsets(): void {
    this.#nextToDescribe = Math.max(this.#nextToDescribe, this.#next);
    // Lookups that complete synchronously do not count towards the limit. Otherwise rounds would recurse thousands deep.
    const inFlightMax = this.#inFlight + concurrentLookupsMax;
    for (; this.#inFlight < inFlightMax && this.#nextToDescribe < this.#unread.length; this.#nextToDescribe++) {
      const index = this.#unread[this.#nextToDescribe] as number;
      const entry = this.#request.entries[index] as FetchEntry;
      const known = this.#ends[index];
      if (known !== undefined && known.highWatermark > entry.offset) continue;
      this.#inFlight += 1;
      if (known !== undefined || this.#isLast) this.#describe(index, entry);
      else this.#ports.tails.peek(entry.routed, (result) => this.#onDescribed(index, result));
    }
  }

  #read(index: number, { routed, offset }: FetchEntry, size: number): void {
    const { isBorrowed, isolation } = this.#request;
    const { handle } = routed.route;
    routed.calls.call<HeldRead | LargerBatch>(
      (port, done) =>
        isBorrowed
          ? port.read(handle, offset, size, done, false, isolation)
          : port.hold(handle, { offset, sizeMax: size, isolation }, done),
      (result) => {
        if (!result.ok && result.error.error === 'remote-read-pending' && !isBorrowed) return this.#onDownloading(index);
        if (!result.ok) this.#results[index] = result;
        else if ('sizeNeeded' in result.value) {
          this.#oversized.push({ index, size: result.value.sizeNeeded });
          this.#isSorted = false;
        } else {
          const added = this.#addToResponse(result.value);
          this.#results[index] = ok(added);
          if (added.batches !== undefined) this.#firstFound = Math.min(this.#firstFound, index);
          this.#updateOffsets(index, result.value);
        }
        this.#onCallDone();
      },
    );
  }

  /**
   * The entry's batches are on their way from tiered storage. It counts as empty in this pass, so it delays no other entry and
   * holds no memory. The caller of a borrowed fetch gets the failure instead, and repeats the fetch itself.
   */
  #onDownloading(index: number): void {
    this.#scheduleRetry();
    this.#describe(index, this.#request.entries[index] as FetchEntry);
  }

  #scheduleRetry(): void {
    if (this.#isRetryScheduled || this.#isLast) return;
    this.#isRetryScheduled = true;
    const onDeadline = () => {
      this.#isRetryScheduled = false;
      this.#arrivedSize = Number.POSITIVE_INFINITY;
      this.#retryIfEnoughData();
    };
    this.#ports.deadlines.add(0, { onDeadline });
  }

  #describe(index: number, { routed }: FetchEntry): void {
    routed.calls.describe(routed.route.handle, (result) => this.#onDescribed(index, result));
  }

  #onDescribed(index: number, result: Result<PartitionOffsets, Failure>): void {
    this.#results[index] = result.ok ? ok(withoutBatches(result.value)) : result;
    if (result.ok) this.#updateOffsets(index, result.value);
    this.#onCallDone();
  }

  // While the fetch waits for tails, this may overwrite newer offsets from a tail. That is harmless: the partition was read
  // because it has data, so it still counts as non-empty.
  #updateOffsets(index: number, ends: PartitionOffsets): void {
    this.#ends[index] = offsetsOf(ends);
  }

  #addToResponse(read: HeldRead): FetchedPartition {
    const { batches } = read;
    // The first batch found may be larger than the whole response.
    const fits = batches !== undefined && (this.#foundSize === 0 || this.#foundSize + batches.size <= this.#request.sizeMax);
    if (fits) {
      this.#foundSize += batches.size;
      // Respond regardless of `sizeMin`, because the rest of this partition can only come with the next request.
      this.#isFull ||= batches.next < this.#visibleEnd(read);
    } else {
      this.#isFull ||= batches !== undefined;
      batches?.release?.();
    }
    return fits ? read : withoutBatches(read);
  }

  #onCallDone(): void {
    this.#inFlight -= 1;
    if (this.#inFlight > 0) return;
    const count = this.#unread.length;
    if ((this.#next < count && this.#hasSpace()) || this.#nextToDescribe < count) this.#startRound();
    else if (this.#oversized.length > 0) this.#readOversized();
    else this.#onPassDone();
  }

  #hasSpace(): boolean {
    // A batch larger than the whole response must be sent alone, as the first data found.
    if (this.#foundSize === 0 && this.#oversized.length > 0) return false;
    const { sizeMax } = this.#request;
    return sizeMax - this.#foundSize > sizeMax * freeFractionMin;
  }

  /**
   * Reads a batch that was larger than its requested size. It is read if this pass's reservation can cover it. Failing that,
   * if no earlier entry has data, it is returned alone under a reservation of its own. Without that rule, it would starve
   * beside partitions that always have data.
   */
  #readOversized(): void {
    if (!this.#isSorted) this.#oversized.sort((a, b) => b.index - a.index);
    this.#isSorted = true;
    const { index, size } = this.#oversized.pop() ?? { index: 0, size: 0 };
    const entry = this.#request.entries[index] as FetchEntry;
    this.#inFlight = 1;
    if (this.#growReservation(this.#foundSize + size)) this.#read(index, entry, size);
    else if (this.#firstFound >= index) {
      this.#discardBatches();
      this.#reserved = size;
      this.#ports.memory.reserve(size, () => this.#read(index, entry, size));
    } else {
      this.#isFull = true;
      this.#describe(index, entry);
    }
  }

  /** Discards the batches read so far, in favor of an oversized one. The next request fetches them again. */
  #discardBatches(): void {
    this.#results = this.#results.map((result) => {
      if (result?.ok !== true || result.value.batches === undefined) return result;
      result.value.batches.release?.();
      return ok(withoutBatches(result.value));
    });
    // The oversized batch is sent alone, because only its own size is reserved.
    this.#isFull ||= this.#foundSize > 0 || this.#isAnyLeft;
    this.#next = this.#unread.length;
    this.#foundSize = 0;
    this.#firstFound = Number.POSITIVE_INFINITY;
    this.#releaseMemory();
  }

  /** Whether any unread entry may have data. */
  get #isAnyLeft(): boolean {
    return this.#unread.slice(this.#next).some((index) => !this.#isEmpty(index));
  }

  #onPassDone(): void {
    const hasFailed = this.#results.some((result) => result !== undefined && !result.ok && this.#endsWait(result.error));
    this.#isFull ||= this.#isAnyLeft;
    const isEnough = this.#isFull || this.#foundSize >= this.#request.sizeMin;
    // The pass stays active until its memory is released. Partitions that `#wait` starts to follow may report data before
    // then, which is added to `#arrivedSize`.
    if (this.#isLast || hasFailed || isEnough || !this.#wait()) {
      this.#isPassing = false;
      this.#respond();
      return;
    }
    this.#releaseResults();
    this.#releaseMemory();
    this.#isPassing = false;
    if (this.#arrivedSize > 0) this.#retryIfEnoughData();
  }

  /**
   * A Kafka client fetches again without a pause, so it is told that tiered storage has failed only when the wait is over. Any
   * other failure ends the wait at once.
   */
  #endsWait({ error }: Failure): boolean {
    return error !== 'remote-storage-failed' || this.#request.isBorrowed === true;
  }

  /** Starts waiting for data. Returns false if too many fetches are already waiting. */
  #wait(): boolean {
    if (this.#followers !== undefined) return true;
    const { deadlines, tails, waitingMax } = this.#ports;
    if (this.#waiting.size >= waitingMax) return false;
    this.#waiting.add(this);
    this.#tick = deadlines.add(this.#request.waitMs, this);
    const { entries, isolation } = this.#request;
    const onArrived: OnArrived = (index, size, ends, batches) => this.#onArrived(index, size, ends, batches);
    const followers = entries.map((entry, index) => new EntryFollower(index, this.#endOf(index, entry), isolation, onArrived));
    this.#followers = followers;
    for (const follower of followers) tails.follow((entries[follower.index] as FetchEntry).routed, follower);
    return true;
  }

  /** The offset up to which the entry's log has been seen. */
  #endOf(index: number, { offset }: FetchEntry): Offset {
    const result = this.#results[index];
    return result?.ok === true ? this.#visibleEnd(result.value) : offset;
  }

  #onArrived(index: number, size: number, ends: PartitionOffsets | undefined, batches: Tail['batches']): void {
    this.#ends[index] = ends;
    // The entry's watch has failed or ended, so nothing would wake the fetch again.
    if (ends === undefined) this.#isLast = true;
    if (this.#canRespondFromTail(size) && ends !== undefined && batches?.base === this.#request.entries[index]?.offset) {
      this.#results[index] = ok({ ...ends, batches });
      this.#respond();
      return;
    }
    this.#arrivedSize += size;
    this.#retryIfEnoughData();
  }

  /**
   * Whether the batches in a tail notification can be the response, without a read. Only a borrowed fetch can use them,
   * because they are valid only during the notification.
   */
  #canRespondFromTail(size: number): boolean {
    const { entries, sizeMin, sizeMax, isBorrowed } = this.#request;
    const [entry] = entries;
    if (this.#isPassing || this.#followers === undefined || !isBorrowed || entry === undefined) return false;
    return this.#arrivedSize === 0 && size >= sizeMin && size <= Math.min(entry.sizeMax, sizeMax);
  }

  #retryIfEnoughData(): void {
    if (this.#isPassing || this.#followers === undefined) return;
    if (this.#foundSize + this.#arrivedSize >= this.#request.sizeMin) this.#startPass();
  }

  onDeadline(): void {
    this.#tick = undefined;
    this.completeNow();
  }

  /** Stops waiting and responds with whatever data is available. */
  completeNow(): void {
    if (this.#isDone) return;
    this.#isLast = true;
    if (this.#tick !== undefined) this.#ports.deadlines.remove(this.#tick, this);
    this.#tick = undefined;
    if (!this.#isPassing) this.#startPass();
  }

  /** Cancels the fetch because its response is no longer needed. */
  cancel(): void {
    if (this.#isDone) return;
    this.#isLast = true;
    if (this.#isPassing) return;
    this.#respond([]);
  }

  #stopWaiting(): void {
    const followers = this.#followers;
    if (followers === undefined) return;
    this.#followers = undefined;
    this.#waiting.delete(this);
    const { tails, deadlines } = this.#ports;
    const { entries } = this.#request;
    for (const follower of followers) tails.pause((entries[follower.index] as FetchEntry).routed, follower);
    if (this.#tick !== undefined) deadlines.remove(this.#tick, this);
    this.#tick = undefined;
  }

  /** Makes the reservation at least `size`. Returns false if that exceeds the response size or would have to wait. */
  #growReservation(size: number): boolean {
    if (size <= this.#reserved) return true;
    if (size > this.#request.sizeMax || !this.#ports.memory.tryReserve(size - this.#reserved)) return false;
    this.#reserved = size;
    return true;
  }

  #shrinkReservation(size: number): void {
    const spare = Math.max(0, this.#reserved - size);
    this.#reserved -= spare;
    if (spare > 0) this.#ports.memory.release(spare);
  }

  #releaseMemory(): void {
    this.#shrinkReservation(0);
  }

  #releaseResults(): void {
    for (const result of this.#results) if (result?.ok === true) result.value.batches?.release?.();
    this.#results = [];
  }

  /** Returns a result for every entry. Entries that were not read get an empty one. */
  #allResults(): readonly Result<FetchedPartition, Failure>[] {
    return this.#request.entries.map((_, index) => this.#results[index] ?? ok(withoutBatches(this.#ends[index] ?? none)));
  }

  #respond(results = this.#allResults()): void {
    this.#isDone = true;
    this.#stopWaiting();
    let size = 0;
    for (const result of results) if (result.ok) size += result.value.batches?.size ?? 0;
    this.#shrinkReservation(size);
    const release = () => {
      this.#releaseResults();
      this.#releaseMemory();
    };
    this.#done({ results, release });
  }
}

function withoutBatches({ logStart, highWatermark, lastStable }: PartitionOffsets): FetchedPartition {
  return { logStart, highWatermark, lastStable, batches: undefined };
}

const none: PartitionOffsets = { logStart: 0 as Offset, highWatermark: 0 as Offset, lastStable: 0 as Offset };

/**
 * Reports that `size` bytes arrived for the fetch's partition at `index`. An infinite size makes the fetch read its
 * partitions again.
 */
type OnArrived = (index: number, size: number, ends: PartitionOffsets | undefined, batches: Tail['batches']) => void;

/** Watches one partition (an entry) of a delayed fetch, and notifies the fetch when its offsets move. */
class EntryFollower implements TailFollower {
  readonly index: number;
  /** The fetch knows of everything that it may read below this offset. */
  #seen: Offset;
  readonly #isolation: Isolation | undefined;
  readonly #onArrived: OnArrived;

  constructor(index: number, seen: Offset, isolation: Isolation | undefined, onArrived: OnArrived) {
    this.index = index;
    this.#seen = seen;
    this.#isolation = isolation;
    this.#onArrived = onArrived;
  }

  onOpened(ends: Result<PartitionOffsets, Failure>): void {
    // Make the fetch read again, to pick up data that arrived before the watch began, or to report the failure.
    if (!ends.ok) this.#onArrived(this.index, Number.POSITIVE_INFINITY, undefined, undefined);
    else if (visibleEndOf(ends.value, this.#isolation) > this.#seen)
      this.#onArrived(this.index, Number.POSITIVE_INFINITY, ends.value, undefined);
  }

  onTail(tail: Tail): void {
    const end = visibleEndOf(tail, this.#isolation);
    // A truncation must also wake the fetch.
    const isTruncated = tail.highWatermark < this.#seen;
    if (end <= this.#seen && !isTruncated) {
      this.#onArrived(this.index, 0, offsetsOf(tail), undefined);
      return;
    }
    const size = isTruncated ? undefined : this.#sizeOf(tail);
    this.#seen = end;
    this.#onArrived(this.index, size ?? Number.POSITIVE_INFINITY, offsetsOf(tail), size === undefined ? undefined : tail.batches);
  }

  /**
   * The size of what became readable, if that is exactly the tail's batches. For a committed reader it may not be, because a
   * transaction marker also makes earlier batches readable.
   */
  #sizeOf({ batches, isCommitted }: Tail): number | undefined {
    if (batches === undefined || this.#isolation !== 'read_committed') return batches?.size;
    return isCommitted === true && batches.base <= this.#seen ? batches.size : undefined;
  }
}
