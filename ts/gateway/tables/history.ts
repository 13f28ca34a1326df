// Reads one page of a topic's history: its newest records that match a filter, across all partitions. It serves the SDK's
// `history` call, through ../websocket/messages/fetch.ts. The partitions are merged backward from their ends.
//
// Each step compares the last remaining match of every partition, and takes the one with the latest timestamp. Say partition 0
// has records from 10:01 and 10:04 at offsets 7 and 8, and partition 1 from 10:02 and 10:03 at offsets 3 and 4. A page of three
// takes 10:04, 10:03 and 10:02. What it takes is always a suffix of each partition, so one offset for each (`before`) says where
// the next page continues: here below 8 and below 3.
//
// A log can only be read forward, so a partition is scanned in windows of offsets, from the last window to the first. The windows
// grow while they have too few matches. A partition is scanned only while its next match could be the newest of all. What is
// known about that match's timestamp depends on the last window:
//
// 1. Before the first window, and after the page has taken all that a window found, nothing is known.
// 2. If a window has more matches than fit in memory, the scan keeps only the last ones (`isKept`). It still reports the
//    timestamp of the match before them.
// 3. After a long window without a match, the time index gives an upper bound for the earlier timestamps. A filter that matches
//    in only a few partitions therefore does not scan all of the others.
//
// The generators (`Steps`) are like async functions that the thread can pause between steps to serve other clients.

import { concatBytes } from '@millrace/common/bytes';
import { firstIndex } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import type { HistoryResponse } from '@millrace/protocol/proto/generated/messages';
import { filterLimits, type RecordFilter } from '@millrace/protocol/record-filter';
import type { FoundOffset, TopicRoute } from '../../model/ports.js';
import type { HistoryMatch, HistoryProgress, NativeScan, SelectionSpec } from '../../native/cursors.js';
import { gzipInSteps } from '../operations/recompressor.js';
import { lastStableIndex, logStartIndex } from '../partitions/ends.js';
import { nativeSelection, newSelection } from '../subscriptions/selection.js';
import { type Steps, waitFor } from '../subscriptions/steps.js';
import { isTemporary, type LatestReads, PartitionPass } from './latest-reads.js';
import { TopicRead, type TopicRequest, timedOut } from './topic-read.js';

/** See `HistoryRequest` in consume.proto. */
export interface PageRequest extends TopicRequest {
  readonly filter: Result<RecordFilter, Failure>;
  readonly limit: number;
  readonly partitions: readonly number[];
  readonly before: readonly number[];
  readonly topicId: TopicId | undefined;
}

/** The bytes of records in a page. The last record that is added may take the page beyond this. */
const pageSizeMax = 1 << 20;
/** The size of a batch header. It is counted for each record, because each may need a batch of its own. */
const batchOverhead = 61;
const compressedSizeMin = 4096;
const gzipLevel = 1;
/** A page ends early once it has spent this much, not counting the first window of each partition. */
const budget = { scannedSize: 64 << 20, durationMs: 5000 };
/**
 * Sizes of windows, in scanned bytes. Windows grow towards `target`. One that turns out to exceed `max` is given up for a smaller
 * one. One of at least `long` without a match leads to a look at the time index.
 */
const windowSize = { target: 2 << 20, max: 8 << 20, long: 64 << 10 };
/** The most records that the scan of one window keeps in memory. */
const keptCountMax = 2048;
const readSize = 128 << 10;

/** One input of the merge: a partition, with the matches of its last window. */
class Lane {
  /** The partition's number and its log start, which can advance during the read. */
  readonly pass: PartitionPass;
  /** The offsets below this have not been scanned, or their records were not kept. */
  unread: number;
  /** The number of offsets in the next window. */
  window: number;
  scan: NativeScan | undefined;
  /** The matches that the page has not taken, in offset order. */
  matches: HistoryMatch[] = [];
  /** No record below `unread` has a later timestamp. */
  timestampMax = Number.POSITIVE_INFINITY;
  takenSize = 0;

  constructor(pass: PartitionPass, end: number, window: number) {
    this.pass = pass;
    this.unread = end;
    this.window = window;
  }

  get next(): HistoryMatch | undefined {
    return this.matches.at(-1);
  }

  /** Where the next page continues, or 0 if nothing is left. */
  get before(): number {
    if (this.next !== undefined) return this.next.offset + 1;
    return this.unread > this.pass.logStart ? this.unread : 0;
  }

  /** Whether this lane's next record is, or could be, newer than the other's. */
  isAhead(other: Lane | undefined): boolean {
    if (other === undefined) return true;
    const [own, others] = [this.next?.timestamp ?? this.timestampMax, other.next?.timestamp ?? other.timestampMax];
    return own === others ? this.pass.partition > other.pass.partition : own > others;
  }
}

export function readHistory(reads: LatestReads, request: PageRequest, done: (result: Result<HistoryResponse, Failure>) => void) {
  const filter = request.filter.ok ? request.access.checkFiltered(request.topic, request.filter.value) : request.filter;
  TopicRead.start(reads, request, filter, (read) => new Page(read, request).read(), done);
}

class Page {
  readonly #read: TopicRead<HistoryResponse>;
  readonly #request: PageRequest;
  readonly #selection: SelectionSpec;
  /** The lanes that have offsets left. The one that is ahead of all others is last. */
  readonly #lanes: Lane[] = [];
  /** The batches so far, newest first, and the partition of each. */
  readonly #batches: Uint8Array[] = [];
  readonly #partitions: number[] = [];
  #count = 0;
  #size = 0;
  /** `#keptSize` is the bytes that all scans have kept. `#shareSize` is what one lane may keep before the page takes any. */
  #keptSize = 0;
  #shareSize = 0;
  readonly #spent = { scannedSize: 0, durationMs: 0 };

  constructor(read: TopicRead<HistoryResponse>, request: PageRequest) {
    this.#read = read;
    this.#request = request;
    this.#selection = nativeSelection(newSelection(read.filter));
  }

  *read(): Steps<Result<HistoryResponse, Failure>> {
    const { partitions, before, topicId, limit, flow } = this.#request;
    const listed = new Set(partitions);
    const isRead = (partition: number) =>
      (listed.size === 0 || listed.has(partition)) && (before.length === 0 || (before[partition] ?? 0) > 0);
    const found = yield* this.#read.findEnds(isRead);
    if (!found.ok) return found;
    const { topic, offsets } = found.value;
    if (before.length > 0 && topicId !== topic.topicId)
      return failed({ error: 'stale-topic-id', message: `the earlier page is not from the current topic '${topic.name}'` });
    if (partitions.some((partition) => partition >= topic.partitions.length)) return failed({ error: 'unknown-partition' });
    const ends = topic.partitions.map((_, at) => (isRead(at) ? (offsets[lastStableIndex(at)] as number) : 0));
    const window = 2 + Math.ceil(Math.min(limit, keptCountMax) / (listed.size || ends.length));
    const lanes = ends.map(
      (end, at) =>
        new Lane(
          new PartitionPass(at, Math.max(0, offsets[logStartIndex(at)] as number)),
          Math.min(end, before[at] ?? end),
          window,
        ),
    );
    for (const lane of lanes) this.#enqueue(lane);
    this.#shareSize = Math.floor(pageSizeMax / Math.max(1, this.#lanes.length));
    this.#read.atEnd(() => {
      for (const { scan } of lanes) scan?.close();
    });
    const failure = (yield* this.#merge(topic)) ?? this.#read.checkTopic(topic);
    if (failure !== undefined) return failed(failure);
    const plain = concatBytes(this.#batches.reverse());
    const compresses = plain.length >= compressedSizeMin && this.#read.isWanted();
    const compressed = compresses ? concatBytes(yield* gzipInSteps(plain, gzipLevel)) : plain;
    const isCompressed = compressed.length < plain.length;
    flow.quota?.chargeSent(Math.min(compressed.length, plain.length), 0);
    return ok({
      topicId: topicIdBytes(topic.topicId),
      batches: isCompressed ? compressed : plain,
      isCompressed,
      partitions: this.#partitions.reverse(),
      before: this.#lanes.length === 0 ? [] : lanes.map((lane) => lane.before),
      hasOlder: this.#hasOlder,
      ends: before.length === 0 ? ends : [],
    });
  }

  get #isFull(): boolean {
    return this.#count >= this.#request.limit || this.#size >= pageSizeMax;
  }

  get #hasOlder(): boolean {
    return this.#lanes.some(({ next }) => next !== undefined);
  }

  #enqueue(lane: Lane): void {
    const index = firstIndex(this.#lanes, (other) => other.isAhead(lane));
    if (lane.before > 0) this.#lanes.splice(index, 0, lane);
  }

  /** Takes records and scans windows until the page is full and it is known whether an older match exists, or the budget ends. */
  *#merge(topic: TopicRoute): Steps<Failure | undefined> {
    while (this.#lanes.length > 0 && !(this.#isFull && this.#hasOlder) && this.#read.isWanted()) {
      const lane = this.#lanes.at(-1) as Lane;
      const { next } = lane;
      // The scan reports a record that is too large to send with a size above any limit.
      if (next !== undefined && !next.isKept && next.size > 2 * filterLimits.recordSizeMax) {
        const message = `the record at offset ${next.offset} of partition ${lane.pass.partition} has more than ${filterLimits.recordSizeMax} bytes; read it with a consumer that starts at that offset`;
        return { error: 'limit-exceeded', message };
      }
      const isSpent = this.#spent.scannedSize >= budget.scannedSize || this.#spent.durationMs >= budget.durationMs;
      if (isSpent && next === undefined) break;
      this.#lanes.pop();
      if (next?.isKept) this.#take(lane, topic.partitions[lane.pass.partition]?.leaderEpoch ?? 0);
      else {
        const failure = yield* this.#scanWindow(lane);
        if (failure !== undefined) return failure;
      }
      this.#enqueue(lane);
      yield;
    }
    return undefined;
  }

  /**
   * Moves a lane's records to the page for as long as the lane is ahead of all others. Their batches get the current leader's
   * epoch, which is safe because that leader's log has all of them.
   */
  #take(lane: Lane, leaderEpoch: number): void {
    const countBefore = this.#count;
    while (lane.next?.isKept && lane.isAhead(this.#lanes.at(-1)) && !this.#isFull) {
      const { size } = lane.matches.pop() as HistoryMatch;
      this.#count += 1;
      this.#size += size + batchOverhead;
      lane.takenSize += size;
    }
    for (const batch of (lane.scan as NativeScan).takeBatches(this.#count - countBefore, leaderEpoch).toReversed()) {
      this.#batches.push(batch);
      this.#partitions.push(lane.pass.partition);
    }
  }

  /** Scans the lane's next window. A lane may keep more records the more the page has taken from it, which bounds the memory. */
  *#scanWindow(lane: Lane): Steps<Failure | undefined> {
    const { cursors, leaders } = this.#read.reads.all;
    const { unread: until, pass, scan: previous } = lane;
    const startedMs = leaders.clock.monotonicMs();
    previous?.close();
    const scan = cursors.native.scanForHistory(this.#selection, {
      logStart: pass.logStart,
      from: Math.min(until, Math.max(pass.logStart, until - lane.window)),
      until,
      countMax: Math.min(this.#request.limit - this.#count, keptCountMax),
      sizeMax: this.#shareSize + lane.takenSize + (lane.next?.size ?? 0),
    });
    lane.scan = scan;
    const progress = yield* this.#run(scan, pass, until);
    if (!progress.ok) return progress.error;
    const { from, next, scannedSize } = progress.value;
    // The scan stopped early because the window had too many bytes. Its result is dropped, and a smaller window is tried.
    if (next < until) lane.window = Math.ceil(Math.min(next - from, lane.window) / 4) || 1;
    else {
      lane.matches = [...scan.matches()];
      const [first] = lane.matches;
      lane.unread = first?.isKept === false ? first.offset + 1 : from;
      // The next window has twice the offsets whose matches were kept, if some did not fit. Otherwise it grows 4 times, or 16
      // times after no match, but not beyond about `windowSize.target` bytes.
      const growth = first?.isKept === false ? 2 : Math.min(first === undefined ? 16 : 4, windowSize.target / scannedSize);
      lane.window = 1 + Math.floor(growth * (until - lane.unread));
      for (const { size, isKept } of lane.matches) this.#keptSize += isKept ? size : 0;
      this.#read.hold(this.#keptSize);
      if (first === undefined && scannedSize >= windowSize.long && lane.before > 0) yield* this.#bound(lane, progress.value);
    }
    // A partition's first window does not count against the budget.
    if (previous === undefined) return undefined;
    this.#spent.scannedSize += scannedSize;
    this.#spent.durationMs += leaders.clock.monotonicMs() - startedMs;
    return undefined;
  }

  /** Runs a scan until it has reached `until` or read too much. It reads in pieces, which alternate with other clients' reads. */
  *#run(scan: NativeScan, pass: PartitionPass, until: number): Steps<Result<HistoryProgress, Failure>> {
    const { reads, filter, isWanted } = this.#read;
    const { topic, flow } = this.#request;
    const query = { topic, keys: filter.keys, pass, sizeMax: readSize, needsHistory: true, ignoresTombstones: true, isWanted };
    for (let scannedSize = 0; ;) {
      const end = yield* reads.all.readScheduler.whenScheduled(flow, readSize, isWanted, () => reads.run(scan, query));
      if (typeof end === 'object' && !isTemporary(end)) return failed(end);
      yield* reads.pauseAfter(end);
      if (!isWanted()) return failed(timedOut);
      const progress = scan.takeProgress();
      flow.quota?.chargeSent(0, progress.scannedSize);
      scannedSize += progress.scannedSize;
      if (progress.next >= until || scannedSize > windowSize.max) return ok({ ...progress, scannedSize });
    }
  }

  /**
   * Tries to lower the lane's `timestampMax` after a window without a match. It asks the time index whether any unread record is
   * later than the window's first, plus a margin for producers whose clocks differ. If one is, or after an error, the bound stays
   * as it is, and the lane is simply scanned further.
   */
  *#bound(lane: Lane, { firstTimestamp, lastTimestamp }: HistoryProgress): Steps {
    const timestamp = Math.max(0, Math.ceil(firstTimestamp + Math.abs(lastTimestamp - firstTimestamp) / 8));
    const routed = this.#read.reads.all.leaders.find(this.#request.topic, lane.pass.partition);
    if (!routed.ok || timestamp >= Math.min(lane.timestampMax, Number.MAX_SAFE_INTEGER)) return;
    const { calls, route } = routed.value;
    const later = yield* waitFor<Result<FoundOffset | undefined, Failure>>((done) =>
      calls.find(route.handle, timestamp + 1, 'read_committed', done),
    );
    if (later.ok && (later.value?.offset ?? lane.unread) >= lane.unread) lane.timestampMax = timestamp;
  }
}
