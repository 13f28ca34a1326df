import type { ErrorName } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../routing.js';

/** A request's reference to a topic. The id takes precedence if present. */
export interface NamedTopic {
  readonly name: string;
  readonly topicId: TopicId | undefined;
}

export function resolveTopic({ view }: Routing, { name, topicId }: NamedTopic): TopicRoute | undefined {
  return topicId === undefined ? view.topic(name) : view.topicById(topicId);
}

/** Returns the error if the topic or partition does not exist. */
export function notFoundError(
  topic: TopicRoute | undefined,
  { topicId }: NamedTopic,
  partition: number,
): Extract<ErrorName, 'unknown-topic' | 'stale-topic-id' | 'unknown-partition'> | undefined {
  if (topic === undefined) return topicId === undefined ? 'unknown-topic' : 'stale-topic-id';
  return partition >= 0 && partition < topic.partitions.length ? undefined : 'unknown-partition';
}
