import type { TopicId } from '@millrace/protocol/ids';
import { type GroupCommits, groupCommitsMax } from '../../coordinator/groups/group-commits.js';
import { type GroupTopic, SeriesSelector } from '../../coordinator/groups/series-selector.js';
import type { TopicEnds } from '../../shard/topic-ends.js';

/** One data thread's input to the lag computation. */
export interface GroupLagInput {
  /** Committed offsets of the groups that it coordinates. */
  readonly commits: readonly GroupCommits[];
  /** End offsets of its replicas, for topics with committed offsets. */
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

/** A topic's current metadata. */
interface LagTopic {
  readonly topicId: TopicId;
  readonly partitions: readonly { readonly isr: readonly number[] }[];
}

/**
 * Computes consumer group lag by joining committed offsets with partition end offsets, which different threads report
 * independently. A group is reported by the node that coordinates it, and only for topics of which that node has an in-sync
 * replica of every committed partition.
 */
export class GroupLags {
  readonly #nodeId: number;
  readonly #topicOf: (name: string) => LagTopic | undefined;
  readonly #series = new SeriesSelector(groupCommitsMax);

  constructor(nodeId: number, topicOf: (name: string) => LagTopic | undefined) {
    this.#nodeId = nodeId;
    this.#topicOf = topicOf;
  }

  compute(usages: readonly GroupLagInput[]): GroupLagReport {
    const ends = endsIn(usages);
    const committed = new Set<TopicId>();
    const lags: GroupLag[] = [];
    for (const { group, topic, topicId: committedFor, offsets } of this.#series.choose(
      usages.flatMap(({ commits }) => commits),
    )) {
      const { topicId, partitions = [] } = this.#topicOf(topic) ?? {};
      if (topicId === undefined || (committedFor ?? topicId) !== topicId) continue;
      committed.add(topicId);
      // The end offsets of a new topic are missing until the threads have been asked for them.
      const known = ends.get(topicId);
      const isInSync = (partition: number) => partitions[partition]?.isr.includes(this.#nodeId) === true;
      const lag = lagOf(offsets, (partition) => (isInSync(partition) ? known?.get(partition) : undefined));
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
function lagOf(offsets: Float64Array, endOf: (partition: number) => number | undefined): number | undefined {
  let lag = 0;
  for (let at = 0; at < offsets.length; at += 2) {
    const end = endOf(offsets[at] ?? 0);
    if (end === undefined) return undefined;
    // The offset may have been committed after the end offset was sampled.
    lag += Math.max(0, end - (offsets[at + 1] ?? 0));
  }
  return lag;
}
