import { failed } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import { isServiceTopic } from '@millrace/protocol/internal-topics';
import { checkFeature } from '../../model/metadata-features.js';
import type { Image } from '../metadata/image.js';
import { type CreateTopic, createInternalTopic } from './create-topic.js';
import type { ClusterDefaults, Decision } from './decision.js';

/** These override every default of the cluster that could lose a service's state. ts/services/state-topic.ts relies on both times. */
const configs = {
  'cleanup.policy': 'compact',
  'min.compaction.lag.ms': '60000',
  'delete.retention.ms': '86400000',
  'segment.bytes': String(16 << 20),
  durability: 'fsync',
  'unclean.leader.election.enable': 'false',
};

export function createServiceTopic(
  image: Image,
  request: Pick<CreateTopic, 'name' | 'topicId' | 'replicationFactor'>,
  defaults: ClusterDefaults,
): Decision<{ readonly topicId: TopicId }> {
  if (!isServiceTopic(request.name)) return failed({ error: 'invalid-topic', message: `${request.name} is not a service topic` });
  const unsupported = checkFeature(image, 'importing batches');
  return unsupported ? failed(unsupported) : createInternalTopic(image, { ...request, partitions: 1, configs }, defaults);
}
