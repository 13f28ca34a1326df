// The controller command that changes the configs of one group, like Kafka's IncrementalAlterConfigs for a GROUP resource. The
// configs are kept in the cluster's metadata and not by the group's coordinator, so the group need not exist.

import { failed, ok, type Result } from '@millrace/common/result';
import {
  checkGroupConfig,
  type GroupConfigSettings,
  type GroupConfigs,
  groupConfigNameError,
  groupConfigsConflict,
} from '../../model/config/group-config.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { text, typed } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { configChange, once } from './command.js';
import { areSameValues, type Decision } from './decision.js';

/** Every thread of every node holds all group configs, so both their number and the length of their group IDs are limited. */
const configuredGroupsMax = 10_000;
const groupIdLengthMax = 1_000;

export const groupConfigCommands = {
  alterGroupConfigs: once(
    typed<ConfigChange & { readonly groupId: string }>({ groupId: text, ...configChange }),
    (image, body, { groupSettings }) => alterGroupConfigs(image, body, groupSettings),
  ),
};

export function alterGroupConfigs(
  { groupConfigs }: Image,
  { groupId, ...change }: ConfigChange & { readonly groupId: string },
  settings: GroupConfigSettings,
): Decision<undefined> {
  if (groupId === '' || groupId.length > groupIdLengthMax) {
    const message = `a group with configs needs an ID of 1 to ${groupIdLengthMax} characters, not ${groupId.length}`;
    return failed({ error: 'invalid-request', message });
  }
  const before = groupConfigs.get(groupId);
  const changed = changedConfigs(before ?? {}, change, settings);
  if (!changed.ok) return failed({ error: 'invalid-config', message: changed.error });
  const configs = changed.value;
  if (areSameValues(configs, before ?? {})) return ok({ records: [], response: undefined });
  if (before === undefined && groupConfigs.size >= configuredGroupsMax) {
    const message = `${configuredGroupsMax} groups already have configs, which is the limit; delete those of unused groups`;
    return failed({ error: 'policy-violation', message });
  }
  return ok({ records: [{ type: 'group-configs-set', groupId, configs }], response: undefined });
}

function changedConfigs(before: GroupConfigs, change: ConfigChange, settings: GroupConfigSettings): Result<GroupConfigs, string> {
  const [list] = Object.keys({ ...change.append, ...change.subtract });
  if (list !== undefined)
    return failed(groupConfigNameError(list) ?? `Config value append or subtract is not allowed for config key: ${list}`);
  const configs: Record<string, string> = change.resetsOthers === true ? {} : { ...before };
  // As in Kafka, deleting an unknown config changes nothing.
  for (const name of change.reset) delete configs[name];
  for (const [name, text] of Object.entries(change.set)) {
    const checked = checkGroupConfig(name, text, settings);
    if (!checked.ok) return checked;
    configs[name] = checked.value;
  }
  const conflict = groupConfigsConflict(configs, settings);
  return conflict === undefined ? ok(configs) : failed(conflict);
}
