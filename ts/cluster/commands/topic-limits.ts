// Checks the topic configs that are valid one by one, but that the cluster may be unable to support. The controller calls
// `checkTopicLimits` before it creates or alters a topic (create-topic.ts, alter-topic.ts). The `Image` is the cluster's current
// metadata in memory.
//
// There are three checks: a read-only topic has enough leader epochs left, tiered storage is available and fits the other
// configs, and the configs of all topics together are not too large.

import type { Failure } from '@millrace/protocol/errors';
import { effectiveConfig, listOf, type TopicConfigs, type TopicDefaults } from '@millrace/protocol/topic-config';
import { isTiered } from '../../model/config/topic-settings.js';
import { isReadOnlyTopic, leaderEpochFrom } from '../../model/read-only.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { epochMax } from '../metadata/partition-state.js';
import type { ClusterDefaults } from './decision.js';

type Topic = Pick<TopicImage, 'name' | 'configs' | 'partitions'>;

export type NodeFeatures = Pick<ClusterDefaults, 'hasRemoteStorage'>;

/** Returns the first problem of the topic's new configs. `before` has its previous configs, and is empty for a new topic. */
export function checkTopicLimits(image: Image, topic: Topic, before: TopicConfigs, node: NodeFeatures): Failure | undefined {
  const { configs } = topic;
  return checkEpochsLeft(topic) ?? checkTiering(image, before, configs, node) ?? checkConfigsSize(image, before, configs);
}

/**
 * Checks that a read-only topic can become writable again. Leader epochs alternate between writable and read-only ranges of 2^22
 * epochs (ts/model/read-only.ts). Making a topic read-only moves its partitions from epoch 5, say, to 4,194,304, and making it
 * writable moves them to 8,388,608. That second epoch must not exceed `epochMax`.
 */
function checkEpochsLeft(topic: Topic): Failure | undefined {
  const { name, partitions } = topic;
  if (!isReadOnlyTopic(topic)) return undefined;
  if (partitions.every(({ leaderEpoch }) => leaderEpochFrom(leaderEpochFrom(leaderEpoch, true), false) <= epochMax))
    return undefined;
  const message = `Topic '${name}' has been made read-only too often, and has no leader epochs left for that. Use a new topic.`;
  return { error: 'invalid-config', message };
}

/**
 * The most characters in the throttled-replica lists of all topics together. A metadata snapshot must fit in one message between
 * nodes, and these lists are the only topic configs that can be long.
 */
const replicaListsSizeMax = 8 << 20;

function replicaListsSize(configs: TopicConfigs): number {
  const sizeOf = (role: string) => configs[`${role}.replication.throttled.replicas`]?.length ?? 0;
  return sizeOf('leader') + sizeOf('follower');
}

/** Checks a change of one topic's configs against the limit for all topics together. */
function checkConfigsSize({ topics }: Image, before: TopicConfigs, after: TopicConfigs): Failure | undefined {
  let size = replicaListsSize(after) - replicaListsSize(before);
  if (size <= 0) return undefined;
  for (const { configs } of topics.values()) size += replicaListsSize(configs);
  if (size <= replicaListsSizeMax) return undefined;
  const message = `the lists of throttled replicas of all topics would have ${size} characters, and at most ${replicaListsSizeMax} are allowed; use * or remove unused ones`;
  return { error: 'policy-violation', message };
}

const invalid = (message: string): Failure => ({ error: 'invalid-config', message });

function checkTiering(image: Image, before: TopicConfigs, after: TopicConfigs, node: NodeFeatures): Failure | undefined {
  if (isTiered(before) && !isTiered(after))
    return invalid(
      'remote.storage.enable cannot be turned off, because the bucket may hold the only copy of some records. Set remote.log.copy.disable=true to stop uploading.',
    );
  if (!isTiered(after)) return undefined;
  if (!isTiered(before) && !node.hasRemoteStorage)
    return invalid('Tiered storage is disabled in the broker. Start every node with --remote-storage s3://BUCKET/PREFIX first.');
  const defaults = image.topicDefaults;
  if (listOf(effectiveConfig(after, 'cleanup.policy', defaults)).includes('compact'))
    return invalid('Remote log storage is unsupported for compacted topics: remote.storage.enable needs cleanup.policy=delete.');
  return checkLocalLimit(after, 'retention.ms', defaults) ?? checkLocalLimit(after, 'retention.bytes', defaults);
}

/** Checks that a tiered topic's retention on the local disk does not exceed its total retention. -1 means unlimited. */
function checkLocalLimit(configs: TopicConfigs, key: 'retention.ms' | 'retention.bytes', defaults: TopicDefaults) {
  const total = BigInt(effectiveConfig(configs, key, defaults));
  const local = BigInt(effectiveConfig(configs, `local.${key}`, defaults));
  const exceeds = total >= 0n && (local === -1n || local > total);
  return exceeds ? invalid(`local.${key} (${local === -1n ? 'unlimited' : local}) must not exceed ${key} (${total})`) : undefined;
}
