import type { TopicId } from '@millrace/protocol/ids';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/** Deletes a topic. Its ID is never reused. Recovery also reads this record. Layout: topic ID (16 bytes). */
export interface TopicDeleted {
  readonly type: 'topic-deleted';
  readonly topicId: TopicId;
}

export const topicDeleted: Kind<TopicDeleted> = {
  kind: 4,
  encode({ topicId }, fields) {
    encodeTopicId(topicId, fields);
  },
  decode(fields) {
    return { type: 'topic-deleted', topicId: decodeTopicId(fields) };
  },
};
