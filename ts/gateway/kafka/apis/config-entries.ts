import { assert } from '../../../model/assert.js';
import type { NodeSetting } from '../../../model/node-settings.js';
import {
  describeConfigs,
  isAlias,
  storedKey,
  type TopicConfigKey,
  type TopicConfigRow,
  type TopicConfigs,
  type TopicDefaults,
  topicConfigs,
} from '../../../model/topic-config.js';

// Converts settings to the config entries of Kafka responses. No config is sensitive, and no topic config is read-only.

/** Kafka's numeric codes. */
export const resourceType = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const;
const source = { topic: 1, node: 4, default: 5 } as const;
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
  requested: readonly string[] = [],
): readonly ConfigEntry[] {
  return describeConfigs(configs, defaults)
    .filter(({ name }) => !isAlias(name) || requested.includes(name))
    .map(({ name, value, source: from, doc }) => {
      const key = keyOf(name);
      const definition: TopicConfigRow = topicConfigs[key];
      const isStored = !isAlias(name);
      const { default: fallback, synonym } = definition;
      const topicSynonyms = from === 'topic' ? [{ name, value, source: source.topic }] : [];
      const given = (defaults[key]?.given ?? []).map((setting) => ({ ...setting, source: source.node }));
      const inheritedSynonyms =
        isStored && synonym !== undefined ? [...given, { name: synonym, value: fallback, source: source.default }] : [];
      return {
        name,
        value,
        readOnly: false,
        configSource: source[from],
        isSensitive: false,
        synonyms: [...topicSynonyms, ...inheritedSynonyms],
        configType: configType[isStored && definition.type !== 'choice' ? definition.type : 'string'],
        documentation: doc,
      };
    });
}

function keyOf(name: string): TopicConfigKey {
  const key = storedKey(name);
  assert(key !== undefined, 'every described config has a definition');
  return key;
}

/** Returns the node's settings. They are read-only, because they are loaded at startup. */
export function nodeEntries(settings: readonly NodeSetting[]): readonly ConfigEntry[] {
  return settings.map(({ name, value, isDefault, type, documentation }) => {
    const configSource = isDefault ? source.default : source.node;
    return {
      name,
      value,
      readOnly: true,
      configSource,
      isSensitive: false,
      synonyms: [{ name, value, source: configSource }],
      configType: configType[type],
      documentation,
    };
  });
}
