import type { GroupCluster, TopicSummary } from '../../model/group-cluster.js';
import type { GroupSettings } from '../group/settings.js';
import type { ModernState, Subscription } from './state.js';

/** An assignment record takes 8 bytes and 2 array elements per partition, and a decoder reads at most a million elements. */
const assignmentSizeMax = 3 << 20;

/** The subscribed topics that exist, or `undefined` while the regular expression is being resolved. */
export function topicsOf(
  cluster: GroupCluster,
  { topics, regex }: Subscription,
  countMax = Number.POSITIVE_INFINITY,
): readonly TopicSummary[] | undefined {
  const matching = regex === undefined ? [] : cluster.matching(regex);
  if (matching === undefined) return undefined;
  const names = [...topics.slice(0, countMax), ...matching.slice(0, Math.max(countMax - topics.length, 0))];
  return [...new Set(names)].flatMap((name) => cluster.topic(name) ?? []);
}

/** The leading topics whose partitions fit in one member's assignment record, which must fit in a batch. */
export function assignable(topics: readonly TopicSummary[], { groupSizeMax }: GroupSettings): readonly TopicSummary[] {
  let freeSize = Math.min(3 * groupSizeMax, assignmentSizeMax);
  return topics.filter(({ partitionsCount }) => {
    freeSize -= 64 + 8 * partitionsCount;
    return freeSize >= 0;
  });
}

/** The number of topics that a subscription names or matches. */
export function topicsCountOf(cluster: GroupCluster, { topics, regex }: Subscription): number {
  return topics.length + (regex === undefined ? 0 : (cluster.matching(regex)?.length ?? 0));
}

/**
 * An upper bound on an assignor's steps, apart from those for partitions. It visits the topics of each distinct subscription,
 * and the pools of each member. Among n distinct subscriptions, one can be part of at most 2^(n-1) pools.
 */
export function assignmentCostOf(
  cluster: GroupCluster,
  subscriptions: readonly (Subscription & { readonly membersCount: number })[],
): number {
  const poolsMax = 2 ** (subscriptions.length - 1);
  return subscriptions.reduce((cost, each) => {
    const topicsCount = topicsCountOf(cluster, each);
    return cost + topicsCount + each.membersCount * Math.min(topicsCount, poolsMax);
  }, 0);
}

/** Whether any member subscribes to a topic. While that is unknown it assumes so, because the result protects offsets. */
export function subscribesTo(cluster: GroupCluster, modern: ModernState): (topic: string) => boolean {
  const names = new Set<string>();
  for (const { topics, regex } of modern.subscriptions) {
    const matching = regex === undefined ? [] : cluster.matching(regex);
    if (matching === undefined) return () => true;
    for (const name of [...topics, ...matching]) names.add(name);
  }
  return (topic) => names.has(topic);
}

export function areSameSubscription(some: Subscription, other: Subscription): boolean {
  const { topics, regex } = other;
  return some.regex === regex && some.topics.length === topics.length && some.topics.every((name, at) => name === topics[at]);
}

export function sortedNames(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort();
}
