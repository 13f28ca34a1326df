import type { TopicId } from '@millrace/protocol/ids';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/** Records a topic's `bufferedUntilEpoch` in a snapshot. Layout: topic ID (16 bytes) · broker epoch u64. */
export interface TopicWasBuffered {
  readonly type: 'topic-was-buffered';
  readonly topicId: TopicId;
  readonly brokerEpoch: number;
}

export const topicWasBuffered: Kind<TopicWasBuffered> = {
  kind: 16,
  encode({ topicId, brokerEpoch }, fields) {
    encodeTopicId(topicId, fields);
    fields.u64(brokerEpoch);
  },
  decode(fields) {
    return { type: 'topic-was-buffered', topicId: decodeTopicId(fields), brokerEpoch: fields.safeU64() };
  },
};
