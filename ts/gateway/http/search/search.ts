// One request of a search through a topic's records: it merges the partitions by time until its page is full or its budget is
// spent. A *lane* is one partition's input to that merge. A *scan* tests the batches of one read against the query, on a worker
// thread (scan.ts). It returns *stops*, the positions at which a page can end: one before each match, and one at its end.
//
// Each partition stays in offset order. A record's *merge time* is the largest timestamp up to it in its partition, which never
// decreases, even if timestamps do. The search always works on the partition whose merge time is next: it returns that
// partition's match if one is waiting, and otherwise reads on there. So a record is returned only once every partition has been
// read up to it.

import { concatBytes } from '@millrace/common/bytes';
import { firstIndex } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { AdminRequest, SearchPage } from '@millrace/protocol/admin/generated/api';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { KeySet } from '@millrace/protocol/record-filter';
import { BatchHeader } from '@millrace/protocol/records/header';
import type { FoundOffset, TopicRoute } from '../../../model/ports.js';
import { type ListedOffsets, listOffsets, newestRecord } from '../../operations/list-offsets.js';
import { fetchPartition } from '../../operations/partition-fetch.js';
import type { Start } from '../../partitions/start.js';
import type { ScanResult, ScanStop, ScanTask } from '../ports.js';
import { errorJson } from '../responses.js';
import type { RouteContext } from '../route.js';
import { decodeCursor, encodeCursor, partitionsMax, type Remainder, type SearchState } from './cursor.js';
import { SearchSchemas } from './schemas.js';

/** A request starts no further read once it has reached one of these. */
const budget = { durationMs: 500, scannedSize: 32 << 20, matchesSize: 4 << 20 };
/** A request's first read of a partition has this size. Each further one is larger, up to `scaleMax` times this. */
const readSizeMin = 64 << 10;
const scaleMax = 16;
/** A timestamp that is further ahead of the clock does not count for the merge time. It would hold back its whole partition. */
export const clockSkewMsMax = 60_000;
/** These errors fail the request, which the client may repeat. After any other, the search goes on without the partition. */
const requestErrors: ReadonlySet<ErrorName> = new Set([
  'overloaded',
  'shutting-down',
  'remote-read-pending',
  'unknown-topic',
  'internal',
]);

export type SearchRequest = AdminRequest<'searchRecords'>;

export interface Searched extends Omit<SearchPage, 'records'> {
  /** The JSON of each record. */
  readonly records: readonly Uint8Array[];
}

/** One input of the merge: a partition, with the results of its last scan. */
interface Lane extends Remainder {
  /** The further matches of the last scan, and then its end. */
  stops: readonly ScanStop[];
  json: Uint8Array;
  /** The JSON of the record at the lane's position, if that is a match which has not been returned. */
  match: Uint8Array | undefined;
  /** The batch at the end of the last scan that could not be read. */
  failure: Failure | undefined;
  /** The read at the lane's position, if it was made while another lane was being scanned. */
  readAhead?: Result<Read | undefined, Failure> | undefined;
  scale: number;
  /** The estimated size of one offset, which says how far back a backward read must start. */
  offsetSize: number;
}

/** Whole batches, which hold every record from `start` to before `end`. */
type Read = Pick<ScanTask, 'batches' | 'start' | 'end'>;

type Outcome<T> = Promise<Result<T, Failure>>;

export class Search {
  /** The bytes of the log that were read, or of their records if that is more. */
  scannedSize = 0;
  readonly #context: RouteContext;
  readonly #topic: TopicRoute;
  readonly #request: SearchRequest;
  readonly #keys: KeySet | undefined;
  readonly #isBackward: boolean;
  readonly #isolation: Isolation;
  readonly #limit: number;
  readonly #schemas: SearchSchemas;
  readonly #gaps: SearchPage['gaps'][number][] = [];
  #undecodedCount = 0;
  #matchesSize = 0;

  /** `keys` are those that the query names and the caller may read. */
  constructor(context: RouteContext, topic: TopicRoute, request: SearchRequest, keys: KeySet | undefined) {
    this.#context = context;
    this.#topic = topic;
    this.#request = request;
    this.#keys = keys;
    this.#isBackward = request.direction === 'backward';
    this.#isolation = request.isolation ?? 'read_committed';
    this.#limit = Math.min(request.limit ?? 100, context.recordsMax);
    this.#schemas = new SearchSchemas(context);
  }

  async run(): Outcome<Searched> {
    const { cursor } = this.#request;
    const state = cursor === undefined ? await this.#begin() : decodeCursor(this.#topic, this.#isBackward, cursor);
    if (!state.ok) return state;
    const unread = { stops: [], json: new Uint8Array(0), match: undefined, failure: undefined, scale: 1, offsetSize: 256 };
    const lanes = state.value.remainders.map((remainder): Lane => ({ ...remainder, ...unread }));
    const records = await this.#merge(lanes);
    if (!records.ok) return records;
    const { total } = state.value;
    const hasGaps = state.value.hasGaps || this.#gaps.length > 0;
    const left = lengthOf(lanes);
    const isComplete = left === 0 && !hasGaps;
    return ok({
      records: records.value,
      gaps: this.#gaps,
      undecodedCount: this.#undecodedCount,
      cursor: left === 0 ? undefined : encodeCursor(this.#topic, this.#isBackward, { remainders: lanes, total, hasGaps }),
      isComplete,
      progress: { searched: Math.max(0, total - left), total },
      ends: isComplete && !this.#isBackward ? lanes.map(({ partition, end }) => ({ partition, offset: end })) : undefined,
    });
  }

  /** Finds the offsets to search. Only their start can come from a time index, because a late record may be anywhere after it. */
  async #begin(): Outcome<SearchState> {
    const { fromMs, atMs, partitions = this.#topic.partitions.map(({ partition }) => ({ partition })) } = this.#request;
    const ranges = new Map<number, { startOffset?: number | undefined; endOffset?: number | undefined; partition: number }>(
      partitions.map((range) => [range.partition, range]),
    );
    const problem = checkPartitions(this.#topic, [...ranges.keys()], partitions.length);
    if (problem !== undefined) return failed(problem);
    const at = (timestampMs: number) => this.#listOffsets([...ranges.keys()], { at: 'timestamp', timestampMs });
    const edge = (name: 'beginning' | 'end') => this.#listOffsets([...ranges.keys()], { at: name });
    const startMs = this.#isBackward || atMs === undefined ? fromMs : Math.max(atMs, fromMs ?? 0);
    const [starts, ends, jumps] = await Promise.all([
      startMs === undefined ? edge('beginning') : at(startMs),
      edge('end'),
      atMs === undefined ? undefined : at(atMs),
    ]);
    if (!starts.ok) return starts;
    if (!ends.ok) return ends;
    if (jumps?.ok === false) return jumps;
    const remainders: Remainder[] = [];
    for (const [index, { partition, result: first }] of starts.value.offsets.entries()) {
      const jump = jumps?.value.offsets[index]?.result;
      // The time index stops at a timestamp far in the future, although older records may follow it.
      const isMisled = jump?.ok === true && (jump.value.timestampMs ?? 0) > this.#futureMs;
      const last = (this.#isBackward && !isMisled ? jump : undefined) ?? ends.value.offsets[index]?.result ?? first;
      if (!first.ok || !last.ok) {
        const { error } = (first.ok ? last : first) as { error: Failure };
        if (!this.#giveUp(partition, error)) return failed(error);
        continue;
      }
      const { startOffset, endOffset = last.value.offset } = ranges.get(partition) ?? {};
      const end = Math.min(endOffset, last.value.offset);
      // An offset that retention has removed is kept, so that the read reports the gap.
      const start = startMs === undefined ? (startOffset ?? first.value.offset) : Math.max(startOffset ?? 0, first.value.offset);
      remainders.push({ partition, start: Math.min(start, end), end, time: undefined, atMs: isMisled ? atMs : undefined });
    }
    return ok({ remainders, total: lengthOf(remainders), hasGaps: false });
  }

  #listOffsets(partitions: readonly number[], at: Start): Outcome<ListedOffsets> {
    const request = { topic: this.#topic.name, partitions, at, isolation: this.#isolation };
    return this.#whenScheduled((done) => listOffsets(this.#context.operations.leaders, request, done));
  }

  /** Runs an operation as part of the request, so that it waits for the request scheduler and is charged to the client. */
  #whenScheduled<T>(operation: (done: (result: Result<T, Failure>) => void) => void): Outcome<T> {
    return new Promise((resolve) => this.#context.requests.runWhenScheduled(() => operation(resolve)));
  }

  /** Reports that the rest of a partition is not searched. Returns false if the request must fail instead. */
  #giveUp(partition: number, failure: Failure): boolean {
    this.#addGap(partition, failure);
    return !requestErrors.has(failure.error);
  }

  #addGap(partition: number, failure: Failure): void {
    this.#gaps.push({ partition, error: errorJson(failure) });
  }

  async #merge(lanes: readonly Lane[]): Outcome<readonly Uint8Array[]> {
    const { operations, sizeMax } = this.#context;
    const endMs = operations.clock.monotonicMs() + budget.durationMs;
    // The lane that is next comes last.
    const queue = lanes.filter(({ start, end }) => start < end).sort((a, b) => this.#compare(b, a));
    const records: Uint8Array[] = [];
    let size = 0;
    for (let lane = queue.pop(); lane !== undefined; lane = queue.pop()) {
      const { match } = lane;
      if (match !== undefined) {
        size += match.length;
        if (records.length >= this.#limit || (records.length > 0 && size > sizeMax)) break;
        records.push(match);
      } else {
        const isSpent = this.scannedSize >= budget.scannedSize || this.#matchesSize >= budget.matchesSize;
        const isLate = this.scannedSize + this.#gaps.length > 0 && operations.clock.monotonicMs() >= endMs;
        if (isSpent || isLate || this.#schemas.isSpent || records.length >= this.#limit) break;
        const countMax = Math.ceil((1.5 * this.#limit) / (queue.length + 1));
        const [failure] = await Promise.all([this.#scan(lane, countMax), this.#readAhead(queue)]);
        if (failure !== undefined) return failed(failure);
      }
      this.#advance(lane);
      const moved = lane;
      if (moved.start < moved.end)
        queue.splice(
          firstIndex(queue, (other) => this.#compare(other, moved) < 0),
          0,
          moved,
        );
    }
    return ok(records);
  }

  /** Reads for the lane that will probably be scanned next, so that this thread and the worker do not wait for each other. */
  async #readAhead(queue: readonly Lane[]): Promise<void> {
    const lane = queue.findLast(({ match }) => match === undefined);
    if (lane !== undefined) lane.readAhead ??= await this.#read(lane);
  }

  /** Negative if `a` comes first. A lane whose time is not known yet comes before all others. */
  #compare(a: Lane, b: Lane): number {
    if (a.time === undefined || b.time === undefined) return Number(a.time !== undefined) - Number(b.time !== undefined);
    return (a.time - b.time || a.partition - b.partition) * (this.#isBackward ? -1 : 1);
  }

  /** Moves the lane to its next match, or to the end of its last scan. */
  #advance(lane: Lane): void {
    const [stop, ...rest] = lane.stops;
    if (stop === undefined) return;
    lane[this.#isBackward ? 'end' : 'start'] = stop.next;
    lane.time = stop.time ?? lane.time;
    lane.match = stop.jsonSize === 0 ? undefined : lane.json.subarray(0, stop.jsonSize);
    lane.json = lane.json.subarray(stop.jsonSize);
    lane.stops = rest;
    this.#undecodedCount += stop.undecodedCount;
    if (rest.length === 0 && lane.failure !== undefined) this.#addGap(lane.partition, lane.failure);
  }

  /** Reads on in the lane, and gives it new stops. Returns an error only if the request must fail. */
  async #scan(lane: Lane, countMax: number): Promise<Failure | undefined> {
    const read = lane.readAhead ?? (await this.#read(lane));
    lane.readAhead = undefined;
    const time = read.ok && read.value && this.#isBackward ? await this.#timeBefore(lane, read.value) : ok(lane.time ?? -1);
    if (!read.ok || !time.ok) {
      const { error } = (read.ok ? time : read) as { error: Failure };
      lane.start = lane.end;
      return this.#giveUp(lane.partition, error) ? undefined : error;
    }
    if (read.value === undefined) return undefined;
    const { query = '', fromMs = Number.NEGATIVE_INFINITY, toMs = Number.POSITIVE_INFINITY } = this.#request;
    const range = this.#isBackward
      ? { fromMs, toMs: Math.min(toMs, lane.atMs ?? toMs) }
      : { fromMs: Math.max(fromMs, lane.atMs ?? fromMs), toMs };
    const conditions = { query, keys: this.#keys, ...range, isBackward: this.#isBackward, futureMs: this.#futureMs };
    const task = { ...read.value, ...conditions, partition: lane.partition, time: time.value };
    const scanned = await this.#scanWithSchemas({ ...task, countMax: Math.min((countMax + 8) * lane.scale, this.#limit) });
    if (!scanned.ok) return scanned.error;
    const { stops, json, failure } = scanned.value;
    // Where matches are rare, small reads only add round trips.
    Object.assign(lane, { stops, json, failure, scale: json.length === 0 ? scaleMax : Math.min(lane.scale * 4, scaleMax) });
    this.#matchesSize += json.length;
    return undefined;
  }

  get #futureMs(): number {
    return this.#context.operations.clock.wallMs() + clockSkewMsMax;
  }

  /** Scans, and scans again if the records have named schemas that were not loaded yet. */
  async #scanWithSchemas(task: Omit<ScanTask, 'schemas'>): Outcome<ScanResult> {
    const { records, requests } = this.#context;
    const size = task.batches.length;
    for (let { batches } = task; ;) {
      // The worker takes ownership of the batches' buffer.
      const scanned = await records.scan({ ...task, batches, schemas: this.#schemas.loaded });
      if (!scanned.ok) return scanned;
      this.scannedSize += Math.max(0, scanned.value.scannedSize - size);
      requests.chargeTime(scanned.value.durationMs);
      const { missing } = scanned.value;
      if (missing === undefined) return scanned;
      const hasNew = await this.#schemas.load(missing.schemas);
      if (!hasNew.ok) return hasNew;
      if (!hasNew.value) return scanned;
      batches = missing.batches;
    }
  }

  /**
   * Reads the batches at the lane's position. A log can be read only forwards, so a backward read estimates where to start, and
   * tries again closer to the position if it falls short. The result is `undefined` if retention has moved the lane instead.
   */
  async #read(lane: Lane): Outcome<Read | undefined> {
    const sizeMax = readSizeMin * lane.scale;
    for (let lengthMax = Number.POSITIVE_INFINITY; ;) {
      const length = Math.max(1, Math.floor(Math.min(lengthMax, (0.8 * sizeMax) / lane.offsetSize)));
      const offset = this.#isBackward ? Math.max(lane.start, lane.end - length) : lane.start;
      const read = await this.#fetch(lane, offset, sizeMax);
      if (!read.ok || read.value === undefined) return read;
      const { batches, start, end } = read.value;
      this.scannedSize += batches.length;
      lane.offsetSize = batches.length / (end - start);
      if (!this.#isBackward || end >= lane.end)
        return ok({ batches, start: Math.max(start, lane.start), end: Math.min(end, lane.end) });
      // The read has not reached the lane's position, so the next starts closer. A search for given keys reads from an index of
      // keys, which may end a few records before the log does. A backward search needs those first, so it starts where this
      // read ended.
      lengthMax = Math.min((lane.end - offset) / 2, this.#keys === undefined ? lengthMax : lane.end - end);
    }
  }

  #fetch(lane: Lane, offset: number, sizeMax: number): Outcome<Read | undefined> {
    const { name: topic, topicId } = this.#topic;
    const position = { topic, partition: lane.partition, topicId, offset: offset as Offset, leaderEpoch: undefined };
    const { operations } = this.#context;
    const wanted = this.#keys && { keys: this.#keys, until: lane.end };
    const request = { ...position, wanted, sizeMax, sizeMin: 0, waitMs: 0, isolation: this.#isolation };
    const attempt = (_: unknown, done: (result: Result<Read | undefined, Failure>) => void) =>
      fetchPartition(operations, request, (result) => {
        if (!result.ok) return done(result);
        const { batches, divergence, logStart } = result.value;
        if (divergence?.kind === 'recreated') return done(failed({ error: 'unknown-topic' }));
        if (logStart > lane.start) return done(ok(this.#skipRemoved(lane, logStart)));
        // A new leader may not know yet that these records are committed. `withLeader` tries again for some seconds.
        if (batches === undefined || batches.next <= offset)
          return done(failed({ error: 'offset-not-available', message: `offset ${offset} cannot be read at present` }));
        // The batches are in shard memory that is valid only during this callback.
        done(ok({ batches: concatBytes(batches.parts), start: Math.min(batches.base, offset), end: batches.next }));
      });
    return this.#whenScheduled((done) => operations.leaders.withLeader(position, attempt, done));
  }

  #skipRemoved(lane: Lane, logStart: number): undefined {
    const start = Math.min(logStart, lane.end);
    const message = `offsets ${lane.start} to ${start - 1} were removed by retention or deletion`;
    this.#addGap(lane.partition, { error: 'offset-out-of-range', message });
    lane.start = start;
  }

  /**
   * Finds the merge time at the start of a backward read, which depends on earlier records that have not been read. If the read
   * starts at timestamp 500 and an earlier record has 900, that is 900. Returns -1 if no earlier record has a larger timestamp.
   */
  async #timeBefore({ partition, time }: Lane, { batches }: Read): Outcome<number> {
    const first = BatchHeader.parse(batches);
    if (!first.ok) return ok(-1);
    const { baseOffset: before, firstTimestamp, maxTimestamp, recordsCount, isControl } = first.value;
    const fromMs = recordsCount === 0 || isControl ? 0 : Math.max(0, Math.min(firstTimestamp, maxTimestamp) + 1);
    const range = { before, fromMs, untilMs: (time ?? this.#futureMs) + 1 };
    const found = await this.#whenScheduled<FoundOffset | undefined>((done) =>
      this.#context.operations.leaders.withLeader(
        { topic: this.#topic.name, partition },
        (routed, onFound) => newestRecord(routed, this.#isolation, onFound, range),
        done,
      ),
    );
    if (!found.ok) return found;
    const { timestampMs = -1 } = found.value ?? {};
    return ok(timestampMs <= this.#futureMs ? timestampMs : -1);
  }
}

function lengthOf(remainders: readonly Remainder[]): number {
  return remainders.reduce((sum, { start, end }) => sum + end - start, 0);
}

function checkPartitions(topic: TopicRoute, distinct: readonly number[], givenCount: number): Failure | undefined {
  const unknown = distinct.find((partition) => partition >= topic.partitions.length);
  if (unknown !== undefined) return { error: 'unknown-partition', message: `topic ${topic.name} has no partition ${unknown}` };
  if (distinct.length < givenCount) return { error: 'invalid-request', message: 'a partition may be listed only once' };
  if (givenCount <= partitionsMax) return undefined;
  return {
    error: 'limit-exceeded',
    message: `a search covers at most ${partitionsMax} partitions, not ${givenCount}; list some`,
  };
}
