// Dynamic configs: the settings that can change while a node runs. They are cluster metadata, so they survive restarts.
// As in Kafka, the first of these that exists is in effect:
//
//   1. the value for this node
//   2. the value for all nodes
//   3. the value that the node was started with, from its options, environment or file
//   4. the built-in default
//
// Defaults for topic configs can change too, but only for all nodes (topic-defaults.ts).

import { suggestion } from '@millrace/common/nearest';
import { failed, ok, type Result } from '@millrace/common/result';
import { noLimitValues } from '@millrace/protocol/admin/setting-values';
import { anonymousName, parseSuperUsers } from '@millrace/protocol/security/principal';
import { superUsersProblem } from './authorization-config.js';
import { type BrokerConfig, type BrokerSettingName, brokerSettings, type SettingRow } from './broker-config.js';
import { parseSetting } from './broker-config-reader.js';

/** The dynamic configs that are set for one node, or for all nodes. The values are those that `checkNodeConfig` returns. */
export type NodeConfigs = Readonly<Record<string, string>>;

/** The dynamic configs by node ID. It has no entry for a node without any. */
export type ClusterNodeConfigs = ReadonlyMap<number, NodeConfigs>;

/** The key of `ClusterNodeConfigs` that holds the values for all nodes. No node has this ID. */
export const allNodes = 0;

interface DynamicConfig {
  /** Kafka's name for the setting, which is accepted too. */
  readonly kafkaName?: string;
  /** The value with which Kafka says that there is no limit. A config with such a value also accepts `unlimited`. */
  readonly noLimit?: string;
  /** The definition of a config that is not in broker-config.ts, because a node cannot be started with it. */
  readonly row?: Extract<SettingRow, { kind: 'size' }>;
}

const throttle = (help: string) => ({ noLimit: noLimitValues.long, row: { kind: 'size', min: 1, help } }) as const;

/** All dynamic configs. Code that uses one must read it with `currentSetting`, or be updated by ts/broker/dynamic-settings.ts. */
const table = {
  'log-level': {},
  'connections-max': { kafkaName: 'max.connections' },
  'connections-per-address-max': { kafkaName: 'max.connections.per.ip', noLimit: noLimitValues.int },
  'super.users': {},
  'log.cleaner.io.max.bytes.per.second': { noLimit: noLimitValues.double },
  'log.scrub.io.max.bytes.per.second': {},
  'remote.log.manager.copy.max.bytes.per.second': { noLimit: noLimitValues.long },
  'backup.upload.max.bytes.per.second': { noLimit: noLimitValues.long },
  'leader.replication.throttled.rate': throttle(
    'Bytes per second that the node sends to out-of-sync followers of the replicas in leader.replication.throttled.replicas.',
  ),
  'follower.replication.throttled.rate': throttle(
    'Bytes per second that the node receives for its out-of-sync replicas in follower.replication.throttled.replicas.',
  ),
  'replica.alter.log.dirs.io.max.bytes.per.second': throttle(
    'Bytes per second at which the node copies replicas between its drives.',
  ),
} as const satisfies Readonly<Record<string, DynamicConfig>>;

export type NodeConfigName = keyof typeof table;
export const dynamicConfigs: Readonly<Record<NodeConfigName, DynamicConfig>> = table;
export const nodeConfigNames = Object.keys(table) as readonly NodeConfigName[];

/** A dynamic config with which a node can also be started. */
export type DynamicSettingName = NodeConfigName & BrokerSettingName;

/** Returns the name under which a dynamic config is stored, or `undefined` if `name` is not one. */
export function nodeConfigNameOf(name: string): NodeConfigName | undefined {
  return nodeConfigNames.find((each) => each === name || dynamicConfigs[each].kafkaName === name);
}

function nodeConfigRow(name: NodeConfigName): SettingRow {
  return dynamicConfigs[name].row ?? brokerSettings[name as DynamicSettingName];
}

const textLengthMax = 8192;

/** Says why a name that is not a dynamic config cannot be changed. */
export function notDynamicMessage(name: string): string {
  const shown = name.slice(0, 250);
  const row: SettingRow | undefined = Object.hasOwn(brokerSettings, name) ? brokerSettings[name as BrokerSettingName] : undefined;
  if (row?.kind === 'topic-default') return `Cannot update ${shown} of a single node: set it for all nodes.`;
  if (row !== undefined) return `Cannot update ${shown} dynamically: edit millrace.config.json and restart the node.`;
  const known = [...nodeConfigNames, ...Object.keys(brokerSettings)];
  return `Cannot update ${shown} dynamically: millrace cluster settings lists the settings that can change${suggestion(shown, known)}`;
}

/** Validates a value. Returns the text to store, which has sizes in bytes, or an error message. */
export function checkNodeConfig(name: NodeConfigName, given: string): Result<string, string> {
  const text = given.trim();
  if (text.length > textLengthMax) return failed(`must have at most ${textLengthMax} characters`);
  const { noLimit } = dynamicConfigs[name];
  const isUnlimited = text === 'unlimited' || Number(text) >= Math.min(Number(noLimit), Number.MAX_SAFE_INTEGER);
  if (noLimit !== undefined && isUnlimited) return ok(noLimit);
  if (name === 'super.users') return checkSuperUsers(text);
  const parsed = parseSetting(nodeConfigRow(name), text);
  return parsed.ok ? ok(String(parsed.value)) : parsed;
}

function checkSuperUsers(text: string): Result<string, string> {
  const names = [...new Set(parseSuperUsers(text))];
  if (names.length === 0) return failed('must name at least one user');
  // Only a starting node can check that none of its listeners would then be open to the network (exposure.ts).
  if (names.includes(anonymousName)) return failed(`cannot contain ${anonymousName} when it is set at run time`);
  const problem = superUsersProblem(text);
  return problem === undefined ? ok(names.join(';')) : failed(problem);
}

/** The value that was set at run time for this node, or else for all nodes. */
export function dynamicValue(nodeConfigs: ClusterNodeConfigs, nodeId: number, name: NodeConfigName): string | undefined {
  return nodeConfigs.get(nodeId)?.[name] ?? nodeConfigs.get(allNodes)?.[name];
}

/** The super users that were set at run time, which replace those that the node was started with. */
export function dynamicSuperUsers(nodeConfigs: ClusterNodeConfigs, nodeId: number): readonly string[] | undefined {
  const text = dynamicValue(nodeConfigs, nodeId, 'super.users');
  return text === undefined ? undefined : parseSuperUsers(text);
}

/** The value in effect on the node that was started with `config`. A limit that has been lifted is `undefined`. */
export function currentSetting<Name extends DynamicSettingName>(
  config: BrokerConfig,
  { nodeConfigs }: { readonly nodeConfigs: ClusterNodeConfigs },
  name: Name,
): BrokerConfig[Name] {
  const text = dynamicValue(nodeConfigs, config['node-id'], name);
  if (text === undefined) return config[name];
  const { kind } = nodeConfigRow(name);
  const value = kind === 'count' || kind === 'size' ? Number(text) : text;
  // The controller has checked the text against the setting's row, which the compiler cannot know.
  return (text === dynamicConfigs[name].noLimit ? undefined : value) as BrokerConfig[Name];
}
