import type { SettingValues } from '../image.js';
import type { Kind } from './kind.js';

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
