// Native code serves most Produce and Fetch requests by itself, on the *fast path*, but it cannot read the cluster's metadata.
// This file derives a *policy* for each topic, which holds what native code needs: where each partition is stored, its leader
// epoch, and the topic's limits. fast-path.ts installs the policies. A request that no policy covers takes the *slow path*, in
// TypeScript.

import { isDeepStrictEqual } from 'node:util';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { PartitionRoute, TopicRoute } from '../../model/ports.js';
import { isReadOnlyEpoch } from '../../model/read-only.js';
import type { ProducePolicy, TopicPolicy } from '../../native/fast-path.js';
import type { FollowerReads } from '../partitions/follower-reads.js';

/** Builds the policy by which the fast path handles requests for a topic. */
export function topicPolicyOf(topic: TopicRoute, batchSizeMax: number): TopicPolicy {
  // A topic that other nodes lead needs a policy too, for the batches that this node forwards.
  const routes = topic.partitions.some(({ handle }) => handle >= 0) ? topic.partitions : [];
  const partitions = routes.flatMap(({ shard, handle, leaderEpoch }) => [shard, handle, leaderEpoch]);
  const policy = { topic: topic.topicId, name: topic.name, partitions };
  const produce = producePolicyOf(topic, batchSizeMax);
  return produce === undefined ? policy : { ...policy, produce };
}

/** Whether only partitions without a replica on this node have changed, and the topic's policy has not. */
export function hasSamePolicy(before: TopicRoute, after: TopicRoute, batchSizeMax: number): boolean {
  const isLocal = (route?: PartitionRoute) => route === undefined || route.handle >= 0 || route.followerHandle !== undefined;
  return (
    after.partitions.every(
      (route, at) => route === before.partitions[at] || !(isLocal(route) || isLocal(before.partitions[at])),
    ) && isDeepStrictEqual(producePolicyOf(before, batchSizeMax), producePolicyOf(after, batchSizeMax))
  );
}

/** The part of a topic's policy that is for consumers with a rack. */
export function rackPolicyOf(topic: TopicRoute, reads: FollowerReads): Pick<TopicPolicy, 'followed' | 'followerRacks'> {
  const racksOf = (route: PartitionRoute) => (route.handle < 0 ? [] : reads.followersOf(route).flatMap(({ rack }) => rack ?? []));
  const followed = topic.partitions.flatMap(({ shard, partition, leaderEpoch }) => {
    // This ignores whether the node is cut off from the cluster. Native code learns that separately, through `servedRack`.
    return [shard, reads.findLocal(topic, partition, false)?.route.handle ?? -1, leaderEpoch];
  });
  return { followed, followerRacks: topic.partitions.map(racksOf) };
}

/**
 * Returns `undefined` if produce requests must take the slow path, because their batches need the schema registry or
 * will be rejected.
 */
function producePolicyOf(topic: TopicRoute, nodeMax: number): ProducePolicy | undefined {
  const { name, batchSizeMax, isLogAppendTime, rules, partitions } = topic;
  if (partitions.some(({ produceRejection, leaderEpoch }) => produceRejection !== undefined || isReadOnlyEpoch(leaderEpoch)))
    return undefined;
  const { schemaIds, compression } = rules;
  if (schemaIds !== undefined || isInternalTopic(name)) return undefined;
  const isReplicated = partitions.some(({ replicas }) => replicas.length > 1);
  const isSynced = topic.durability === 'fsync';
  const policy = {
    batchSizeMax: Math.min(batchSizeMax, nodeMax),
    partitionsCount: partitions.length,
    rules,
    isLogAppendTime,
    isReplicated,
    isSynced,
  };
  return compression === undefined ? policy : { ...policy, compression: compression.id };
}
