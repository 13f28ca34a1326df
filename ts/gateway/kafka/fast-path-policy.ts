import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { TopicRoute } from '../../model/ports.js';
import { isReadOnlyEpoch } from '../../model/read-only.js';
import type { ProducePolicy, TopicPolicy } from '../../native/fast-path.js';

/**
 * Builds the policy by which the fast path handles requests for a topic. Fetches from `followerRacks` take the slow path,
 * which may send their clients to a follower.
 */
export function topicPolicyOf(topic: TopicRoute, batchSizeMax: number, followerRacks: readonly string[] = []): TopicPolicy {
  // A topic that other nodes lead needs a policy too, for the batches that this node forwards.
  const routes = topic.partitions.some(({ handle }) => handle >= 0) ? topic.partitions : [];
  const partitions = routes.flatMap(({ shard, handle, leaderEpoch }) => [shard, handle, leaderEpoch]);
  const policy = { topic: topic.topicId, name: topic.name, partitions, followerRacks: [...new Set(followerRacks)] };
  const produce = producePolicyOf(topic, batchSizeMax);
  return produce === undefined ? policy : { ...policy, produce };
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
