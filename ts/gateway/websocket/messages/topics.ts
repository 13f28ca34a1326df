import { type PartitionStatus, partitionStatus } from '../../../model/cluster-status.js';
import { topicIdBytes } from '../../../model/ids.js';
import type { TopicRoute } from '../../../model/ports.js';
import { durabilities, partitionHealths } from '../../../wire/proto/enums.js';
import type { PartitionDescription, TopicDescription } from '../../../wire/proto/generated/messages.js';
import type { Draft } from '../../../wire/proto/messages.js';

export function wireTopic(topic: TopicRoute): Draft<TopicDescription> {
  return {
    name: topic.name,
    topicId: topicIdBytes(topic.topicId),
    durability: durabilities[topic.durability],
    minInSyncReplicas: topic.minInSyncReplicas,
    partitions: topic.partitions.map((route) => wirePartition(partitionStatus(topic, route))),
  };
}

export function wirePartition(status: PartitionStatus): Draft<PartitionDescription> {
  return { ...status, health: partitionHealths[status.health] };
}
