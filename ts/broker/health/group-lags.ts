import { type GroupCommits, groupCommitsMax } from '../../coordinator/group-commits.js';
import { type GroupTopic, SeriesSelector } from '../../coordinator/series-selector.js';
import type { TopicId } from '../../model/ids.js';
import type { TopicEnds } from '../../shard/topic-ends.js';

/** One data thread's input to the lag computation. */
export interface GroupLagInput {
  /** Committed offsets of the groups that it coordinates. */
  readonly commits: readonly GroupCommits[];
  /** End offsets of its in-sync replicas, for topics with committed offsets. */
  readonly ends: readonly TopicEnds[];
}

export interface GroupLag extends Pick<GroupTopic, 'group' | 'topic'> {
  /** Records after the committed offset, summed over the partitions for which the group has committed. */
  readonly lag: number;
}

export interface GroupLagReport {
  readonly lags: readonly GroupLag[];
  /** Topics whose end offsets the threads must report. */
  readonly committed: readonly TopicId[];
}

/**
 * Computes consumer group lag by joining committed offsets with partition end offsets, which different threads report
 * independently. A group is reported by the node that coordinates it, and only for topics of which that node has an in-sync
 * replica of every committed partition.
 */
export class GroupLags {
  readonly #idOf: (topic: string) => TopicId | undefined;
  readonly #series = new SeriesSelector(groupCommitsMax);

  constructor(idOf: (topic: string) => TopicId | undefined) {
    this.#idOf = idOf;
  }

  compute(usages: readonly GroupLagInput[]): GroupLagReport {
    const ends = endsIn(usages);
    const committed = new Set<TopicId>();
    const lags: GroupLag[] = [];
    for (const { group, topic, topicId: committedFor, offsets } of this.#series.choose(
      usages.flatMap(({ commits }) => commits),
    )) {
      const topicId = this.#idOf(topic);
      if (topicId === undefined || (committedFor ?? topicId) !== topicId) continue;
      committed.add(topicId);
      // The end offsets of a new topic are missing until the threads have been asked for them.
      const lag = lagOf(offsets, ends.get(topicId));
      if (lag !== undefined) lags.push({ group, topic, lag });
    }
    return { lags, committed: [...committed] };
  }
}

function endsIn(usages: readonly GroupLagInput[]): ReadonlyMap<TopicId, ReadonlyMap<number, number>> {
  const all = new Map<TopicId, Map<number, number>>();
  for (const { topicId, ends } of usages.flatMap(({ ends }) => ends)) {
    const known = all.get(topicId) ?? new Map<number, number>();
    all.set(topicId, known);
    for (let at = 0; at < ends.length; at += 2) known.set(ends[at] ?? 0, ends[at + 1] ?? 0);
  }
  return all;
}

/** Returns `undefined` if an end offset is unknown, because a sum over only some partitions would hide lag. */
function lagOf(offsets: Float64Array, ends: ReadonlyMap<number, number> | undefined): number | undefined {
  let lag = 0;
  for (let at = 0; at < offsets.length; at += 2) {
    const end = ends?.get(offsets[at] ?? 0);
    if (end === undefined) return undefined;
    // The offset may have been committed after the end offset was sampled.
    lag += Math.max(0, end - (offsets[at + 1] ?? 0));
  }
  return lag;
}
