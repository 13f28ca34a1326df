import { Message } from '../../wire/kafka/api.js';
import { CodecError } from '../../wire/kafka/codec-error.js';
import { list, string } from '../../wire/kafka/field.js';
import { Reader } from '../../wire/kafka/reader.js';
import type { Group } from './group.js';
import { metadataOf } from './members.js';

// The only code that decodes member metadata, and only for the `consumer` protocol type. It reads the topic list at the
// start of the subscription, which is the same in all versions.

const consumerType = 'consumer';
const head = new Message('subscription', { topics: list(string) }, [0, 0], Number.POSITIVE_INFINITY);

/**
 * Returns a predicate for whether any member subscribes to a topic. If that is unknown, because a subscription is
 * unreadable or no protocol has been chosen yet, it assumes so. This is the safe side, as the result decides whether
 * offsets are deleted.
 */
export function isSubscribed(group: Group): (topic: string) => boolean {
  if (!isConsumerGroup(group)) return () => false;
  const topics = subscribedTopics(group);
  return topics === undefined ? () => true : (topic) => topics.has(topic);
}

export function isConsumerGroup({ protocolType }: Group): boolean {
  return protocolType === consumerType;
}

function subscribedTopics(group: Group): ReadonlySet<string> | undefined {
  const topics = new Set<string>();
  for (const member of group.members) {
    if (!member.protocols.some(({ name }) => name === group.protocolName)) return undefined;
    const subscription = topicsOf(metadataOf(member, group.protocolName));
    if (subscription === undefined) return undefined;
    for (const topic of subscription) topics.add(topic);
  }
  return topics;
}

/** Returns `undefined` if the bytes are not a valid subscription. */
function topicsOf(metadata: Uint8Array): readonly string[] | undefined {
  try {
    const reader = new Reader(metadata);
    const version = reader.int16();
    return version < 0 ? undefined : head.decode(0, reader).topics;
  } catch (error) {
    if (error instanceof CodecError) return undefined;
    throw error;
  }
}
