import { logDefaults } from '../../model/config/topic-settings.js';
import { emptySecurityTables, securityChanges } from '../../model/security/tables.js';
import type { Image, NodeImage, TopicImage } from './image.js';
import type { MetadataRecord } from './records/record.js';

/**
 * Returns records that rebuild this image from the empty one. They also give recovery the same information as all the
 * records that they replace.
 */
export function snapshotRecords(image: Image): readonly MetadataRecord[] {
  const { clusterId, producerIdsEnd, metadataVersion, staticSettings, dynamicSettings } = image;
  return [
    ...(clusterId === undefined ? [] : [{ type: 'cluster-named', clusterId } as const]),
    { type: 'metadata-version-set', version: metadataVersion },
    { type: 'topic-defaults-set', staticSettings, dynamicSettings },
    ...[...image.nodes.values()].flatMap(nodeRecords),
    ...Array.from(image.removedNodes, ([nodeId, brokerEpoch]) => ({ type: 'node-removed', nodeId, brokerEpoch }) as const),
    ...(image.recovery === undefined ? [] : [{ type: 'recovery-set', recovery: image.recovery } as const]),
    ...(image.voterChoice === undefined ? [] : [{ type: 'voters-chosen', choice: image.voterChoice } as const]),
    // Deleted topics precede the others, because a name may have been reused under a new ID.
    ...[...image.deleted].flatMap(([topicId, name]): readonly MetadataRecord[] => [
      { type: 'topic-created', topicId, name, partitions: 0, settings: logDefaults },
      { type: 'topic-deleted', topicId },
    ]),
    ...[...image.topics.values()].flatMap(topicRecords),
    ...(image.rebalance === undefined ? [] : [{ type: 'rebalance-set', limits: image.rebalance } as const]),
    ...Array.from(image.nodeConfigs, ([nodeId, configs]) => ({ type: 'node-configs-set', nodeId, configs }) as const),
    ...Array.from(image.groupConfigs, ([groupId, configs]) => ({ type: 'group-configs-set', groupId, configs }) as const),
    ...securityChanges(emptySecurityTables(), image.security).map((entry) => ({ type: 'security-entry-set', ...entry }) as const),
    { type: 'producer-ids-taken', nodeId: 0, end: producerIdsEnd },
  ];
}

function nodeRecords(node: NodeImage): readonly MetadataRecord[] {
  const { nodeId, departure, drainThrottle: throttle, drives, failingLinks } = node;
  return [
    { type: 'node-registered', node },
    ...(drives === undefined ? [] : [{ type: 'node-drives-set', nodeId, drives } as const]),
    ...(departure === undefined ? [] : [{ type: 'node-departure-set', nodeId, departure, throttle } as const]),
    ...(failingLinks === undefined ? [] : [{ type: 'node-links-set', nodeId, failingLinks } as const]),
    ...(node.isDiskFull ? [{ type: 'node-disk-changed', nodeId, isFull: true } as const] : []),
  ];
}

function topicRecords(topic: TopicImage): readonly MetadataRecord[] {
  const { topicId, name, settings, configs, isReadByKey, bufferedUntilEpoch, partitions } = topic;
  const changes = partitions.flatMap(({ drives = {} }, partition) =>
    Object.entries(drives).map(([nodeId, drive]) => ({ partition, nodeId: Number(nodeId), ...drive })),
  );
  return [
    { type: 'topic-created', topicId, name, partitions: partitions.length, settings },
    { type: 'topic-configs-set', topicId, configs },
    ...(isReadByKey || bufferedUntilEpoch > 0
      ? [{ type: 'topic-changed', topicId, isReadByKey, bufferedUntilEpoch } as const]
      : []),
    { type: 'partitions-changed', topicId, changes: partitions.map((state, partition) => ({ partition, state })) },
    ...(changes.length === 0 ? [] : [{ type: 'replica-drives-set', topicId, changes } as const]),
    ...partitions.flatMap(({ shards }, partition) =>
      shards ? [{ type: 'replica-shards-set', topicId, partition, shards } as const] : [],
    ),
  ];
}
