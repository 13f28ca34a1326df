import type { TopicId } from '@millrace/protocol/ids';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Replaces all of a topic's explicit configs. Layout: topic ID (16 bytes) · count u32 · length-prefixed key and value per
 * config.
 */
export interface TopicConfigsSet {
  readonly type: 'topic-configs-set';
  readonly topicId: TopicId;
  readonly configs: TopicConfigs;
}

export const topicConfigsSet: Kind<TopicConfigsSet> = {
  kind: 5,
  encode({ topicId, configs }, fields) {
    encodeTopicId(topicId, fields);
    fields.texts(configs);
  },
  decode(fields) {
    return { type: 'topic-configs-set', topicId: decodeTopicId(fields), configs: fields.texts() };
  },
};
