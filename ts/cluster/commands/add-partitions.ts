import { ok } from '@millrace/common/result';
import { targetReplicas } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import type { Assignments } from '../../model/config/topic-changes.js';
import type { Image } from '../metadata/image.js';
import type { ClusterDefaults, Decision } from './decision.js';
import { placePartitions } from './place.js';
import { clientTopicOfName } from './topic-of-name.js';

export interface AddPartitions {
  readonly name: string;
  /** The new total number of partitions. */
  readonly partitions: number;
  /** Replica assignments for the new partitions only. */
  readonly assignments?: Assignments | undefined;
}

export function addPartitions(
  image: Image,
  request: AddPartitions,
  defaults: ClusterDefaults,
): Decision<{ readonly topicId: TopicId }> {
  const topic = clientTopicOfName(image, request.name);
  if (!topic.ok) return topic;
  const { topicId, partitions } = topic.value;
  const replicationFactor = partitions[0] === undefined ? 1 : targetReplicas(partitions[0]).length;
  const placed = placePartitions(image, topic.value, { ...request, replicationFactor }, defaults);
  if (!placed.ok) return placed;
  return ok({ records: [{ type: 'topic-grown', topicId, partitions: request.partitions }, placed.value], response: { topicId } });
}
