import { isEndOfStep, type Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import type { LogStore } from '../native/log.js';
import type { Partition } from './partition.js';

export interface TopicEnds {
  readonly topicId: TopicId;
  /** Alternating partition indices and end offsets. */
  readonly ends: readonly number[];
}

/** The high watermarks of the given topics' partitions. A replica that is not in sync is left out, because its own is outdated. */
export function* topicEnds(
  store: LogStore,
  partitions: Iterable<Partition>,
  topicIds: ReadonlySet<TopicId>,
): Stepwise<readonly TopicEnds[]> {
  if (topicIds.size === 0) return [];
  const ends = new Map<TopicId, number[]>();
  for (const { topicId, index, handle, isInSync } of partitions) {
    const end = isInSync && topicIds.has(topicId) ? store.extent(handle)?.highWatermark : undefined;
    if (end === undefined) continue;
    const known = ends.get(topicId);
    if (known === undefined) ends.set(topicId, [index, end]);
    else known.push(index, end);
    if (isEndOfStep()) yield;
  }
  return Array.from(ends, ([topicId, ends]) => ({ topicId, ends }));
}
