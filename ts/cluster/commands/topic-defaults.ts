// Changes to the cluster's defaults for topic configs: dynamic ones from an operator, and static ones from a node's settings.

import { suggestion } from '@millrace/common/nearest';
import { failed, ok, type Result } from '@millrace/common/result';
import { effectiveConfig, listOf, type TopicDefaults, topicConfigs, topicConfigsConflict } from '@millrace/protocol/topic-config';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import {
  checkTopicDefault,
  clusterTopicDefaults,
  topicDefaultRow,
  topicDefaultSettings,
} from '../../model/config/topic-defaults.js';
import { areSameSettings, settingsOf } from '../../model/config/topic-settings.js';
import type { Image, SettingValues } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { areSameValues, type Decision } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

/** Changes the dynamic defaults. The names are those of broker settings, such as `log.retention.ms`. */
export function alterTopicDefaults(image: Image, change: ConfigChange): Decision<undefined> {
  const changed = changedSettings(image, change);
  if (!changed.ok) return failed({ error: 'invalid-config', message: changed.error });
  const { staticSettings } = image;
  const dynamicSettings = changed.value;
  if (areSameValues(dynamicSettings, image.dynamicSettings)) return ok({ records: [], response: undefined });
  const topicDefaults = clusterTopicDefaults(staticSettings, dynamicSettings);
  const conflict = topicConfigsConflict({}, topicDefaults);
  if (conflict !== undefined) return failed({ error: 'invalid-config', message: conflict });
  const changes = new PartitionChanges({ ...image, topicDefaults });
  for (const topic of image.topics.values()) changes.reconsider(topic);
  const set = { type: 'topic-defaults-set', staticSettings, dynamicSettings } as const;
  return ok({ records: [set, ...reconcileSettings(image, topicDefaults), ...changes.records], response: undefined });
}

function changedSettings(image: Image, change: ConfigChange): Result<SettingValues, string> {
  const { set, reset, append = {}, subtract = {} } = change;
  const lists = [...Object.keys(append), ...Object.keys(subtract)];
  const settings: Record<string, string> = change.resetsOthers === true ? {} : { ...image.dynamicSettings };
  const seen = new Set<string>();
  for (const name of [...Object.keys(set), ...new Set(reset), ...lists]) {
    const row = topicDefaultRow(name);
    if (row === undefined)
      return failed(
        `Cannot update ${name} dynamically: it is not a topic default${suggestion(name, Object.keys(topicDefaultSettings))}`,
      );
    if (seen.has(name)) return failed(`Duplicate config key in request: ${name}`);
    seen.add(name);
    let text = set[name];
    if (lists.includes(name)) {
      if (topicConfigs[row.key].type !== 'list')
        return failed(`Config value append or subtract is not allowed for config key: ${name}`);
      const current = listOf(effectiveConfig({}, row.key, image.topicDefaults));
      text = [...current.filter((item) => !subtract[name]?.includes(item)), ...(append[name] ?? [])].join(',');
    }
    if (text === undefined) {
      delete settings[name];
      continue;
    }
    const checked = checkTopicDefault(row, text);
    if (!checked.ok) return failed(`Invalid value for configuration ${name}: ${checked.error}`);
    settings[name] = checked.value;
  }
  return ok(settings);
}

/**
 * Returns the cluster's static settings after a node has registered with its own. Only the configs that the node has changed
 * since its last registration count, so a node that joins without flags erases nothing. A config that the node no longer
 * sets falls back to the value of another node that still does.
 */
export function mergeStaticSettings(image: Image, nodeId: number, settings: SettingValues): SettingValues {
  const previous = image.nodes.get(nodeId)?.settings ?? {};
  const others = [...image.nodes.values()].filter((node) => node.nodeId !== nodeId).sort((a, b) => b.brokerEpoch - a.brokerEpoch);
  const merged: Record<string, string> = { ...image.staticSettings };
  for (const key of new Set(Object.keys({ ...previous, ...settings }).map(configOf))) {
    // One config can have several settings, in different units. They change together.
    const ofConfig = (values: SettingValues) =>
      Object.fromEntries(Object.entries(values).filter(([name]) => configOf(name) === key));
    const before = ofConfig(previous);
    const now = ofConfig(settings);
    const current = ofConfig(merged);
    if (areSameValues(before, now) || (isEmpty(now) && !areSameValues(before, current))) continue;
    for (const name of Object.keys(current)) delete merged[name];
    Object.assign(
      merged,
      [now, ...others.map((node) => ofConfig(node.settings))].find((values) => !isEmpty(values)),
    );
  }
  return merged;
}

/** A setting that only a newer release knows stands for itself. */
function configOf(name: string): string {
  return topicDefaultRow(name)?.key ?? name;
}

function isEmpty(values: SettingValues): boolean {
  return Object.keys(values).length === 0;
}

/**
 * Returns records that bring the topics' log settings up to date. They can be stale because of changed defaults, or another
 * release's built-in defaults.
 */
export function reconcileSettings({ topics }: Image, defaults: TopicDefaults): readonly MetadataRecord[] {
  return [...topics.values()].flatMap(({ topicId, configs, settings }): readonly MetadataRecord[] => {
    const wanted = settingsOf(configs, defaults);
    return areSameSettings(wanted, settings) ? [] : [{ type: 'topic-configured', topicId, settings: wanted }];
  });
}
