import { failed, ok } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { Image } from '../metadata/image.js';
import type { Decision } from './decision.js';
import { clientTopicOfName } from './topic-of-name.js';

export interface DeleteTopic {
  readonly name: string;
  /** Guards against deleting a newer topic that has reused the name. */
  readonly topicId?: TopicId | undefined;
}

export function deleteTopic(image: Image, request: DeleteTopic): Decision<{ readonly topicId: TopicId }> {
  const topic = clientTopicOfName(image, request.name);
  if (!topic.ok) return topic;
  const { topicId } = topic.value;
  if (request.topicId !== undefined && request.topicId !== topicId) return failed({ error: 'stale-topic-id' });
  return ok({ records: [{ type: 'topic-deleted', topicId }], response: { topicId } });
}
