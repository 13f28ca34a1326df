import type { TopicId } from '@millrace/protocol/ids';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Raises a topic's partition count to at least this value. Recovery also reads this record. Layout: topic ID (16 bytes) ·
 * partitions u32.
 */
export interface TopicGrown {
  readonly type: 'topic-grown';
  readonly topicId: TopicId;
  readonly partitions: number;
}

export const topicGrown: Kind<TopicGrown> = {
  kind: 2,
  encode({ topicId, partitions }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(partitions);
  },
  decode(fields) {
    return { type: 'topic-grown', topicId: decodeTopicId(fields), partitions: fields.u32() };
  },
};
