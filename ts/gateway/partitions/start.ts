// Turns the place where a WebSocket or REST consumer wants to start into an offset: the beginning, the end, an offset, a time, or
// a *position* that it saved earlier.
//
// A position may no longer be in the log. The result then has a `Divergence`, which says why and where the consumer continues:
// retention has removed the records, the topic was recreated, or the log was truncated. Truncation is detected with leader
// epochs, as in KIP-320. Say a consumer has read up to offset 120 in epoch 4. After an unclean election, epoch 4 ends at offset
// 100 in the new leader's log. The consumer is told `truncated`, and continues at 100.
//
// The *view* is this gateway's copy of the cluster's metadata. It can lag, so it is checked before a position is declared lost.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset, ReadEpoch } from '@millrace/protocol/offset';
import type { PartitionDescription, PartitionOffsets } from '../../model/ports.js';
import { remoteReadPending } from '../../model/tiering.js';
import { offsetsOf, visibleEndOf } from './isolation.js';
import type { Leaders, ViewCheck } from './leaders.js';
import type { RoutedPartition } from './routing.js';

/** A consumer's position. `offset` is the next offset to read. */
export interface Position {
  readonly topicId: TopicId | undefined;
  readonly offset: Offset;
  /** Leader epoch of the batch before `offset`, or `undefined` if nothing has been read. */
  readonly leaderEpoch: number | undefined;
  readonly epochs?: readonly ReadEpoch[];
}

export type Start =
  | { readonly at: 'beginning' | 'end' }
  | { readonly at: 'offset'; readonly offset: Offset }
  | { readonly at: 'timestamp'; readonly timestampMs: number }
  | { readonly at: 'position'; readonly position: Position };

/** Why a consumer cannot continue at its requested offset, and the offset at which it continues instead. */
export interface Divergence {
  readonly kind: 'offset-out-of-range' | 'truncated' | 'recreated';
  readonly requested: Offset;
  readonly offset: Offset;
}

export interface ResolvedStart {
  readonly offset: Offset;
  readonly divergence?: Divergence;
}

type Done = (result: Result<ResolvedStart, Failure>) => void;
/** Also gets the partition's description, if the shard was queried. */
type DoneWithLog = (result: Result<ResolvedStart, Failure>, log?: PartitionDescription) => void;

const startAt = (offset: Offset): Result<ResolvedStart, Failure> => ok({ offset });

function diverged(kind: Divergence['kind'], requested: Offset, offset: Offset): Result<ResolvedStart, Failure> {
  return ok({ offset, divergence: { kind, requested, offset } });
}

/** What is known of a partition's log. On a new leader, committed records may lie between the high watermark and the end. */
type KnownLog = PartitionOffsets & Pick<PartitionDescription, 'logEnd' | 'isHighWatermarkKnown' | 'tiering'>;

export interface StartLookup {
  readonly routed: RoutedPartition;
  readonly start: Start;
  /** For a committed reader, the end is the last stable offset, and a search by time stops there. */
  readonly isolation?: Isolation | undefined;
  readonly checkView: ViewCheck;
}

/**
 * Resolves a start to an offset, given the partition's known offsets. `done` may be called before this returns.
 *
 * If the requested offset is above the known high watermark, the *shard*, the thread that stores the partition, is queried
 * first. The client may have newer information, because a produce response can arrive before the shard's notification of the
 * new offsets. In a replicated partition, only the shard knows whether its high watermark is current and which leader epoch it
 * has reached. It is queried unless the start needs neither.
 */
export function findStart(lookup: StartLookup, ends: PartitionOffsets, done: DoneWithLog): void {
  const { routed, start } = lookup;
  const leaderEpoch = start.at === 'position' ? start.position.leaderEpoch : undefined;
  const hasKnownEpoch = leaderEpoch !== undefined && leaderEpoch <= routed.route.leaderEpoch;
  const needsShard = start.at !== 'beginning' && !hasKnownEpoch && routed.route.replicas.length > 1;
  const needsRemoteStart = start.at === 'beginning' && routed.topic.isTiered === true;
  if (needsShard || needsRemoteStart || offsetIn(start) > ends.highWatermark) findStartAtShard(lookup, done);
  else findStartWithin(lookup, { ...offsetsOf(ends), logEnd: ends.highWatermark, isHighWatermarkKnown: true }, done);
}

function findStartAtShard(lookup: StartLookup, done: DoneWithLog): void {
  const { routed } = lookup;
  routed.calls.describe(routed.route.handle, (log) =>
    log.ok ? findStartWithin(lookup, log.value, (start) => done(start, log.value)) : done(log),
  );
}

/** Whether the start is an offset in this part of the log, so that a follower can resolve it as its leader would. */
export function isStartWithin(start: Start, { logStart, highWatermark }: PartitionOffsets): boolean {
  return start.at === 'position' && start.position.offset >= logStart && start.position.offset <= highWatermark;
}

/** Like `findStart`, for a reader of a follower. The leader resolves the start. */
export function findStartAtLeader(leaders: Pick<Leaders, 'find'>, lookup: StartLookup, done: DoneWithLog): void {
  const found = leaders.find(lookup.routed.topic.name, lookup.routed.route.partition);
  if (found.ok) findStartAtShard({ ...lookup, routed: found.value }, done);
  else done(found);
}

/** The offset that the client gave, or 0 if it gave none. */
function offsetIn(start: Start): number {
  if (start.at === 'offset') return start.offset;
  return start.at === 'position' ? start.position.offset : 0;
}

/**
 * The highest offset at which a reader may wait. With replicas that is the log end, because an earlier leader may have
 * delivered records above this one's high watermark. A sole replica that knows its high watermark has never delivered any above
 * it.
 */
export function readableEndOf({ route }: RoutedPartition, log: KnownLog): Offset {
  return route.replicas.length > 1 || !log.isHighWatermarkKnown ? log.logEnd : log.highWatermark;
}

/** Like `findStart`, for a caller that has just described the partition. */
export function findStartWithin(lookup: StartLookup, log: KnownLog, done: Done): void {
  const { routed, start, isolation } = lookup;
  const atEnd = log.isHighWatermarkKnown
    ? startAt(visibleEndOf(log, isolation))
    : failed<Failure>({ error: 'offset-not-available' });
  if (start.at === 'position') resume(lookup, log, start.position, done);
  else if (start.at === 'offset') done(withinLog(lookup, log, start.offset));
  else if (start.at === 'timestamp')
    routed.calls.find(routed.route.handle, start.timestampMs, isolation, (found) => {
      if (!found.ok) done(found);
      else done(found.value === undefined ? atEnd : startAt(found.value.offset));
    });
  else if (start.at === 'end') done(atEnd);
  else done(log.tiering?.isLogStartKnown === false ? failed(remoteReadPending) : startAt(log.logStart));
}

function withinLog(lookup: StartLookup, log: KnownLog, requested: Offset): Result<ResolvedStart, Failure> {
  if (requested < log.logStart) return diverged('offset-out-of-range', requested, log.logStart);
  if (requested <= readableEndOf(lookup.routed, log)) return startAt(requested);
  return failed(
    checkLeader(lookup) ?? {
      error: 'offset-out-of-range',
      message: `offset ${requested} is beyond the high watermark, ${log.highWatermark}`,
    },
  );
}

function resume(lookup: StartLookup, log: KnownLog, position: Position, done: Done): void {
  const { routed } = lookup;
  const { offset, topicId, leaderEpoch } = position;
  const end = readableEndOf(routed, log);
  const behind = checkPosition(lookup, position, end);
  if (behind !== undefined) {
    done(failed(behind));
    return;
  }
  if (topicId !== undefined && topicId !== routed.topic.topicId) {
    done(diverged('recreated', offset, log.logStart));
    return;
  }
  const finish = (known: Offset) => {
    // If the log ends below the consumer's position, it has lost records that the consumer read.
    const common = Math.min(known, end) as Offset;
    if (common < offset) return done(diverged('truncated', offset, Math.max(common, log.logStart) as Offset));
    done(offset < log.logStart ? diverged('offset-out-of-range', offset, log.logStart) : startAt(offset));
  };
  const uncleanEpoch = routed.topic.partitions[routed.route.partition]?.uncleanEpoch ?? -1;
  // An unclean election can lose a whole epoch. Say the consumer has read offsets 0 to 98 in epoch 1, and the rest in epoch 2.
  // The new log lacks epoch 2, and has epoch 1 up to offset 105. The two differ from 99 on, not from 105. So this goes back
  // through the epochs that the consumer has read, until it finds one that the log has.
  const dropLostEpochs = (known: Offset, epochs: readonly ReadEpoch[]): void => {
    const last = epochs.findLast((epoch) => epoch.offset < known);
    if (last === undefined || Math.max(last.leaderEpoch, leaderEpoch ?? -1) >= uncleanEpoch) finish(known);
    else
      findEpochEnd(routed, last.leaderEpoch, (found) => {
        if (!found.ok) done(found);
        else if (found.value.leaderEpoch === last.leaderEpoch) finish(Math.min(known, found.value.end) as Offset);
        else dropLostEpochs(Math.min(last.offset, found.value.end) as Offset, epochs);
      });
  };
  findCommonOffset(routed, offset, leaderEpoch ?? routed.route.leaderEpoch, (common) =>
    common.ok ? dropLostEpochs(common.value, position.epochs ?? []) : done(common),
  );
}

/**
 * Fails if the position may come from a topic or a leader that this node's view does not show yet: it has another topic ID, its
 * leader epoch is higher, or it has none and lies beyond `end`. Judging it by this log could report a truncation that never
 * happened.
 */
export function checkPosition(lookup: Omit<StartLookup, 'start'>, position: Position, end: number): Failure | undefined {
  const { topic, route } = lookup.routed;
  const { topicId = topic.topicId, leaderEpoch, offset } = position;
  if (topicId !== topic.topicId) return lookup.checkView();
  return (leaderEpoch === undefined ? offset > end : leaderEpoch > route.leaderEpoch) ? checkLeader(lookup) : undefined;
}

/** Fails if another node may have become the leader. That cannot happen to a partition with one replica. */
function checkLeader({ routed, checkView }: Omit<StartLookup, 'start'>): Failure | undefined {
  return routed.route.replicas.length === 1 ? undefined : checkView();
}

/**
 * Finds the offset up to which the consumer and this log agree, judging by the consumer's last leader epoch. If the log has
 * that epoch, they agree up to its end. If not, they diverge at the end of the preceding epoch.
 */
export function findCommonOffset(
  routed: RoutedPartition,
  offset: Offset,
  leaderEpoch: number,
  done: (result: Result<Offset, Failure>) => void,
): void {
  // The common case: the current leader epoch has not ended, so no lookup is needed.
  if (leaderEpoch === routed.route.leaderEpoch) done(ok(offset));
  else findEpochEnd(routed, leaderEpoch, (found) => done(found.ok ? ok(Math.min(offset, found.value.end) as Offset) : found));
}

function findEpochEnd(
  { calls, route }: RoutedPartition,
  leaderEpoch: number,
  done: (result: Result<{ readonly leaderEpoch: number; readonly end: Offset }, Failure>) => void,
): void {
  calls.share(`${route.handle}/${leaderEpoch}`, (port, callback) => port.epochEnd(route.handle, leaderEpoch, callback), done);
}
