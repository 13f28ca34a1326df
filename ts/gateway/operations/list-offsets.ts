import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { FoundOffset, PartitionDescription } from '../../model/ports.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { findStartWithin, type Start, type StartLookup } from '../partitions/start.js';
import { leaderCallsMax, mapBounded } from '../requests/map-bounded.js';
import { onPartitions } from '../requests/queue.js';

type Done<T> = (result: Result<T, Failure>) => void;

const wholeLog = { before: Number.POSITIVE_INFINITY, fromMs: 0, untilMs: Number.MAX_SAFE_INTEGER };

/**
 * Finds the first record with the largest timestamp, or `undefined` if the log is empty. The log can only find the first
 * record at or after a given time, so this does a binary search over timestamps, which takes at most about 50 lookups.
 * `range` limits the search to the records before an offset, and to the timestamps from `fromMs` to before `untilMs`.
 */
export function newestRecord(
  routed: RoutedPartition,
  isolation: Isolation,
  done: Done<FoundOffset | undefined>,
  range = wholeLog,
): void {
  const search = (best: FoundOffset | undefined, from: number, until: number) => {
    if (from >= until) return done(ok(best));
    const middle = best === undefined ? from : from + Math.floor((until - from) / 2);
    routed.calls.find(routed.route.handle, middle, isolation, (found) => {
      if (!found.ok) done(failed(found.error));
      else if (found.value !== undefined && found.value.offset < range.before)
        search(found.value, Math.max(found.value.timestampMs, middle) + 1, until);
      // The range has no records.
      else if (best === undefined) done(ok(undefined));
      else search(best, from, middle);
    });
  };
  search(undefined, range.fromMs, range.untilMs);
}

export interface ListedOffset {
  readonly offset: Offset;
  /** Timestamp of the matching record, for a lookup by timestamp. */
  readonly timestampMs: number | undefined;
  readonly leaderEpoch: number;
}

export interface ListedOffsets {
  readonly topicId: TopicId;
  readonly offsets: readonly { readonly partition: number; readonly result: Result<ListedOffset, Failure> }[];
}

interface ListRequest {
  readonly topic: string;
  readonly partitions: readonly number[];
  readonly at: Start;
  readonly isolation?: Isolation;
}

/**
 * Resolves a position to an offset in each requested partition of a topic. An end includes every acknowledged write. `done` is
 * called once, possibly before this returns.
 */
export function listOffsets(leaders: Leaders, request: ListRequest, done: Done<ListedOffsets>): void {
  const list = () => listInView(leaders, request, done);
  if (request.at.at === 'end' || request.at.at === 'timestamp') leaders.readCurrent(list, done);
  else list();
}

/** `listOffsets` as a promise. */
export function resolveOffsets(leaders: Leaders, request: ListRequest): Promise<Result<ListedOffsets, Failure>> {
  return new Promise((resolve) => listOffsets(leaders, request, resolve));
}

function listInView(leaders: Leaders, request: ListRequest, done: Done<ListedOffsets>): void {
  const topic = leaders.routing.topic(request.topic);
  const named = new Set(request.partitions);
  // Fail the whole request if it lists more partitions than exist, because each would add an entry to the response.
  if (topic === undefined || named.size > topic.partitions.length) {
    done(failed({ error: topic === undefined ? 'unknown-topic' : 'unknown-partition' }));
    return;
  }
  const { at: start, isolation } = request;
  const listAll = (onListed: typeof done) => {
    const { syncMark } = leaders;
    mapBounded<number, ListedOffsets['offsets'][number]>(
      [...(named.size === 0 ? topic.partitions.keys() : named)],
      (partition, onResult) =>
        leaders.withLeader<ListedOffset>(
          { topic: topic.name, partition },
          (routed, onOne) => listOne({ routed, start, isolation, checkView: leaders.viewCheck(syncMark) }, onOne),
          (result) => onResult({ partition, result }),
        ),
      (offsets) => onListed(ok({ topicId: topic.topicId, offsets })),
      leaderCallsMax,
    );
  };
  onPartitions(named.size || topic.partitions.length, listAll, done);
}

function listOne(lookup: StartLookup, done: Done<ListedOffset>): void {
  const { calls, route } = lookup.routed;
  calls.describe(route.handle, (described) => {
    if (!described.ok) done(described);
    else if (lookup.start.at === 'timestamp') findByTimestamp(lookup, lookup.start.timestampMs, described.value, done);
    else findPosition(lookup, described.value, done);
  });
}

function findPosition(lookup: StartLookup, log: PartitionDescription, done: Done<ListedOffset>): void {
  const { leaderEpoch } = log;
  findStartWithin(lookup, log, (start) => {
    done(start.ok ? ok({ offset: start.value.offset, timestampMs: undefined, leaderEpoch }) : start);
  });
}

/**
 * If no record is that recent, returns the end from before the search, because records appended since then may
 * match.
 */
function findByTimestamp(lookup: StartLookup, timestampMs: number, log: PartitionDescription, done: Done<ListedOffset>): void {
  const { calls, route } = lookup.routed;
  calls.find(route.handle, timestampMs, lookup.isolation, (found) => {
    if (!found.ok) done(found);
    else if (found.value !== undefined) done(ok(found.value));
    else findPosition({ ...lookup, start: { at: 'end' } }, log, done);
  });
}
