import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Routing } from '../../routing.js';

/** A request's reference to a topic: by name in older versions, by id in newer ones. */
export interface TopicName {
  readonly name: string;
  readonly topicId: TopicId;
  readonly isById: boolean;
}

/** Resolves the reference to a topic name. A reference by name is returned without checking that the topic exists. */
export function resolveTopicName(routing: Routing, { name, topicId, isById }: TopicName): Result<string, Failure> {
  if (!isById) return ok(name);
  const topic = routing.view.topicById(topicId);
  return topic === undefined ? failed({ error: 'stale-topic-id' }) : ok(topic.name);
}
