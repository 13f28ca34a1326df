import { assert } from '@millrace/common/assert';
import {
  describeConfigs,
  effectiveConfig,
  isAlias,
  storedKey,
  type TopicConfigKey,
  type TopicConfigRow,
  type TopicConfigs,
  type TopicDefault,
  type TopicDefaults,
  topicConfigs,
} from '@millrace/protocol/topic-config';
import type { DescribedGroupConfig } from '../../../model/config/group-config.js';
import { type NodeConfigs, nodeConfigDocs } from '../../../model/config/node-configs.js';
import type { NodeSetting } from '../../../model/config/node-settings.js';
import { topicDefaultRow } from '../../../model/config/topic-defaults.js';

// Converts settings to the config entries of Kafka responses. No config is sensitive, and no topic config is read-only.

/** Kafka's numeric codes. */
export const resourceType = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const;
const source = { topic: 1, dynamicNode: 2, cluster: 3, node: 4, default: 5, group: 8 } as const;
const configType = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;

interface Synonym {
  readonly name: string;
  readonly value: string | null;
  readonly source: number;
}

export interface ConfigEntry {
  readonly name: string;
  readonly value: string | null;
  readonly readOnly: boolean;
  readonly configSource: number;
  readonly isSensitive: boolean;
  /** The config's values and their sources in order of precedence. The first is the one in effect. */
  readonly synonyms: readonly Synonym[];
  readonly configType: number;
  readonly documentation: string | null;
}

/**
 * Returns all configs of a topic. Aliases of other configs, such as `durability`, are included only if requested by name.
 * Otherwise, tools that write back everything they read would set the same value twice.
 */
export function topicEntries(
  configs: TopicConfigs,
  defaults: TopicDefaults,
  replicasCount: number,
  requested: readonly string[] = [],
): readonly ConfigEntry[] {
  return describeConfigs(configs, defaults)
    .filter(({ name }) => !isAlias(name) || requested.includes(name))
    .map(({ name, value, source: from, doc }) => {
      const key = topicConfigKey(name);
      const definition: TopicConfigRow = topicConfigs[key];
      const isStored = !isAlias(name);
      const { default: fallback, synonym } = definition;
      const topicSynonyms = from === 'topic' ? [{ name, value, source: source.topic }] : [];
      const given = (defaults[key]?.given ?? []).map(synonymOf);
      const inheritedSynonyms =
        isStored && synonym !== undefined ? [...given, { name: synonym, value: fallback, source: source.default }] : [];
      // `kafka-topics --under-min-isr-partitions` does not apply the cap itself, and would list every unreplicated partition.
      const isCapped = name === 'min.insync.replicas' && from === 'default' && Number(value) > replicasCount;
      return {
        name,
        value: isCapped ? String(replicasCount) : value,
        readOnly: false,
        configSource: from === 'node' ? (given[0]?.source ?? source.node) : source[from],
        isSensitive: false,
        synonyms: [...topicSynonyms, ...inheritedSynonyms],
        configType: configType[isStored && definition.type !== 'choice' ? definition.type : 'string'],
        documentation: doc,
      };
    });
}

function synonymOf({ name, value, isDynamic }: TopicDefault['given'][number]): Synonym {
  return { name, value, source: isDynamic === true ? source.cluster : source.node };
}

function topicConfigKey(name: string): TopicConfigKey {
  const key = storedKey(name);
  assert(key !== undefined, 'every described config has a definition');
  return key;
}

export function groupEntries(configs: readonly DescribedGroupConfig[]): readonly ConfigEntry[] {
  return configs.map((config) =>
    entryOf(config, { name: config.name, value: config.value, source: source[config.source] }, false),
  );
}

/** Returns the node's settings. They are read-only, because none can be changed for a single node while it runs. */
export function nodeEntries(settings: readonly NodeSetting[], defaults: TopicDefaults): readonly ConfigEntry[] {
  return settings.map((setting) => entryOf(setting, effectiveValueOf(setting, defaults), true));
}

/** Returns the configs that were set for this node at run time. */
export function dynamicNodeEntries(configs: NodeConfigs): readonly ConfigEntry[] {
  return Object.entries(nodeConfigDocs).flatMap(([name, documentation]) => {
    const value = configs[name];
    return value === undefined
      ? []
      : entryOf({ name, value, type: 'long', documentation }, { name, value, source: source.dynamicNode }, false);
  });
}

/** Returns the topic defaults that were set at run time, which make up Kafka's default broker resource. */
export function clusterEntries(settings: readonly NodeSetting[], defaults: TopicDefaults): readonly ConfigEntry[] {
  const dynamic = Object.values(defaults).flatMap(({ given }) => given.filter(({ isDynamic }) => isDynamic === true));
  return settings.flatMap((setting) =>
    dynamic.filter(({ name }) => name === setting.name).map((each) => entryOf(setting, synonymOf(each), false)),
  );
}

/** A topic default has the cluster's value, which need not be the one that this node was started with. */
function effectiveValueOf({ name, value, isDefault }: NodeSetting, defaults: TopicDefaults): Synonym {
  const row = topicDefaultRow(name);
  if (row === undefined) return { name, value, source: isDefault ? source.default : source.node };
  const given = (defaults[row.key]?.given ?? []).map(synonymOf);
  // A setting in a coarser unit shows only a value that was given in that unit.
  if (row.unit > 1) return given.find((each) => each.name === name) ?? { name, value: null, source: source.default };
  return { name, value: effectiveConfig({}, row.key, defaults), source: given[0]?.source ?? source.default };
}

function entryOf(
  { name, type, documentation }: Omit<NodeSetting, 'isDefault'>,
  effective: Synonym,
  readOnly: boolean,
): ConfigEntry {
  const { value, source: configSource } = effective;
  return {
    name,
    value,
    readOnly,
    configSource,
    isSensitive: false,
    synonyms: [effective],
    configType: configType[type],
    documentation,
  };
}
