import { type Address, formatAddress } from '@millrace/common/quantities';
import { effectiveConfig, type TopicConfigRow, type TopicDefaults, topicConfigs } from '@millrace/protocol/topic-config';
import { type BrokerConfig, type BrokerSettingName, brokerSettings, type SettingRow, type Voter } from './broker-config.js';
import { formatListener } from './listeners.js';
import { type TopicDefaultRow, topicDefaultsOf } from './topic-defaults.js';

type PlainRow = Exclude<SettingRow, TopicDefaultRow>;

/** One setting of the running node, as reported to admin clients. */
export interface NodeSetting {
  readonly name: string;
  /** `null` if the setting is unset and has no default. */
  readonly value: string | null;
  readonly isDefault: boolean;
  readonly type: 'boolean' | 'int' | 'long' | 'double' | 'string' | 'list';
  readonly documentation: string;
}

/** Kafka's names for settings that Millrace names differently. Kafka tools look settings up by these names. */
const kafkaNames: Readonly<Partial<Record<BrokerSettingName, readonly string[]>>> = {
  'node-id': ['node.id', 'broker.id'],
  rack: ['broker.rack'],
  data: ['log.dirs', 'log.dir'],
  kafka: ['listeners'],
  'kafka-advertised': ['advertised.listeners'],
  'connections-max': ['max.connections'],
};

/** Kafka settings that have a fixed value in Millrace. */
const fixedSettings: readonly NodeSetting[] = [
  {
    name: 'delete.topic.enable',
    value: 'true',
    isDefault: true,
    type: 'boolean',
    documentation: 'Whether topics can be deleted.',
  },
  {
    name: 'inter.broker.protocol.version',
    value: '4.0-IV3',
    isDefault: true,
    type: 'string',
    documentation:
      'Reported for compatibility only. Kafka 4 removed this setting, but user interfaces read it to detect broker features.',
  },
];

const typeOfKind = {
  flag: 'boolean',
  text: 'string',
  choice: 'string',
  count: 'int',
  size: 'long',
  address: 'string',
  listeners: 'list',
  addresses: 'list',
  voters: 'list',
  cores: 'list',
  origins: 'list',
} as const;

/** Lists all settings under their Millrace names and their Kafka aliases, including the topic defaults. */
export function nodeSettings(config: BrokerConfig): readonly NodeSetting[] {
  const defaults = topicDefaultsOf(config);
  const own = Object.entries<SettingRow>(brokerSettings).flatMap(([key, row]): readonly NodeSetting[] => {
    const name = key as BrokerSettingName;
    return row.kind === 'topic-default' ? [topicDefault(name, row, config, defaults)] : settingsOf(name, row, config);
  });
  return [...own, ...fixedSettings].sort((one, other) => (one.name < other.name ? -1 : 1));
}

function settingsOf(name: BrokerSettingName, row: PlainRow, config: BrokerConfig): readonly NodeSetting[] {
  const value = textOf(config[name]);
  const isDefault = value === ('default' in row ? String(row.default) : null);
  const setting = { name, value, isDefault, type: typeOfKind[row.kind], documentation: row.help };
  const shown = name === 'kafka' || name === 'kafka-advertised' ? kafkaListenersText(config[name], config) : value;
  return [setting, ...(kafkaNames[name] ?? []).map((other) => ({ ...setting, name: other, value: shown }))];
}

/** Kafka writes every listener with its protocol. */
function kafkaListenersText(addresses: readonly Address[] | undefined, { kafka }: BrokerConfig): string | null {
  return addresses?.map((address, index) => `${kafka[index]?.protocol}://${formatAddress(address)}`).join(',') ?? null;
}

/**
 * Describes a topic default. The setting in the finest unit shows the effective value, whichever unit was configured. A
 * setting in a coarser unit shows only a value given in that unit.
 */
function topicDefault(
  name: BrokerSettingName,
  { key, unit, help }: TopicDefaultRow,
  config: BrokerConfig,
  defaults: TopicDefaults,
): NodeSetting {
  const row: TopicConfigRow = topicConfigs[key];
  const type = row.type === 'choice' ? 'string' : row.type;
  if (unit > 1) return { name, value: textOf(config[name]), isDefault: config[name] === undefined, type, documentation: help };
  const value = effectiveConfig({}, key, defaults);
  return { name, value, isDefault: defaults[key] === undefined, type, documentation: row.doc };
}

function textOf(value: BrokerConfig[BrokerSettingName]): string | null {
  if (value === undefined) return null;
  if (typeof value !== 'object') return String(value);
  return isAddress(value) ? formatAddress(value) : value.map(partText).join(',');
}

function isAddress(value: object): value is Address {
  return 'host' in value;
}

function partText(part: string | number | Address | Voter): string {
  if (typeof part !== 'object') return String(part);
  return isAddress(part) ? formatListener(part) : `${part.nodeId}@${formatAddress(part.address)}`;
}
