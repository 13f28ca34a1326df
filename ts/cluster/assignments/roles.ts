// Computes the roles of one node's replicas from the metadata image.

import { noNode } from '../../model/cluster.js';
import type { TopicId } from '../../model/ids.js';
import { requiredIsrCount } from '../../model/reassignment.js';
import type { PartitionRole, RoleUpdate } from '../../model/replication.js';
import { minInSyncReplicasOf } from '../../model/topic-config.js';
import { clusterNodesOf, type Image } from '../metadata/image.js';
import type { NodeLayout } from './diff.js';
import { shardsOfTopic } from './shard-of.js';

/** Returns an update for each shard that has a changed role, and for every shard if the nodes have changed. */
export function roleChanges(
  before: Image,
  after: Image,
  touched: Iterable<TopicId>,
  { nodeId, shardsCount }: NodeLayout,
): readonly RoleUpdate[] {
  const shards = Array.from({ length: shardsCount }, (): PartitionRole[] => []);
  for (const topicId of touched) {
    const topic = after.topics.get(topicId);
    if (topic === undefined) continue;
    const previous = before.topics.get(topicId);
    const min = minInSyncReplicasOf(topic.configs, after.topicDefaults);
    const hasNewMin = min !== minInSyncReplicasOf(previous?.configs ?? {}, before.topicDefaults);
    const shardOf = shardsOfTopic(topicId);
    for (const [partition, state] of topic.partitions.entries()) {
      const { leader, leaderEpoch, partitionEpoch, replicas, isr, elr, uncleanEpoch } = state;
      const isRemoved = !replicas.includes(nodeId);
      if (isRemoved && previous?.partitions[partition]?.replicas.includes(nodeId) !== true) continue;
      if (!hasNewMin && previous?.partitions[partition]?.partitionEpoch === partitionEpoch) continue;
      shards[shardOf(partition, shardsCount)]?.push({
        topicId,
        partition,
        leader,
        leaderShard: shardOf(partition, after.nodes.get(leader)?.shardsCount ?? 1),
        leaderEpoch,
        partitionEpoch,
        replicas,
        isr,
        elr,
        minInSyncReplicas: requiredIsrCount(state, min),
        uncleanEpoch,
        ...(isRemoved && { leader: noNode, isRemoved }),
      });
    }
  }
  const common = { clusterId: after.clusterId ?? '', nodeId, nodes: clusterNodesOf(after) };
  return shards.flatMap((roles, shard) =>
    roles.length > 0 || before.nodes !== after.nodes ? [{ shard, ...common, roles }] : [],
  );
}
