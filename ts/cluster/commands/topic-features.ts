import type { Failure } from '@millrace/protocol/errors';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import { checkFeature } from '../../model/metadata-features.js';
import { isReadOnlyTopic, leaderEpochFrom } from '../../model/read-only.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { epochMax } from '../metadata/partition-state.js';

type Topic = Pick<TopicImage, 'name' | 'configs' | 'partitions'>;

/** The topic configs that earlier releases do not know, each with the feature that it needs. */
const newerConfigs = [
  ['errors.deadletterqueue.group.enable', 'a dead-letter topic'],
  ['max.decompressed.message.bytes', 'a topic config of Kafka 4.4'],
  ['remote.copy.lag.bytes', 'a topic config of Kafka 4.4'],
  ['remote.copy.lag.ms', 'a topic config of Kafka 4.4'],
  ['key.index', 'a key index on every replica'],
] as const;

/** Returns an error if the cluster cannot provide what the topic's configs ask for. */
export function checkTopicFeatures(image: Image, topic: Topic): Failure | undefined {
  const tooNew = newerConfigs
    .map(([name, feature]) => (name in topic.configs ? checkFeature(image, feature) : undefined))
    .find((failure) => failure !== undefined);
  if (tooNew !== undefined) return tooNew;
  if (isReadOnlyTopic(topic)) return checkFeature(image, 'importing batches') ?? checkEpochsLeft(topic);
  const { schemaIds } = produceRulesOf(topic.configs, image.topicDefaults);
  return schemaIds && checkFeature(image, 'schema ID validation');
}

/** A read-only topic must be able to become writable again. */
function checkEpochsLeft({ name, partitions }: Topic): Failure | undefined {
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
export function checkConfigsSize({ topics }: Image, before: TopicConfigs, after: TopicConfigs): Failure | undefined {
  let size = replicaListsSize(after) - replicaListsSize(before);
  if (size <= 0) return undefined;
  for (const { configs } of topics.values()) size += replicaListsSize(configs);
  if (size <= replicaListsSizeMax) return undefined;
  const message = `the lists of throttled replicas of all topics would have ${size} characters, and at most ${replicaListsSizeMax} are allowed; use * or remove unused ones`;
  return { error: 'policy-violation', message };
}
