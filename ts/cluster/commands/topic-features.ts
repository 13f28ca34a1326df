import type { Failure } from '../../model/errors.js';
import { checkFeature } from '../../model/metadata-features.js';
import { produceRulesOf } from '../../model/produce-rules.js';
import { isReadOnlyTopic, leaderEpochFrom } from '../../model/read-only.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { epochMax } from '../metadata/partition-state.js';

type Topic = Pick<TopicImage, 'name' | 'configs' | 'partitions'>;

/** Returns an error if the cluster cannot provide what the topic's configs ask for. */
export function checkTopicFeatures(image: Image, topic: Topic): Failure | undefined {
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
