import type { GroupConfigs } from '../../../model/config/group-config.js';
import type { Kind } from './kind.js';

/** Replaces all of a group's configs. Layout: group ID text · count u32 · length-prefixed key and value per config. */
export interface GroupConfigsSet {
  readonly type: 'group-configs-set';
  readonly groupId: string;
  readonly configs: GroupConfigs;
}

export const groupConfigsSet: Kind<GroupConfigsSet> = {
  kind: 17,
  encode({ groupId, configs }, fields) {
    fields.text(groupId).texts(configs);
  },
  decode(fields) {
    return { type: 'group-configs-set', groupId: fields.text(), configs: fields.texts() };
  },
};
