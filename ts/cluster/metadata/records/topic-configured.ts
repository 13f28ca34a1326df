import type { TopicId } from '@millrace/protocol/ids';
import type { CompleteSettings } from '../../../model/config/topic-settings.js';
import type { Kind } from './kind.js';
import { decodeSettings, encodeSettings } from './settings.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Sets a topic's log settings. Recovery also reads this record. A broker writes the configs right after it. If they are
 * missing, `log append` made the change and the configs are derived from the settings. Layout: topic ID (16 bytes) ·
 * settings.
 */
export interface TopicConfigured {
  readonly type: 'topic-configured';
  readonly topicId: TopicId;
  readonly settings: CompleteSettings;
}

export const topicConfigured: Kind<TopicConfigured> = {
  kind: 3,
  encode({ topicId, settings }, fields) {
    encodeTopicId(topicId, fields);
    encodeSettings(settings, fields);
  },
  decode(fields) {
    return { type: 'topic-configured', topicId: decodeTopicId(fields), settings: decodeSettings(fields) };
  },
};
