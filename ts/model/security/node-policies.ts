// Each node authorizes its own clients by its own settings, so the cluster is only as secure as its most lenient node. A node
// with `security.enable` therefore records those settings when it registers, in the security table `nodes` (tables.ts):
//
//   node ID      a `NodePolicy` as JSON
//
// Only a start with `security.turn.off` removes a node's entry.

import { type ClusterNodeConfigs, dynamicSuperUsers } from '../config/node-configs.js';
import type { SecurityTables } from './tables.js';

export interface NodePolicy {
  /** Principal names. */
  readonly superUsers: readonly string[];
  readonly allowsEveryoneWithoutAcl: boolean;
}

/** Equal policies have equal encodings. */
export function encodeNodePolicy({ superUsers, allowsEveryoneWithoutAcl }: NodePolicy): string {
  return JSON.stringify({ superUsers: [...new Set(superUsers)].sort(), allowsEveryoneWithoutAcl });
}

/** The policy in effect on a node, or `undefined` if it runs without security. */
export function policyOf({ nodes }: SecurityTables, nodeConfigs: ClusterNodeConfigs, nodeId: number): NodePolicy | undefined {
  const stored = nodes.get(String(nodeId));
  if (stored === undefined) return undefined;
  const policy = JSON.parse(stored) as NodePolicy;
  return { ...policy, superUsers: dynamicSuperUsers(nodeConfigs, nodeId)?.toSorted() ?? policy.superUsers };
}

const named = (nodeIds: readonly (number | string)[]) => `${nodeIds.length === 1 ? 'node' : 'nodes'} ${nodeIds.join(', ')}`;

/** Why a node without security must not start, or `undefined` if it may. */
export function unsecuredStartError({ nodes }: SecurityTables): string | undefined {
  if (nodes.size === 0) return undefined;
  return `${named([...nodes.keys()])} last ran with security on, and this node would let every client do everything: start this node with --security-enable, or with --security-turn-off if that is intended`;
}

const settingNames: Readonly<Record<keyof NodePolicy, string>> = {
  superUsers: 'super.users',
  allowsEveryoneWithoutAcl: 'allow.everyone.if.no.acl.found',
};

/** Describes each way in which these nodes treat the same client differently. Empty if they agree. */
export function policyDifferences(
  tables: SecurityTables,
  nodeConfigs: ClusterNodeConfigs,
  nodeIds: readonly number[],
): readonly string[] {
  const secured = nodeIds.filter((nodeId) => tables.nodes.has(String(nodeId)));
  const [first] = secured;
  if (first === undefined) return [];
  const open = nodeIds.filter((nodeId) => !secured.includes(nodeId));
  const differences = open.map((nodeId) => `security is off on node ${nodeId}, which serves every client`);
  for (const [field, name] of Object.entries(settingNames)) {
    const valueOn = (nodeId: number) => JSON.stringify(policyOf(tables, nodeConfigs, nodeId)?.[field as keyof NodePolicy]);
    const other = secured.find((nodeId) => valueOn(nodeId) !== valueOn(first));
    if (other !== undefined) differences.push(`${name} differs between nodes ${first} and ${other}`);
  }
  return differences;
}
