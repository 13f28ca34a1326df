import type { TopicId } from '@millrace/protocol/ids';
import type { CompleteSettings } from '../../../model/config/topic-settings.js';
import type { Kind } from './kind.js';
import { decodeSettings, encodeSettings } from './settings.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Creates a topic. Recovery also reads this record. Layout: topic ID (16 bytes) · partitions u32 · settings · name length
 * u32 + UTF-8.
 */
export interface TopicCreated {
  readonly type: 'topic-created';
  readonly topicId: TopicId;
  readonly name: string;
  readonly partitions: number;
  readonly settings: CompleteSettings;
}

export const topicCreated: Kind<TopicCreated> = {
  kind: 1,
  encode({ topicId, name, partitions, settings }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(partitions);
    encodeSettings(settings, fields);
    fields.text(name);
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const partitions = fields.u32();
    const settings = decodeSettings(fields);
    return { type: 'topic-created', topicId, partitions, settings, name: fields.text() };
  },
};
