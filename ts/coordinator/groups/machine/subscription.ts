import { serverGraceMs } from '@millrace/protocol/services';
import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import { topicNamesOf } from '../modern/subscriptions.js';
import { consumerProtocolType, decodeSubscribedTopics } from '../records/consumer-protocol.js';
import { type Group, hasMembers } from './group.js';
import { metadataOf } from './members.js';

/**
 * Returns a predicate for whether any member subscribes to a topic. If that is unknown, because a subscription is
 * unreadable or no protocol has been chosen yet, it assumes so. This is the safe side, as the result decides whether
 * offsets are deleted.
 */
export function isSubscribed(group: Group, cluster: GroupCluster): (topic: string) => boolean {
  const topics = subscribedTopics(group, cluster);
  return topics === undefined ? () => true : (topic) => topics.has(topic);
}

/** Whether the group has an offset in the topic, or a member that subscribes to it. */
export function readsTopic(group: Group, cluster: GroupCluster, topic: string): boolean {
  const { offsets, shares, modern } = group.stored;
  const topicId = cluster.topic(topic)?.topicId;
  if (offsets.has(topic) || shares.hasTopic(topicId)) return true;
  // The subscriptions of a classic group are not known during a rebalance.
  return (modern !== undefined || group.state.name === 'Stable') && isSubscribed(group, cluster)(topic);
}

/** See `ListRequest.isActive`. */
export function isActiveIn(group: Group, cluster: GroupCluster, topic: string, nowMs: number): boolean {
  const isRecent = nowMs - Math.max(group.activeAtMs, group.loadedAtMs) < serverGraceMs;
  return (isRecent && group.stored.offsets.has(topic)) || (hasMembers(group) && isSubscribed(group, cluster)(topic));
}

export function isConsumerGroup({ protocolType }: Group): boolean {
  return protocolType === consumerProtocolType;
}

export function subscribedTopics(group: Group, cluster: GroupCluster): ReadonlySet<string> | undefined {
  if (group.stored.modern !== undefined) return topicNamesOf(cluster, group.stored.modern);
  const topics = new Set<string>();
  for (const member of isConsumerGroup(group) ? group.members : []) {
    if (!member.protocols.some(({ name }) => name === group.protocolName)) return undefined;
    const subscription = decodeSubscribedTopics(metadataOf(member, group.protocolName))?.topics;
    if (subscription === undefined) return undefined;
    for (const topic of subscription) topics.add(topic);
  }
  return topics;
}
