import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { Image, TopicImage } from '../metadata/image.js';

/**
 * Looks up a topic for an operation that is forbidden on internal topics. Adding partitions to the offsets topic would
 * remap groups, and deleting it would lose them.
 */
export function clientTopicOfName(image: Image, name: string): Result<TopicImage, Failure> {
  return isInternalTopic(name)
    ? failed({ error: 'invalid-topic', message: `This operation is not allowed on internal topic '${name}'.` })
    : topicOfName(image, name);
}

export function topicOfName(image: Image, name: string): Result<TopicImage, Failure> {
  const topic = image.byName.get(name);
  return topic === undefined ? failed({ error: 'unknown-topic', message: `Topic '${name}' does not exist.` }) : ok(topic);
}
