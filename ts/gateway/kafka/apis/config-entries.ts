import { assert } from '@millrace/common/assert';
import type { SettingDescription } from '@millrace/protocol/admin/generated/api';
import {
  describeConfigs,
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
import type { LogLevel } from '../../../model/config/log-level.js';

// Converts settings to the config entries of Kafka responses. No config is sensitive, and no topic config is read-only.

/** Kafka's numeric codes. */
export const resourceType = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const;
const source = { topic: 1, dynamicNode: 2, cluster: 3, node: 4, default: 5, logger: 6, group: 8 } as const;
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
      // The default of `min.insync.replicas` is reported as at most the number of replicas. `kafka-topics
      // --under-min-isr-partitions` compares the ISR with the reported value, and would otherwise list every unreplicated
      // partition.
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
  return configs.map(({ name, value, source: from, type, documentation }) => ({
    name,
    value,
    readOnly: false,
    configSource: source[from],
    isSensitive: false,
    synonyms: [{ name, value, source: source[from] }],
    configType: configType[type],
    documentation,
  }));
}

const settingSources = {
  temporary: source.logger,
  node: source.dynamicNode,
  cluster: source.cluster,
  static: source.node,
  default: source.default,
} as const;

export function nodeEntries(settings: readonly SettingDescription[]): readonly ConfigEntry[] {
  return settings.map(({ name, value, source: from, values, changeable, type, documentation }) => ({
    name,
    value,
    readOnly: changeable === 'never',
    configSource: settingSources[from],
    isSensitive: false,
    synonyms: values.map((each) => ({ ...each, source: settingSources[each.source] })),
    configType: configType[type],
    documentation,
  }));
}

/** Returns Kafka's default broker resource, which has only what was set at run time for all nodes. */
export function clusterEntries(settings: readonly SettingDescription[]): readonly ConfigEntry[] {
  return nodeEntries(
    settings.flatMap((setting) =>
      setting.values
        .filter(({ name, source }) => source === 'cluster' && name === setting.name)
        .map((each) => ({ ...setting, ...each, values: [each] })),
    ),
  );
}

/** The only logger of a node. Its level is the node's `log-level`. */
export const rootLogger = 'root';

export function loggerEntries(level: LogLevel): readonly ConfigEntry[] {
  const entry = { name: rootLogger, value: level.toUpperCase(), readOnly: false, configSource: source.logger };
  return [{ ...entry, isSensitive: false, synonyms: [], configType: configType.string, documentation: null }];
}
