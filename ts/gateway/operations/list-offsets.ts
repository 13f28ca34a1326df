import type { TopicId } from '../../model/ids.js';
import type { Offset } from '../../model/offset.js';
import type { Failure, FoundOffset, PartitionDescription } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { RoutedPartition, Routing } from '../routing.js';
import { findStart, type Start } from './start.js';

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

/**
 * Resolves a position to an offset in each requested partition of a topic. `done` is called once, possibly before this
 * returns.
 */
export function listOffsets(
  routing: Routing,
  request: { readonly topic: string; readonly partitions: readonly number[]; readonly at: Start },
  done: (result: Result<ListedOffsets, Failure>) => void,
): void {
  const topic = routing.topic(request.topic);
  if (topic === undefined) {
    done(failed({ error: 'unknown-topic' }));
    return;
  }
  const all = topic.partitions.map(({ partition }) => partition);
  const wanted = [...new Set(request.partitions.length === 0 ? all : request.partitions)];
  // Fail the whole request if it lists more partitions than exist, because each would add an entry to the response.
  if (wanted.length > all.length) {
    done(failed({ error: 'unknown-partition' }));
    return;
  }
  const offsets = new Array<ListedOffsets['offsets'][number]>(wanted.length);
  let pending = wanted.length;
  const onResult = (index: number, partition: number, result: Result<ListedOffset, Failure>) => {
    offsets[index] = { partition, result };
    pending -= 1;
    if (pending === 0) done(ok({ topicId: topic.topicId, offsets }));
  };
  if (pending === 0) {
    done(ok({ topicId: topic.topicId, offsets }));
    return;
  }
  for (const [index, partition] of wanted.entries()) {
    const found = routing.findInTopic(topic, partition);
    if (!found.ok) onResult(index, partition, found);
    else listOne(found.value, request.at, (result) => onResult(index, partition, result));
  }
}

function listOne(routed: RoutedPartition, at: Start, done: (result: Result<ListedOffset, Failure>) => void): void {
  const { calls, route } = routed;
  calls.call<PartitionDescription>(
    (port, callback) => port.describe(route.handle, callback),
    (described) => {
      if (!described.ok) done(described);
      else if (at.at === 'timestamp') findByTimestamp(routed, at.timestampMs, described.value, done);
      else findPosition(routed, at, described.value, done);
    },
  );
}

function findPosition(
  routed: RoutedPartition,
  at: Start,
  ends: PartitionDescription,
  done: (result: Result<ListedOffset, Failure>) => void,
): void {
  const { leaderEpoch } = ends;
  findStart(routed, ends, at, (start) => {
    done(start.ok ? ok({ offset: start.value.offset, timestampMs: undefined, leaderEpoch }) : start);
  });
}

/**
 * If no record is that recent, returns the high watermark from before the search, because records appended since then may
 * match.
 */
function findByTimestamp(
  { calls, route }: RoutedPartition,
  timestampMs: number,
  { highWatermark, leaderEpoch }: PartitionDescription,
  done: (result: Result<ListedOffset, Failure>) => void,
): void {
  calls.call<FoundOffset | undefined>(
    (port, callback) => port.find(route.handle, timestampMs, callback),
    (found) => done(found.ok ? ok(found.value ?? { offset: highWatermark, timestampMs: undefined, leaderEpoch }) : found),
  );
}
