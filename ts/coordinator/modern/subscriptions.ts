import type { GroupCluster, TopicSummary } from '../../model/group-cluster.js';
import type { GroupSettings } from '../group/settings.js';
import type { ModernState, Subscription } from './state.js';

/** The subscribed topics that exist, or `undefined` while the regular expression is being resolved. */
export function topicsOf(cluster: GroupCluster, { topics, regex }: Subscription): readonly TopicSummary[] | undefined {
  const matching = regex === undefined ? [] : cluster.matching(regex);
  return matching && [...new Set([...topics, ...matching])].flatMap((name) => cluster.topic(name) ?? []);
}

/** The leading topics whose partitions fit in one member's assignment record, which must fit in a batch. */
export function assignable(topics: readonly TopicSummary[], { groupSizeMax }: GroupSettings): readonly TopicSummary[] {
  let freeSize = 3 * groupSizeMax;
  return topics.filter(({ partitionsCount }) => {
    freeSize -= 64 + 8 * partitionsCount;
    return freeSize >= 0;
  });
}

/** The number of topics that a subscription names or matches. An assignor's work grows with the sum over all members. */
export function topicsCountOf(cluster: GroupCluster, { topics, regex }: Subscription): number {
  return topics.length + (regex === undefined ? 0 : (cluster.matching(regex)?.length ?? 0));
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
