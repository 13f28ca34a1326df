import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { filterLimits } from '@millrace/protocol/record-filter';
import { matchesFilter } from '@millrace/protocol/records/filter';
import type { Batches, PartitionOffsets, Tail } from '../../../model/ports.js';
import { offsetsOf, visibleEndOf } from '../../isolation.js';
import type { RoutedPartition } from '../../routing.js';
import type { TailFollower } from '../../tails.js';
import { type CatchUpRead, type FeedMember, isInCluster, type ReaderFeed } from '../feed.js';
import { Audience, type AudienceFeed } from './audience.js';
import type { FilteredFeeds } from './feeds.js';
import { type Entry, isLatest, LatestValues, shortKey } from './latest-values.js';
import { bytesPerCost, type Chunk, type ScannedRecord } from './scanner.js';
import { bodyOf, SelectedRecords, type Selection } from './selection.js';
import { runSteps, type Steps } from './steps.js';

const readSize = 256 << 10;
const backfillReadSize = 1 << 20;
/** One catch-up read scans at most this many bytes and makes at most this many reads, and then lets other subscribers read. */
const catchUpScanSizeMax = 4 << 20;
const catchUpReadsMax = 16;
/** The most entries of the latest values that one catch-up read looks at. That takes about a millisecond. */
const entryVisitsMax = 20_000;
/** Matches are pushed at the end of a read, or earlier once encoding them would cost this much (see `ScanOptions.visit`). */
const pendingCostMax = 8192;
/** How long the latest values are kept up to date after their last use. */
const idleMsMax = 5 * 60_000;
/** How long loading older records into the latest values is paused after the memory was full, or after a read failed. */
const backfillPauseMs = { full: 60_000, failed: 1000 };

/** The most filters of one client that the feed matches a record against. Its further filters are evaluated under its own quota. */
const overlapsMax = 32;
/** `overlapsMax` is checked for one in this many records, because the check costs as much as matching. */
const overlapCheckEvery = 16;

const internal: Failure = { error: 'internal' };

const selectionFor = ({ selection }: FeedMember) => selection as Selection;

/**
 * Follows one partition for the subscribers that have a filter or want latest values. It decodes each new batch once, looks each
 * record up in the topic's filter index, and hands it to the audiences that match. While a subscriber wants latest values, it also
 * keeps those. See decision 0141.
 *
 * Everything below `next` has been handed out and is reflected in the latest values. As with `Feed`, a reader that reaches `next`
 * becomes live, a reader that cannot accept a push catches up by offset, and the feed fails when its leader epoch ends.
 */
export class FilteredFeed implements ReaderFeed, TailFollower, AudienceFeed {
  readonly routed: RoutedPartition;
  readonly isolation: Isolation;
  readonly hasTransactions = false;
  readonly shared: FilteredFeeds;
  readonly #members = new Set<FeedMember>();
  readonly #audiences = new Map<string, Audience>();
  /** Audiences without an interval that have records to push. */
  readonly #due = new Set<Audience>();
  /** Readers that wait for the feed to advance, or for older records to be loaded into the latest values. */
  readonly #waiting = new Set<FeedMember>();
  #latest: LatestValues | undefined;
  #latestMembersCount = 0;
  #idleSinceMs = 0;
  #next = 0 as Offset;
  #batchEpoch = -1;
  #compactedBelow = 0;
  #ends: PartitionOffsets | undefined;
  #isFollowing = false;
  /** While the feed reads new batches: every record that was readable before this time has been handed out. */
  #currentAtMs = 0;
  #pendingCost = 0;
  /** The records so far that matched more than `overlapsMax` audiences. */
  #wideMatchesCount = 0;
  #isBackfilling = false;
  #backfillPausedUntilMs = Number.NEGATIVE_INFINITY;
  failure: Failure | undefined;
  isClosed = false;

  constructor(routed: RoutedPartition, isolation: Isolation, shared: FilteredFeeds) {
    this.routed = routed;
    this.isolation = isolation;
    this.shared = shared;
    shared.add(this);
  }

  get ends(): PartitionOffsets | undefined {
    return this.#ends;
  }

  get next(): Offset {
    return this.#next;
  }

  get leaderEpoch(): number {
    return Math.max(this.routed.route.leaderEpoch, this.#batchEpoch);
  }

  /** How long the feed has been behind the end of the partition. The estimate can be up to twice the real value. */
  get lagMs(): number {
    return this.#isFollowing && this.#next < this.#end ? Math.floor(this.#nowMs - this.#currentAtMs) : 0;
  }

  get compactedBelow(): number {
    return this.#compactedBelow;
  }

  #noteCompacted(until: number): void {
    this.#compactedBelow = Math.max(this.#compactedBelow, until);
  }

  get evictedBelow(): Offset {
    return this.#latest?.evictedBelow ?? this.#next;
  }

  get #latestBase(): Offset {
    return this.#latest?.base ?? this.#next;
  }

  get isInUse(): boolean {
    return this.#members.size > 0 || (this.#latest !== undefined && this.failure === undefined);
  }

  get #isRunning(): boolean {
    return !this.isClosed && this.failure === undefined;
  }

  get #nowMs(): number {
    return this.shared.clock.monotonicMs();
  }

  attach(reader: FeedMember): void {
    this.#members.add(reader);
    if (selectionFor(reader).isLatest) this.#countLatestMember(1);
  }

  detach(reader: FeedMember): void {
    this.#audiences.get(selectionFor(reader).id)?.remove(reader);
    this.#waiting.delete(reader);
    this.#members.delete(reader);
    if (selectionFor(reader).isLatest) this.#countLatestMember(-1);
  }

  #countLatestMember(change: number): void {
    this.#latestMembersCount += change;
    this.#latest ??= new LatestValues(this.shared.budget, this.#next);
    this.#latest.isIdle = this.#latestMembersCount === 0;
    this.#idleSinceMs = this.#nowMs;
  }

  close(): void {
    this.isClosed = true;
    this.shared.onClosed(this);
    this.#dropLatest();
  }

  #dropLatest(): void {
    this.#latest?.close();
    this.#latest = undefined;
  }

  /** Called periodically. Reports progress to live readers whose filters have matched nothing, and drops unused latest values. */
  *sweep(): Steps {
    if (this.#latest?.isIdle === true && this.#nowMs - this.#idleSinceMs >= idleMsMax) this.#dropLatest();
    this.shared.release(this);
    for (const reader of [...this.#members]) {
      this.#pushProgress(reader);
      yield;
    }
  }

  // Following the partition.

  onOpened(result: Result<PartitionOffsets, Failure>): void {
    if (!result.ok) {
      this.#fail(result.error);
      return;
    }
    this.#ends = result.value;
    this.#skipTo(visibleEndOf(result.value, this.isolation));
    for (const reader of [...this.#members]) reader.onOpened();
  }

  onTail(tail: Tail): void {
    if (!this.#isRunning) return;
    if (tail.highWatermark < (this.#ends?.highWatermark ?? 0)) {
      // The log was truncated. The readers find the new end when they restart on a new feed.
      if (!isInCluster(this.routed)) this.#fail({ error: 'not-leader' });
      return;
    }
    this.#ends = offsetsOf(tail);
    if (!this.#isFollowing && this.#next < this.#end) this.#run(this.#follow(tail));
  }

  get #end(): Offset {
    return visibleEndOf(this.#ends as PartitionOffsets, this.isolation);
  }

  #run(steps: Steps): void {
    runSteps(this.shared.turns, steps, () => this.#fail(internal));
  }

  #fail(failure: Failure): void {
    this.failure = failure;
    for (const reader of [...this.#members]) reader.fail(failure);
    this.shared.release(this);
  }

  /** Reads new batches up to the end of the partition. Those in `first` are in the shard's memory, so it copies them before it yields. */
  *#follow(first: Tail): Steps {
    this.#isFollowing = true;
    this.#currentAtMs = this.#nowMs;
    let goal = { end: this.#end, atMs: this.#currentAtMs };
    for (let tail: Tail | undefined = first; this.#isRunning && this.#next < this.#end; tail = undefined) {
      const from = this.#next;
      if (this.#audiences.size === 0 && this.#latest === undefined) this.#skipTo(this.#end);
      else {
        const isUsable = tail?.batches?.base === from && (tail.isCommitted === true || this.isolation === 'read_uncommitted');
        const copied = tail !== undefined && isUsable ? this.shared.scanner.tryCopy(tail, from) : undefined;
        const read = copied ?? (yield* this.shared.scanner.read(this.routed, from, readSize, this.isolation));
        const chunk = read.ok ? read.value.chunk : undefined;
        const isReadable = read.ok && read.value.logStart <= from && chunk !== undefined;
        if (!isReadable) chunk?.release();
        if (!isReadable || !(yield* this.#handOut(chunk))) this.#skipWithoutReaders();
        yield* this.#pushDue();
      }
      if (this.#next >= goal.end) [this.#currentAtMs, goal] = [goal.atMs, { end: this.#end, atMs: this.#nowMs }];
      this.#wake();
    }
    this.#isFollowing = false;
  }

  *#handOut(chunk: Chunk): Steps<boolean> {
    this.#batchEpoch = chunk.leaderEpoch;
    // Compaction has overtaken the feed, and may have removed the tombstone of a key that is still in the latest values.
    if (chunk.hasGaps) {
      this.#latest?.restart(this.#next);
      this.#noteCompacted(chunk.next);
    }
    const scanned = yield* this.shared.scanner.scan(chunk, { from: this.#next, visit: this.#visit, pause: this.#pushIfMany });
    if (scanned.ok) this.#next = scanned.value.next;
    return scanned.ok;
  }

  readonly #visit = (scanned: ScannedRecord): number | 'stop' => {
    if (!this.#isRunning) return 'stop';
    const { timestamp } = scanned;
    const offset = scanned.offset as Offset;
    const key = shortKey(scanned.key);
    const matches: Audience[] = [];
    let cost = this.shared.findAudiences(this, key, scanned, matches);
    const latest = this.#latest;
    if (matches.length > 0 || latest !== undefined) {
      const record = { offset, timestamp, body: bodyOf(scanned) };
      const entry: Entry = { ...record, key };
      latest?.put(entry);
      for (const audience of matches) audience.add(audience.selection.isLatest ? entry : record);
      if (matches.length > overlapsMax && this.#wideMatchesCount++ % overlapCheckEvery === 0) limitOverlaps(matches);
      const recordCost = 1 + record.body.length / bytesPerCost;
      this.#pendingCost += matches.length * recordCost;
      cost += recordCost + matches.length;
    }
    this.#next = (offset + 1) as Offset;
    return cost;
  };

  readonly #pushIfMany = (): Steps => this.#pushDue(pendingCostMax);

  *#pushDue(costMin = 0): Steps {
    if (this.#pendingCost < costMin) return;
    this.#pendingCost = 0;
    for (const audience of this.#due) {
      this.#due.delete(audience);
      audience.push();
      if (this.#due.size > 0) yield;
    }
  }

  #skipTo(next: Offset): void {
    this.#next = Math.max(this.#next, next) as Offset;
    this.#latest?.restart(this.#next);
  }

  /** Called when the feed cannot read the next batch. The live readers then read for themselves, and each gets its own error. */
  #skipWithoutReaders(): void {
    const leaving = [...this.#audiences.values()].flatMap((audience) => audience.disband());
    this.#skipTo(this.#end);
    for (const [reader, next] of leaving) reader.onLeftLive(next);
  }

  // Live readers.

  join(reader: FeedMember): void {
    const selection = selectionFor(reader);
    let audience = this.#audiences.get(selection.id);
    if (audience === undefined) {
      audience = new Audience(this, selection, reader.client);
      this.#audiences.set(selection.id, audience);
      this.shared.addAudience(this, audience);
    }
    audience.readers.add(reader);
    this.#pushProgress(reader);
  }

  #pushProgress(reader: FeedMember): void {
    if (this.#audiences.get(selectionFor(reader).id)?.readers.has(reader) === true && reader.next > reader.pushedNext)
      reader.pushSelected(this.encode(new SelectedRecords(0), reader.next));
  }

  onEmpty(audience: Audience): void {
    this.#audiences.delete(audience.selection.id);
    this.#due.delete(audience);
  }

  stopMatching(audience: Audience): void {
    this.shared.removeAudience(this, audience);
  }

  onDue(audience: Audience): void {
    if (audience.selection.intervalMs === 0) this.#due.add(audience);
    else this.#run(pushInTurn(audience));
  }

  positionOf(reader: FeedMember): Offset {
    return this.#audiences.get(selectionFor(reader).id)?.position ?? this.#next;
  }

  flush(reader: FeedMember): void {
    this.#audiences.get(selectionFor(reader).id)?.flush(reader);
    this.#pushProgress(reader);
  }

  encode(records: SelectedRecords, next: Offset, leaderEpoch = this.leaderEpoch): readonly Batches[] {
    return records.encode(next, leaderEpoch, this.shared.crc32c);
  }

  // Readers that are not live.

  mustWait(reader: FeedMember): boolean {
    // A follower may not have reached the end that the leader reported when the reader started.
    if (reader.next >= this.#next) return reader.next < reader.startEnd;
    return this.#needsBackfill(reader);
  }

  waitFor(reader: FeedMember): void {
    this.#waiting.add(reader);
    if (!this.#isBackfilling && this.#needsBackfill(reader)) this.#run(this.#backfill());
  }

  #wake(): void {
    if (this.#waiting.size === 0) return;
    for (const reader of [...this.#waiting]) {
      if (this.mustWait(reader)) {
        if (this.#waiting.has(reader)) this.waitFor(reader);
      } else if (this.#waiting.delete(reader)) reader.advance();
    }
  }

  #needsBackfill(reader: FeedMember): boolean {
    const { isLatest, filter } = selectionFor(reader);
    return isLatest && this.#latest?.covers(reader.next, filter.keys) === false && this.#nowMs >= this.#backfillPausedUntilMs;
  }

  /**
   * Extends the latest values backwards until they cover the readers that wait. Going backwards ends as soon as the memory is full or a
   * wanted key is found, and copies no replaced records. It is also safe against compaction, if each part is one read: a tombstone is
   * removed only after the older records of its key, so a record that is read later cannot have lost its tombstone earlier.
   */
  *#backfill(): Steps {
    this.#isBackfilling = true;
    for (let span = 4096; this.#isRunning && this.#latest !== undefined; this.#wake()) {
      const latest = this.#latest;
      let from: number = latest.base;
      for (const reader of this.#waiting) if (reader.next < from && this.#needsBackfill(reader)) from = reader.next;
      if (from === latest.base) break;
      const result = yield* this.#loadOlder(latest, Math.max(from, latest.base - span) as Offset);
      if (typeof result === 'number') span = Math.max(1, Math.floor(result));
      else this.#backfillPausedUntilMs = this.#nowMs + backfillPauseMs[result];
    }
    this.#isBackfilling = false;
  }

  /** Loads the records from `from` up to the base, if one read returns all of them. Returns the number of offsets to try next. */
  *#loadOlder(latest: LatestValues, from: Offset): Steps<number | keyof typeof backfillPauseMs> {
    const { base: until, evictionsCount } = latest;
    const read = yield* this.shared.scanner.read(this.routed, from, backfillReadSize, this.isolation);
    const chunk = read.ok ? read.value.chunk : undefined;
    if (!read.ok || chunk === undefined || read.value.logStart > from || chunk.next < until) {
      chunk?.release();
      if (!read.ok || chunk === undefined || read.value.logStart > from) return 'failed';
      return Math.min(until - chunk.next, 0.8 * (chunk.next - from));
    }
    if (chunk.hasGaps) this.#noteCompacted(until);
    const older = new LatestValues(this.shared.budget, Math.min(from, chunk.base) as Offset);
    try {
      const visit = (record: ScannedRecord) => {
        const key = shortKey(record.key);
        if (latest.has(key)) return 0;
        older.put({ offset: record.offset as Offset, timestamp: record.timestamp, body: bodyOf(record), key });
        return 2 + (record.recordEnd - record.bodyFrom) / bytesPerCost;
      };
      const scanned = yield* this.shared.scanner.scan(chunk, { from: older.base, until, visit });
      if (!scanned.ok || latest !== this.#latest) return 'failed';
      if (latest.evictionsCount !== evictionsCount) return 'full';
      latest.prepend(older);
      if (older.evictionsCount > 0) return 'full';
      return (chunk.next - from) * (chunk.bytes.length < backfillReadSize / 4 ? 2 : 0.8);
    } finally {
      older.close();
    }
  }

  read(reader: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void {
    let respond: typeof done | undefined = done;
    const respondOnce: typeof done = (result) => {
      const first = respond;
      respond = undefined;
      first?.(result);
    };
    const catchUp = this.#catchUp(reader, new SelectedRecords(sizeMax));
    function* steps(): Steps {
      respondOnce(yield* catchUp);
    }
    runSteps(reader.turns ?? this.shared.turns, steps(), () => respondOnce(failed(internal)));
  }

  /** Selects records for a lagging reader, up to `next` or a limit. It does not yield at the end, so the reader can become live at once. */
  *#catchUp(reader: FeedMember, records: SelectedRecords): Steps<Result<CatchUpRead, Failure>> {
    const { filter, isLatest: wantsLatest } = selectionFor(reader);
    const start = reader.next;
    let [from, scannedSize, isFull] = [start, 0, false];
    let leaderEpoch: number | undefined;
    const visit = (record: ScannedRecord): number | 'stop' => {
      const key = shortKey(record.key);
      if (!this.#members.has(reader)) return 'stop';
      const headersCost = filter.headers.length > 0 ? 4 * Math.min(record.headersCount, filterLimits.recordHeadersMax) : 0;
      const isReplaced = wantsLatest && record.offset < this.#latestBase && this.#latest?.has(key) === true;
      if (isReplaced || !matchesFilter(filter, key, record)) return 1 + headersCost;
      const body = bodyOf(record);
      isFull = !records.add({ offset: record.offset as Offset, timestamp: record.timestamp, body });
      return isFull ? 'stop' : 2 + headersCost + body.length / bytesPerCost;
    };
    yield;
    for (let count = 0; count < catchUpReadsMax && from < this.#next && this.#members.has(reader); count++) {
      if (wantsLatest && this.#latest?.covers(from, filter.keys) === true) {
        const take = (entry: Entry) => isLatest(entry) && records.add(entry);
        from = this.#latest.select(from, filter.keys, entryVisitsMax, take) ?? this.#next;
        leaderEpoch = undefined;
        break;
      }
      const read = yield* this.shared.scanner.read(this.routed, from, readSize, this.isolation);
      const chunk = read.ok ? read.value.chunk : undefined;
      if (!read.ok || read.value.logStart > from || chunk === undefined) {
        chunk?.release();
        // The records selected so far are sent first. The reader's next read gets the same failure.
        if (from > start) break;
        if (wantsLatest && read.ok) this.#noteCompacted(visibleEndOf(read.value, this.isolation));
        return read.ok ? ok({ ...offsetsOf(read.value), pushes: [], scannedSize }) : read;
      }
      const until = wantsLatest && this.#latestBase > from ? (Math.min(this.#latestBase, chunk.next) as Offset) : chunk.next;
      if (wantsLatest && chunk.hasGaps) this.#noteCompacted(until);
      const scanned = yield* this.shared.scanner.scan(chunk, { from, until, visit, sizeMax: catchUpScanSizeMax });
      if (!scanned.ok) return scanned;
      [from, leaderEpoch] = [scanned.value.next, chunk.leaderEpoch];
      scannedSize += scanned.value.size;
      if (isFull || scannedSize >= catchUpScanSizeMax) break;
    }
    if (records.failure !== undefined) return failed(records.failure);
    const ends = { ...(this.#ends as PartitionOffsets), logStart: start };
    if (from === start) return failed({ error: 'overloaded' });
    return ok({ ...ends, pushes: this.encode(records, from, leaderEpoch), scannedSize });
  }
}

/** Stops matching for each client's audiences beyond the first `overlapsMax`. Their readers catch up under their client's quota. */
function limitOverlaps(matches: readonly Audience[]): void {
  const counts = new Map<Audience['client'], number>();
  for (const audience of matches) {
    const count = (counts.get(audience.client) ?? 0) + 1;
    counts.set(audience.client, count);
    if (count > overlapsMax) audience.stopCollecting();
  }
}

function* pushInTurn(audience: Audience): Steps {
  yield;
  audience.push();
}
