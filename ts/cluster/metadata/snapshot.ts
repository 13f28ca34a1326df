import { logDefaults } from '../../model/topic-settings.js';
import type { Image, TopicImage } from './image.js';
import type { MetadataRecord } from './records/record.js';

/**
 * Returns records that rebuild this image from the empty one. They also give recovery the same information as all the
 * records that they replace.
 */
export function snapshotRecords(image: Image): readonly MetadataRecord[] {
  const { clusterId, producerIdsEnd } = image;
  return [
    ...(clusterId === undefined ? [] : [{ type: 'cluster-named', clusterId } as const]),
    // Deleted topics come first, because a name may have been reused under a new ID.
    ...[...image.deleted].flatMap(([topicId, name]): readonly MetadataRecord[] => [
      { type: 'topic-created', topicId, name, partitions: 0, settings: logDefaults },
      { type: 'topic-deleted', topicId },
    ]),
    ...[...image.topics.values()].flatMap(topicRecords),
    ...[...image.nodes].map(([nodeId, startCount]) => ({ type: 'node-known', nodeId, startCount }) as const),
    { type: 'producer-ids-taken', nodeId: 0, end: producerIdsEnd },
  ];
}

function topicRecords({ topicId, name, settings, configs, partitions }: TopicImage): readonly MetadataRecord[] {
  return [
    { type: 'topic-created', topicId, name, partitions: partitions.length, settings },
    { type: 'topic-configs-set', topicId, configs },
    { type: 'partitions-placed', topicId, first: 0, placements: partitions },
  ];
}
