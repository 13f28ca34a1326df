// Changes to the dynamic configs (ts/model/config/node-configs.ts), for one node or for all.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { parseSuperUsers } from '@millrace/protocol/security/principal';
import {
  allNodes,
  checkNodeConfig,
  type NodeConfigs,
  nodeConfigNameOf,
  notDynamicMessage,
} from '../../model/config/node-configs.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { topicDefaultRow } from '../../model/config/topic-defaults.js';
import { policyOf } from '../../model/security/node-policies.js';
import { boolean, optional, text, typed } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { configChange, once, uint32 } from './command.js';
import { areSameValues, type Decision } from './decision.js';
import { alterTopicDefaults } from './topic-defaults.js';

/** A change, and what the gateway knows about its sender. Only the controller can tell whether it changes `super.users`. */
export interface NodeConfigChange extends ConfigChange {
  /** The sender's principal, if it is a super user that no token scope limits. */
  readonly superUser?: string | undefined;
  /** Set if the sender's node runs without security. */
  readonly isUnsecured?: boolean | undefined;
}

const nodeConfigChange = { ...configChange, superUser: optional(text), isUnsecured: optional(boolean) };

export const nodeConfigCommands = {
  alterNodeConfigs: once(
    typed<NodeConfigChange & { readonly nodeId: number }>({ nodeId: uint32, ...nodeConfigChange }),
    alterNodeConfigs,
  ),
  /** Changes topic defaults and dynamic configs for all nodes. */
  alterClusterConfigs: once(typed<NodeConfigChange>(nodeConfigChange), alterClusterConfigs),
};

const invalid = (message: string) => failed<Failure>({ error: 'invalid-config', message });

/** Kafka's default broker resource holds both kinds of config, and one request changes them together or not at all. */
export function alterClusterConfigs(image: Image, change: NodeConfigChange): Decision<undefined> {
  const isTopicDefault = (name: string) => topicDefaultRow(name) !== undefined;
  const configs = alterNodeConfigs(image, { ...select(change, (name) => !isTopicDefault(name)), nodeId: allNodes });
  if (!configs.ok) return configs;
  const defaults = alterTopicDefaults(image, select(change, isTopicDefault));
  return defaults.ok ? ok({ records: [...configs.value.records, ...defaults.value.records], response: undefined }) : defaults;
}

function select(change: NodeConfigChange, isWanted: (name: string) => boolean): NodeConfigChange {
  const wanted = <T>(values: Readonly<Record<string, T>> = {}) =>
    Object.fromEntries(Object.entries(values).filter(([name]) => isWanted(name)));
  const { set, reset, append, subtract } = change;
  return { ...change, set: wanted(set), reset: reset.filter(isWanted), append: wanted(append), subtract: wanted(subtract) };
}

export function alterNodeConfigs(
  image: Image,
  { nodeId, ...change }: NodeConfigChange & { readonly nodeId: number },
): Decision<undefined> {
  const before = image.nodeConfigs.get(nodeId) ?? {};
  const changed = changedConfigs(before, change);
  if (!changed.ok) return changed;
  const configs = changed.value;
  if (nodeId !== allNodes && !image.nodes.has(nodeId)) return invalid(`Node ${nodeId} is not registered.`);
  if (areSameValues(configs, before)) return ok({ records: [], response: undefined });
  const failure =
    configs['super.users'] === before['super.users'] ? undefined : checkSuperUserChange(image, nodeId, configs, change);
  return failure === undefined
    ? ok({ records: [{ type: 'node-configs-set', nodeId, configs }], response: undefined })
    : failed(failure);
}

function changedConfigs(before: NodeConfigs, change: ConfigChange): Result<NodeConfigs, Failure> {
  const [list] = Object.keys({ ...change.append, ...change.subtract });
  if (list !== undefined) return invalid(`Config value append or subtract is not allowed for config key: ${list.slice(0, 250)}`);
  // `resetsOthers` deletes every config that the request does not name, except `super.users`. Deleting that would bring back the
  // list in the nodes' own settings, with any super users that the dynamic value has removed.
  const kept = Object.entries(before).filter(([name]) => change.resetsOthers !== true || name === 'super.users');
  const configs: Record<string, string> = Object.fromEntries(kept);
  const values = new Map<string, string | undefined>();
  for (const [given, text] of [...change.reset.map((name) => [name, undefined] as const), ...Object.entries(change.set)]) {
    const name = nodeConfigNameOf(given);
    if (name === undefined) return invalid(notDynamicMessage(given));
    const checked = text === undefined ? ok(undefined) : checkNodeConfig(name, text);
    if (!checked.ok) return invalid(`Invalid value for configuration ${given}: ${checked.error}`);
    // A tool that writes back what it has read gives a setting under both of its names.
    if (values.has(name) && values.get(name) !== checked.value) return invalid(`The request gives ${name} two different values.`);
    values.set(name, checked.value);
    if (checked.value === undefined) delete configs[name];
    else configs[name] = checked.value;
  }
  return ok(configs);
}

/**
 * Only a super user may change the super users, and it must stay one on every node that the change affects. A node without
 * security may only delete the value, which is the way back in when all super users' credentials are lost. If it could set
 * one, any client could choose the super users of a cluster that turns security on later.
 */
function checkSuperUserChange(
  { security, nodeConfigs, nodes }: Image,
  nodeId: number,
  configs: NodeConfigs,
  { superUser, isUnsecured }: NodeConfigChange,
): Failure | undefined {
  const text = configs['super.users'];
  if (isUnsecured === true) {
    const message = 'super.users can be set at run time only through a node with security.enable';
    return text === undefined ? undefined : { error: 'security-disabled', message };
  }
  if (superUser === undefined)
    return {
      error: 'cluster-authorization-failed',
      message: 'not authorized: only a super user may change or delete super.users',
    };
  const after = new Map(nodeConfigs).set(nodeId, configs);
  const isSuperUserOn = (id: number) => policyOf(security, after, id)?.superUsers.includes(superUser) ?? true;
  const affected =
    nodeId === allNodes ? [...nodes.keys()].filter((id) => after.get(id)?.['super.users'] === undefined) : [nodeId];
  if (affected.every(isSuperUserOn) && (text === undefined || parseSuperUsers(text).includes(superUser))) return undefined;
  const message = `This change would remove ${superUser}, who sent it, from super.users. Keep that user in the list, or make the change as a super user who stays in it.`;
  return { error: 'invalid-config', message };
}
