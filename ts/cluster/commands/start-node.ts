import { failed, ok } from '../../model/result.js';
import type { TopicDefaults } from '../../model/topic-config.js';
import { areSameSettings, settingsOf } from '../../model/topic-settings.js';
import type { Image, TopicImage } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import type { ClusterDefaults, Decision } from './decision.js';

export interface StartNode {
  readonly nodeId: number;
  /** The superblock's start count, which is larger than at any earlier start. */
  readonly startCount: number;
  /** Becomes the cluster ID if the cluster has none yet. */
  readonly freshClusterId: string;
}

/** Records a node start. This is the first command of every run, and no append is accepted until it is committed. */
export function startNode(
  image: Image,
  { nodeId, startCount, freshClusterId }: StartNode,
  { topicDefaults }: Pick<ClusterDefaults, 'topicDefaults'>,
): Decision<{ readonly clusterId: string }> {
  const previous = image.nodes.get(nodeId) ?? 0;
  if (startCount <= previous)
    return failed({
      error: 'internal',
      message: `start count ${startCount} of node ${nodeId} is not above its previous start count ${previous}`,
    });
  const clusterId = image.clusterId ?? freshClusterId;
  const clusterIdRecords: readonly MetadataRecord[] = image.clusterId === undefined ? [{ type: 'cluster-named', clusterId }] : [];
  const drifted = [...image.topics.values()].flatMap((topic) => reconcileSettings(topic, topicDefaults));
  return ok({
    records: [...clusterIdRecords, { type: 'node-started', nodeId, startCount }, ...drifted],
    response: { clusterId },
  });
}

/**
 * Returns records that bring a topic's log settings up to date. They can be stale because of changed broker settings,
 * another version's built-in defaults, or `log append`.
 */
function reconcileSettings({ topicId, configs, settings }: TopicImage, defaults: TopicDefaults): readonly MetadataRecord[] {
  const wanted = settingsOf(configs, defaults);
  if (areSameSettings(wanted, settings)) return [];
  return [
    { type: 'topic-configured', topicId, settings: wanted },
    { type: 'topic-configs-set', topicId, configs },
  ];
}
