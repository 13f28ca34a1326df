// Resolves the subscriptions of a KIP-848 consumer group or a share group to actual topics, and estimates the work of assigning
// them. target.ts and limits.ts use it.
//
// A subscription is a list of topic names, a regular expression, or both. An expression matches only within its subscriber's
// *view*, the topics that its ACLs let it describe, and is resolved in the background. A *pool* is all topics that have the same
// subscribers (../assignors/pools.ts).

import type { Principal } from '@millrace/protocol/security/principal';
import type { GroupCluster, TopicSummary } from '../../../model/groups/group-cluster.js';
import type { TopicView } from '../../../model/security/authorizer.js';
import type { GroupSettings } from '../machine/settings.js';
import type { MemberMetadata } from '../records/modern-record.js';
import type { ModernState, Subscription } from './state.js';

export interface AuthorizedSubscription extends Subscription {
  /** The only topics that the regular expression can match. */
  readonly view: TopicView | undefined;
}

export interface SubscriptionMembers extends AuthorizedSubscription {
  readonly memberIds: ReadonlySet<string>;
}

/** An assignment record takes 8 bytes and 2 array elements per partition, and a decoder reads at most a million elements. */
const assignmentSizeMax = 3 << 20;

export function subscriptionOf(cluster: GroupCluster, { topics, regex, principal }: MemberMetadata): AuthorizedSubscription {
  return { topics, regex, view: cluster.viewOf(principal) };
}

/** The group's distinct subscriptions. Members with the same regular expression differ if their views do. */
export function subscriptionsOf(cluster: GroupCluster, modern: ModernState): readonly SubscriptionMembers[] {
  return [...modern.subscriptions].flatMap<SubscriptionMembers>((shared) => {
    if (shared.regex === undefined) return [{ ...shared, view: undefined }];
    const byView = new Map<string | undefined, AuthorizedSubscription & { readonly memberIds: Set<string> }>();
    for (const memberId of shared.memberIds) {
      const view = cluster.viewOf(modern.members.get(memberId)?.principal);
      const part = byView.getOrInsertComputed(view?.key, () => ({ ...shared, view, memberIds: new Set<string>() }));
      part.memberIds.add(memberId);
    }
    return [...byView.values()];
  });
}

/** The names that match the regular expression, if there is one, or `undefined` while it is being resolved. */
export function matchesOf(cluster: GroupCluster, { regex, view }: AuthorizedSubscription): readonly string[] | undefined {
  return regex === undefined ? [] : cluster.matching(regex, view);
}

/** Whether the principal may describe all these topics. The result does not depend on which of them exist. */
export function mayDescribe(cluster: GroupCluster, principal: Principal | undefined, topics: readonly string[]): boolean {
  const view = cluster.viewOf(principal);
  return view === undefined || topics.every((topic) => view.includes(topic));
}

/** The subscribed topics that exist, or `undefined` while the regular expression is being resolved. */
export function topicsOf(
  cluster: GroupCluster,
  subscription: AuthorizedSubscription,
  countMax = Number.POSITIVE_INFINITY,
): readonly TopicSummary[] | undefined {
  const { topics } = subscription;
  const matching = matchesOf(cluster, subscription);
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
export function topicsCountOf(cluster: GroupCluster, subscription: AuthorizedSubscription): number {
  return subscription.topics.length + (matchesOf(cluster, subscription)?.length ?? 0);
}

/**
 * An upper bound on an assignor's steps, apart from those for partitions. It visits the topics of each distinct subscription,
 * and the pools of each member. Among n distinct subscriptions, one can be part of at most 2^(n-1) pools.
 */
export function assignmentCostOf(
  cluster: GroupCluster,
  subscriptions: readonly (AuthorizedSubscription & { readonly membersCount: number })[],
): number {
  const poolsMax = 2 ** (subscriptions.length - 1);
  return subscriptions.reduce((cost, each) => {
    const topicsCount = topicsCountOf(cluster, each);
    return cost + topicsCount + each.membersCount * Math.min(topicsCount, poolsMax);
  }, 0);
}

/** The topics that any member subscribes to, or `undefined` while a regular expression is being resolved. */
export function topicNamesOf(cluster: GroupCluster, modern: ModernState): ReadonlySet<string> | undefined {
  const names = new Set<string>();
  for (const subscription of subscriptionsOf(cluster, modern)) {
    const matching = matchesOf(cluster, subscription);
    if (matching === undefined) return undefined;
    for (const name of [...subscription.topics, ...matching]) names.add(name);
  }
  return names;
}

export function areSameSubscription(some: AuthorizedSubscription, other: AuthorizedSubscription): boolean {
  const { topics, regex, view } = other;
  if (some.regex !== regex || some.view?.key !== view?.key) return false;
  return some.topics.length === topics.length && some.topics.every((name, at) => name === topics[at]);
}

export function sortedNames(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort();
}
