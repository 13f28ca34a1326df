import type { PartitionStatus } from '@millrace/protocol/admin/cluster-status';
import { topicIdBytes } from '@millrace/protocol/ids';
import { durabilities, partitionHealths } from '@millrace/protocol/proto/enums';
import type { PartitionDescription, TopicDescription } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { partitionStatus } from '../../../model/cluster-health.js';
import type { TopicRoute } from '../../../model/ports.js';

export function wireTopic(topic: TopicRoute): Draft<TopicDescription> {
  return {
    name: topic.name,
    kind: topic.kind ?? 'events',
    topicId: topicIdBytes(topic.topicId),
    durability: durabilities[topic.durability],
    minInSyncReplicas: topic.minInSyncReplicas,
    partitions: topic.partitions.map((route) => wirePartition(partitionStatus(topic, route))),
  };
}

function wirePartition(status: PartitionStatus): Draft<PartitionDescription> {
  return { ...status, health: partitionHealths[status.health] };
}
