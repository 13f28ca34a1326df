// The metadata records of topics.

import type { TopicId } from '@millrace/protocol/ids';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import type { CompleteSettings } from '../../../model/config/topic-settings.js';
import type { SettingValues } from '../image.js';
import { decodeTopicId, encodeTopicId, type Kind } from './fields.js';
import { decodeSettings, encodeSettings } from './settings.js';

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

/**
 * Sets a topic's log settings. Recovery also reads this record.
 * Layout: topic ID (16 bytes) ·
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

/** Records that a client has read the topic by key, which turns its key index on. Layout: topic ID (16 bytes). */
export interface TopicReadByKey {
  readonly type: 'topic-read-by-key';
  readonly topicId: TopicId;
}

export const topicReadByKey: Kind<TopicReadByKey> = {
  kind: 42,
  encode({ topicId }, fields) {
    encodeTopicId(topicId, fields);
  },
  decode(fields) {
    return { type: 'topic-read-by-key', topicId: decodeTopicId(fields) };
  },
};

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

/**
 * Replaces the cluster's topic defaults. The log settings that follow from them are separate records. Layout, first for
 * the static and then for the dynamic settings: count u32 · length-prefixed name and value per setting.
 */
export interface TopicDefaultsSet {
  readonly type: 'topic-defaults-set';
  readonly staticSettings: SettingValues;
  readonly dynamicSettings: SettingValues;
}

export const topicDefaultsSet: Kind<TopicDefaultsSet> = {
  kind: 14,
  encode({ staticSettings, dynamicSettings }, fields) {
    fields.texts(staticSettings).texts(dynamicSettings);
  },
  decode(fields) {
    return { type: 'topic-defaults-set', staticSettings: fields.texts(), dynamicSettings: fields.texts() };
  },
};
