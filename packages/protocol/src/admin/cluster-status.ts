// The cluster's health as operators see it.

import { durationText } from '@millrace/common/quantities';
import type { ClockStatus, ClusterStatus, NodeStatus, VoterStatus } from './generated/api.js';

export type { ClockStatus, ClusterStatus, NodeStatus, QuorumStatus, VoterStatus } from './generated/api.js';

/**
 * `active` nodes may lead partitions and join in-sync replica sets. A `stopping` node has handed over what it could and
 * still serves clients. A `fenced` node has stopped, or the controller cannot reach it.
 */
export const nodeStates = ['active', 'stopping', 'fenced'] as const;
export type NodeState = (typeof nodeStates)[number];

/**
 * A node that is leaving gets no new replicas or leaders, and its own move to other nodes. One that is `draining` stays in the
 * cluster when it is empty, and one that is `removing` is then removed.
 */
export const departures = ['draining', 'removing'] as const;
export type Departure = (typeof departures)[number];

/** Log levels, from least to most verbose. */
export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace'] as const;

/**
 * From best to worst. An `under-replicated` partition has a replica that is not in sync. An `under-min-isr` partition has so few
 * in-sync replicas that it rejects writes with acks=all. An `offline` partition has no leader that can serve it.
 */
export const partitionHealths = ['healthy', 'under-replicated', 'under-min-isr', 'offline'] as const;
export type PartitionHealth = (typeof partitionHealths)[number];

export type PartitionStatus = Omit<ClusterStatus['unhealthy'][number], 'topic' | 'reason'>;
export type PartitionCounts = Omit<ClusterStatus['counts'], 'topics'>;

export function worstHealth(partitions: readonly { readonly health: PartitionHealth }[]): PartitionHealth {
  return partitionHealths.findLast((worst) => partitions.some(({ health }) => health === worst)) ?? 'healthy';
}

/** One sentence for each problem, for the log, the CLI and the console. */
export function clockProblems({ nodeId, isConfirmed, skewed }: ClockStatus): readonly string[] {
  const [reference, advice] = isConfirmed
    ? ["the cluster's time, which the node uses instead", 'correct that clock']
    : [`the time of node ${nodeId}`, 'correct the clock that is wrong'];
  const differences = skewed.map(({ nodeId, skewMs }) => {
    const distance = `${durationText(Math.abs(skewMs) + 500)} ${skewMs > 0 ? 'ahead of' : 'behind'}`;
    return `the clock of node ${nodeId} is ${distance} ${reference}; ${advice}`;
  });
  const pause = `no majority of the nodes has confirmed the clock of node ${nodeId}, so it does not compact or expire anything by age; start the other nodes, and check their clocks`;
  return isConfirmed ? differences : [pause, ...differences];
}

/** A cluster with more nodes does not fit on one screen. */
export const nodesShownMax = 20;

/** Names up to five nodes, and counts the rest. */
export function nodeListText(nodeIds: readonly number[]): string {
  const more = nodeIds.length > 5 ? ` and ${nodeIds.length - 5} more` : '';
  return `${nodeIds.length === 1 ? 'node' : 'nodes'} ${nodeIds.slice(0, 5).join(', ')}${more}`;
}

/** The order in which to show the nodes. In a large cluster, those that are down, stopping or leaving come first. */
export function troubledFirst(nodes: readonly NodeStatus[]): readonly NodeStatus[] {
  const isFine = ({ state, departure }: NodeStatus) => Number(state === 'active' && departure === undefined);
  return nodes.length > nodesShownMax ? [...nodes].sort((a, b) => isFine(a) - isFine(b)) : nodes;
}

/** For example "33 of 33 in rack b, 1 of 34 in rack c". Empty if no node is down. */
export function downNodesText(nodes: readonly NodeStatus[]): string {
  return [...Map.groupBy(nodes, ({ rack }) => rack)]
    .flatMap(([rack, members]) => {
      const downCount = members.filter(({ state }) => state === 'fenced').length;
      return downCount === 0 ? [] : `${downCount} of ${members.length}${rack === undefined ? '' : ` in rack ${rack}`}`;
    })
    .join(', ');
}

/** The voters and how they were chosen, for the CLI and the console. */
export function votersText({ current, target, count, chosen }: VoterStatus): string {
  const origin = chosen.length === 0 ? 'chosen automatically' : `an operator chose ${chosen.join()}`;
  const shortage = target.length < count ? `; too few nodes for ${count}` : '';
  const change = current.join() === target.join() ? '' : `; changing to ${target.join()}`;
  return `${current.join()} (${origin}${shortage}${change})`;
}
/**
 * The states of a node's drive. Metadata records store the index.
 * - `online`: the drive works.
 * - `full`: the drive serves reads and deletions, but rejects producers.
 * - `stalled`: the drive has stopped responding, and may come back.
 * - `failed`: the drive could not be opened, or has returned an error. It stays so until the node restarts.
 * - `missing`: the directory was empty at startup, because its filesystem was not mounted.
 * - `removed`: the node no longer lists the drive, or has found a new one in its place.
 */
export const driveStates = ['online', 'full', 'stalled', 'failed', 'missing', 'removed'] as const;
export type DriveState = (typeof driveStates)[number];
