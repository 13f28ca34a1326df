import type { TopicId } from '../../model/ids.js';
import type { Offset } from '../../model/offset.js';
import type { Failure, FoundOffset, PartitionOffsets } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { RoutedPartition } from '../routing.js';

/** A consumer's position. `offset` is the next offset to read. */
export interface Position {
  readonly topicId: TopicId | undefined;
  readonly offset: Offset;
  /** Leader epoch of the batch before `offset`, or `undefined` if nothing has been read. */
  readonly leaderEpoch: number | undefined;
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

const startAt = (offset: Offset): Result<ResolvedStart, Failure> => ok({ offset });

function diverged(kind: Divergence['kind'], requested: Offset, offset: Offset): Result<ResolvedStart, Failure> {
  return ok({ offset, divergence: { kind, requested, offset } });
}

/**
 * Resolves `start` to an offset, given the partition's known offsets. `done` may be called before this returns.
 *
 * If the requested offset is above the known high watermark, the shard is queried first. The client may have newer
 * information, because a produce response can arrive before the tail notification.
 */
export function findStart(routed: RoutedPartition, ends: PartitionOffsets, start: Start, done: Done): void {
  if (offsetIn(start) <= ends.highWatermark) {
    findStartWithin(routed, ends, start, done);
    return;
  }
  routed.calls.call<PartitionOffsets>(
    (port, callback) => port.describe(routed.route.handle, callback),
    (newest) => (newest.ok ? findStartWithin(routed, newest.value, start, done) : done(newest)),
  );
}

function offsetIn(start: Start): number {
  if (start.at === 'offset') return start.offset;
  return start.at === 'position' ? start.position.offset : 0;
}

function findStartWithin(routed: RoutedPartition, ends: PartitionOffsets, start: Start, done: Done): void {
  switch (start.at) {
    case 'beginning': {
      done(startAt(ends.logStart));
      return;
    }
    case 'end': {
      done(startAt(ends.highWatermark));
      return;
    }
    case 'offset': {
      done(withinLog(ends, start.offset));
      return;
    }
    case 'timestamp': {
      routed.calls.call<FoundOffset | undefined>(
        (port, callback) => port.find(routed.route.handle, start.timestampMs, callback),
        (found) => done(found.ok ? startAt(found.value?.offset ?? ends.highWatermark) : found),
      );
      return;
    }
    case 'position': {
      resume(routed, ends, start.position, done);
      return;
    }
  }
}

function withinLog(ends: PartitionOffsets, requested: Offset): Result<ResolvedStart, Failure> {
  if (requested < ends.logStart) return diverged('offset-out-of-range', requested, ends.logStart);
  if (requested <= ends.highWatermark) return startAt(requested);
  return failed({
    error: 'offset-out-of-range',
    message: `offset ${requested} is beyond the high watermark, ${ends.highWatermark}`,
  });
}

function resume(routed: RoutedPartition, ends: PartitionOffsets, position: Position, done: Done): void {
  const { offset, topicId, leaderEpoch } = position;
  if (topicId !== undefined && topicId !== routed.topic.topicId) {
    done(diverged('recreated', offset, ends.logStart));
    return;
  }
  const finish = (known: Offset) => {
    // If the log ends below the consumer's position, it has lost records that the consumer read.
    const common = Math.min(known, ends.highWatermark) as Offset;
    if (common < offset) return done(diverged('truncated', offset, Math.max(common, ends.logStart) as Offset));
    done(offset < ends.logStart ? diverged('offset-out-of-range', offset, ends.logStart) : startAt(offset));
  };
  if (leaderEpoch === undefined) {
    finish(offset);
    return;
  }
  findCommonOffset(routed, offset, leaderEpoch, (result) => (result.ok ? finish(result.value) : done(result)));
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
  if (leaderEpoch === routed.route.leaderEpoch) {
    done(ok(offset));
    return;
  }
  routed.calls.call<{ readonly leaderEpoch: number; readonly end: Offset }>(
    (port, callback) => port.epochEnd(routed.route.handle, leaderEpoch, callback),
    (result) => done(result.ok ? ok(Math.min(offset, result.value.end) as Offset) : result),
  );
}
