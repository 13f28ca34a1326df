// Describes a node's settings for admin clients: each setting's value in effect, and every source that has a value for it.

import { type Address, formatAddress } from '@millrace/common/quantities';
import type { SettingDescription, SettingValue } from '@millrace/protocol/admin/generated/api';
import { offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { effectiveConfig, type TopicConfigRow, topicConfigs } from '@millrace/protocol/topic-config';
import { automaticReplicationFactor } from '../cluster.js';
import type { ClusterView, NodeSetting } from '../ports.js';
import { type BrokerConfig, type BrokerSettingName, brokerSettings, type SettingRow, type Voter } from './broker-config.js';
import { defaultBrokerConfig } from './broker-config-reader.js';
import { defaultConnectionsMax } from './connection-config.js';
import { formatListener } from './listeners.js';
import type { LogLevel } from './log-level.js';
import { allNodes, dynamicConfigs, nodeConfigNameOf, nodeConfigNames } from './node-configs.js';
import { cleanerDefaults } from './sizing.js';
import { type TopicDefaultRow, topicDefaultRow } from './topic-defaults.js';

/** What only a node itself knows about its settings. */
export interface LocalSettings {
  readonly settings: readonly NodeSetting[];
  /** The level in effect, which `millrace cluster log-level` can change without the controller. */
  readonly logLevel: LogLevel;
}

type Cluster = Pick<ClusterView, 'nodes' | 'nodeConfigs' | 'topicDefaults' | 'topic' | 'configsOf'>;

/** Kafka's names for settings that Millrace names differently. Kafka tools look settings up by these names. */
const kafkaNames: Readonly<Partial<Record<BrokerSettingName, readonly string[]>>> = {
  'node-id': ['node.id', 'broker.id'],
  rack: ['broker.rack'],
  data: ['log.dirs', 'log.dir'],
  kafka: ['listeners'],
  'kafka-advertised': ['advertised.listeners'],
};

/** Kafka's values for what an absent setting means in Millrace. A buffer size of -1 leaves the size to the kernel. */
const unsetValues: Readonly<Partial<Record<BrokerSettingName, string>>> = {
  'socket.receive.buffer.bytes': '-1',
  'socket.send.buffer.bytes': '-1',
};

/** Kafka settings that Millrace does not have, but that other software reads. */
function reportedSettings(config: BrokerConfig): readonly NodeSetting[] {
  const flag = (name: string, isOn: boolean, documentation: string) =>
    ({ name, builtIn: String(isOn), type: 'boolean', documentation }) as const;
  return [
    flag('delete.topic.enable', true, 'Whether topics can be deleted.'),
    flag('log.cleaner.enable', true, 'Whether compacted topics are compacted.'),
    flag('controlled.shutdown.enable', true, 'Whether a node hands over its leaderships before it stops.'),
    flag('remote.log.storage.system.enable', config['remote-storage'] !== undefined, 'Whether remote-storage is set.'),
    {
      name: 'transaction.state.log.min.isr',
      type: 'int',
      documentation: 'The min.insync.replicas of __transaction_state, limited to its replication factor.',
    },
    {
      name: 'inter.broker.protocol.version',
      builtIn: '4.0-IV3',
      type: 'string',
      documentation:
        'Reported for compatibility only. Kafka 4 removed this setting, but user interfaces read it to detect broker features.',
    },
  ];
}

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
  directories: 'string',
} as const;

/** Lists all settings under their Millrace names and their Kafka aliases, sorted by name. `memory` is the node's, in bytes. */
export function nodeSettings(config: BrokerConfig, memory = 0): readonly NodeSetting[] {
  const defaults = defaultBrokerConfig();
  const hostDefaults: Partial<BrokerConfig> = { ...cleanerDefaults(config), 'connections-max': defaultConnectionsMax(memory) };
  const own = Object.entries<SettingRow>(brokerSettings).flatMap(([key, row]): readonly NodeSetting[] => {
    const name = key as BrokerSettingName;
    if (row.kind === 'topic-default') return [topicDefault(name, row)];
    const dynamicName = nodeConfigNameOf(name);
    const { kafkaName, noLimit } = dynamicName === undefined ? {} : dynamicConfigs[dynamicName];
    const setting = (shownName: string, textIn: (from: BrokerConfig) => string | undefined): NodeSetting => ({
      name: shownName,
      given: textIn(config) === textIn(defaults) ? undefined : textIn(config),
      builtIn: textOf(hostDefaults[name]) ?? textIn(defaults) ?? noLimit ?? unsetValues[name],
      type: typeOfKind[row.kind],
      documentation: row.help,
      ...(shownName !== name && { aliasOf: name }),
    });
    const ownText = (from: BrokerConfig) => textOf(from[name]);
    const kafkaText =
      name === 'kafka' || name === 'kafka-advertised' ? (from: BrokerConfig) => listenersText(name, from) : ownText;
    const aliases = kafkaName === undefined ? (kafkaNames[name] ?? []) : [kafkaName];
    return [setting(name, ownText), ...aliases.map((alias) => setting(alias, kafkaText))];
  });
  const throttles = nodeConfigNames.flatMap((name): readonly NodeSetting[] => {
    const { row, noLimit } = dynamicConfigs[name];
    return row === undefined ? [] : [{ name, builtIn: noLimit, type: 'long', documentation: row.help }];
  });
  return [...own, ...throttles, ...reportedSettings(config)].sort((one, other) => (one.name < other.name ? -1 : 1));
}

/** Kafka writes every listener with its protocol. */
function listenersText(name: 'kafka' | 'kafka-advertised', config: BrokerConfig): string | undefined {
  return config[name]?.map((address, index) => `${config.kafka[index]?.protocol}://${formatAddress(address)}`).join(',');
}

/** A topic default has no value here. It has the cluster's, which need not be the one that this node was started with. */
function topicDefault(name: string, { key, unit, help }: TopicDefaultRow): NodeSetting {
  const row: TopicConfigRow = topicConfigs[key];
  return { name, type: row.type === 'choice' ? 'string' : row.type, documentation: unit > 1 ? help : row.doc };
}

function textOf(value: BrokerConfig[BrokerSettingName]): string | undefined {
  if (value === undefined) return undefined;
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

/** Combines what a node was started with and what has been set at run time. */
export function describeNodeSettings(nodeId: number, local: LocalSettings, cluster: Cluster): readonly SettingDescription[] {
  const derived = derivedDefaults(local.settings, cluster);
  return local.settings.map(({ given, builtIn, ...setting }) => {
    const { name } = setting;
    const row = topicDefaultRow(name);
    if (row !== undefined)
      return { ...setting, ...describeTopicDefault(name, row, cluster, derived[name]), changeable: 'cluster' };
    const dynamicName = nodeConfigNameOf(name);
    const setFor = (id: number) => dynamicName && cluster.nodeConfigs.get(id)?.[dynamicName];
    const sources = [
      ['node', setFor(nodeId)],
      ['cluster', setFor(allNodes)],
      ['static', given],
      ['default', builtIn ?? derived[name]],
    ] as const;
    const values: SettingValue[] = sources.flatMap(([source, value]) => (value === undefined ? [] : [{ name, value, source }]));
    if (name === 'log-level' && values[0]?.value !== local.logLevel)
      values.unshift({ name, value: local.logLevel, source: 'temporary' });
    const { value = null, source = 'default' } = values[0] ?? {};
    return { ...setting, value, source, values, changeable: dynamicName === undefined ? 'never' : 'node' };
  });
}

/**
 * The defaults that depend on the size of the cluster. Kafka clients' health checks compare them with the number of brokers and
 * fail on null, so each gets a number. No partition needs more in-sync replicas than it has replicas, so the default minimum is
 * reported with that limit.
 */
function derivedDefaults(settings: readonly NodeSetting[], cluster: Cluster): Readonly<Record<string, string>> {
  const automatic = automaticReplicationFactor(cluster.nodes);
  const given = (wanted: string) => Number(settings.find(({ name }) => name === wanted)?.given ?? automatic);
  const factorOf = (topic: string) => cluster.topic(topic)?.partitions[0]?.replicas.length;
  const transactionsFactor = factorOf(transactionsTopic) ?? given('transaction.state.log.replication.factor');
  const transactionsMinimum = effectiveConfig(
    cluster.configsOf(transactionsTopic) ?? {},
    'min.insync.replicas',
    cluster.topicDefaults,
  );
  const largestFactor = Math.max(automatic, given('default.replication.factor'));
  return {
    'default.replication.factor': String(automatic),
    'offsets.topic.replication.factor': String(factorOf(offsetsTopic) ?? automatic),
    'transaction.state.log.replication.factor': String(factorOf(transactionsTopic) ?? automatic),
    'transaction.state.log.min.isr': String(Math.min(Number(transactionsMinimum), transactionsFactor)),
    'min.insync.replicas': String(Math.min(Number(topicConfigs['min.insync.replicas'].default), largestFactor)),
  };
}

/**
 * Some defaults exist in several units, such as `log.retention.ms`, `.minutes` and `.hours`. The finest unit always shows the
 * value in effect. A coarser one shows its own value if it was given. Otherwise, as in Kafka, minutes are null and hours are
 * rounded up: with only `log.retention.ms=5400000`, `.minutes` is null and `.hours` is 2.
 */
function describeTopicDefault(
  name: string,
  { key, unit }: TopicDefaultRow,
  { topicDefaults }: Cluster,
  derived: string | undefined,
): Pick<SettingDescription, 'value' | 'source' | 'values'> {
  const given = (topicDefaults[key]?.given ?? []).map(
    ({ isDynamic, ...each }): SettingValue => ({ ...each, source: isDynamic === true ? 'cluster' : 'static' }),
  );
  const effective = effectiveConfig({}, key, topicDefaults);
  if (unit === 1) {
    const builtIn = { name, value: derived ?? topicConfigs[key].default, source: 'default' } as const;
    return {
      value: given.length > 0 ? effective : builtIn.value,
      source: (given[0] ?? builtIn).source,
      values: [...given, builtIn],
    };
  }
  const values = given.filter((each) => each.name === name);
  const roundedUp = effective.startsWith('-') ? effective : String((BigInt(effective) + BigInt(unit - 1)) / BigInt(unit));
  const { value = name.endsWith('.hours') ? roundedUp : null, source = 'default' } = values[0] ?? {};
  return { value, source, values };
}
