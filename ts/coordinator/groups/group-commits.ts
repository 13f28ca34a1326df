// The committed offsets that the group coordinators on each shard (data thread) report every few seconds.
// ts/broker/health/group-lags.ts compares them with the ends of the partitions to compute the consumer lag metrics.

import type { TopicId } from '@millrace/protocol/ids';
import type { CommittedOffset } from '../../model/groups/group-requests.js';
import type { GroupTopic } from './series-selector.js';

/** A group's committed offsets for one topic. */
export interface GroupCommits extends GroupTopic {
  /** The topic that the offsets were committed for. */
  readonly topicId: TopicId | undefined;
  /** Flat pairs of partition and offset. */
  readonly offsets: Float64Array;
  /** When each of these offsets was committed. A share group has none. */
  readonly committedAtMs?: Float64Array;
  /** For a share group, the first unfinished offset in each of these partitions that is not postponed. */
  readonly dueOffsets?: Float64Array;
}

/** Where `GroupCommits.offsets` has the two numbers of a pair. */
export const partitionIndex = (pair: number) => 2 * pair;
export const offsetIndex = (pair: number) => 2 * pair + 1;

/** What one shard reports for the lag metrics. */
export interface ReportedCommits {
  readonly commits: readonly GroupCommits[];
  /** Empty groups are reported round-robin. This report skips these, so their previous lag stays in use. */
  readonly waiting?: readonly GroupTopic[];
  /** The number of pairs of group and topic, including those that were left out. */
  readonly totalCount: number;
  /** Whether groups are missing because a coordinator has not loaded its log. */
  readonly isLoading?: boolean;
}

/** Maximum number of group-topic pairs that a node reports. Each becomes two metric series. */
export const groupCommitsMax = 10_000;
/** About how many group-topic pairs of empty groups a shard includes in one report. */
export const idlePerReport = 100;
/** Maximum number of subscribed topics without offsets that are reported for one group. */
export const uncommittedTopicsMax = 10;

/**
 * Packs a group's offsets in one topic for the report. It keeps only those with the topic ID of the newest commit, because a
 * coordinator that took over just after a topic was deleted may still hold offsets of the old topic with that name.
 */
export function currentOffsets(
  committed: Iterable<readonly [number, CommittedOffset]>,
): Pick<GroupCommits, 'topicId' | 'offsets' | 'committedAtMs'> {
  let newest: CommittedOffset | undefined;
  const all = [...committed];
  for (const [, each] of all) if (newest === undefined || each.committedAtMs > newest.committedAtMs) newest = each;
  const topicId = newest?.topicId;
  const current = all.filter(([, each]) => each.topicId === topicId);
  const offsets = new Float64Array(2 * current.length);
  const committedAtMs = new Float64Array(current.length);
  current.forEach(([partition, each], at) => {
    offsets[partitionIndex(at)] = partition;
    offsets[offsetIndex(at)] = each.offset;
    committedAtMs[at] = each.committedAtMs;
  });
  return { topicId, offsets, committedAtMs };
}
