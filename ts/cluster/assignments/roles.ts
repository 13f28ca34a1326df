// Computes the roles of one node's replicas from the metadata image.
//
// A *role* tells a shard who leads a partition, in which epochs, and with which ISR, like Kafka's LeaderAndIsr request.
// publisher/publisher.ts sends them to the shards after each change of the metadata.

import { requiredIsrCount } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import { minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import { noNode } from '../../model/cluster.js';
import type { PartitionRole, RoleUpdate } from '../../model/replication.js';
import { whenFull } from '../metadata/full-disks.js';
import { clusterNodesOf, type Image } from '../metadata/image.js';
import { localShards, type NodeLayout } from './layout.js';
import { replicaShard, shardsOfTopic } from './shard-of.js';

/** Returns an update for each shard that has a changed role, and for every shard if the nodes have changed. */
export function roleChanges(before: Image, after: Image, touched: Iterable<TopicId>, layout: NodeLayout): readonly RoleUpdate[] {
  const { nodeId, shardsCount } = layout;
  const shards = Array.from({ length: shardsCount }, (): PartitionRole[] => []);
  for (const topicId of touched) {
    const topic = after.topics.get(topicId);
    if (topic === undefined) continue;
    const previous = before.topics.get(topicId);
    const min = minInSyncReplicasOf(topic.configs, after.topicDefaults);
    const hasNewMin = min !== minInSyncReplicasOf(previous?.configs ?? {}, before.topicDefaults);
    const shardOf = shardsOfTopic(topicId);
    const local = localShards(layout, topicId);
    for (const [partition, state] of topic.partitions.entries()) {
      const { leader, leaderEpoch, partitionEpoch, replicas, isr, elr, lastKnownElr, uncleanEpoch } = state;
      const isRemoved = !replicas.includes(nodeId);
      if (isRemoved && previous?.partitions[partition]?.replicas.includes(nodeId) !== true) continue;
      if (!hasNewMin && previous?.partitions[partition]?.partitionEpoch === partitionEpoch) continue;
      if (!isRemoved && !local.isInPlace(partition, state)) continue;
      const duty = whenFull(after, topic, state);
      shards[local.current(partition, isRemoved ? previous?.partitions[partition] : state)]?.push({
        topicId,
        partition,
        leader,
        leaderShard: replicaShard(shardOf, partition, state, after.nodes.get(leader)),
        ...((state.shards?.[leader] ?? state.drives?.[leader]) !== undefined && { hasLeaderMoved: true }),
        leaderEpoch,
        partitionEpoch,
        replicas,
        isr,
        elr,
        lastKnownElr,
        minInSyncReplicas: requiredIsrCount(state, min),
        uncleanEpoch,
        ...(duty !== 'pause' && { whenFull: duty }),
        ...(isRemoved && { leader: noNode, isRemoved }),
      });
    }
  }
  const common = roleUpdateHeader(after, nodeId);
  return shards.flatMap((roles, shard) =>
    roles.length > 0 || before.nodes !== after.nodes ? [{ shard, ...common, roles }] : [],
  );
}

export function roleUpdateHeader(image: Image, nodeId: number): Pick<RoleUpdate, 'clusterId' | 'nodeId' | 'nodes'> {
  return { clusterId: image.clusterId ?? '', nodeId, nodes: clusterNodesOf(image) };
}
