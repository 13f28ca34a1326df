// The cluster's health as operators see it.

import { durationText } from '@millrace/common/quantities';

/**
 * `active` nodes may lead partitions and join in-sync replica sets. A `stopping` node has handed over what it could and
 * still serves clients. A `fenced` node has stopped, or the controller cannot reach it.
 */
export type NodeState = 'active' | 'stopping' | 'fenced';

/**
 * A node that is leaving gets no new replicas or leaders, and its own move to other nodes. One that is `draining` stays in the
 * cluster when it is empty, and one that is `removing` is then removed.
 */
export type Departure = 'draining' | 'removing';

/**
 * From best to worst. An `under-replicated` partition has a replica that is not in sync. An `under-min-isr` partition has so few
 * in-sync replicas that it rejects writes with acks=all. An `offline` partition has no leader that can serve it.
 */
export const partitionHealths = ['healthy', 'under-replicated', 'under-min-isr', 'offline'] as const;
export type PartitionHealth = (typeof partitionHealths)[number];

export interface PartitionStatus {
  readonly partition: number;
  /** 0 if the partition has no leader. */
  readonly leaderId: number;
  readonly leaderEpoch: number;
  /** Node ids, with the preferred leader first. */
  readonly replicas: readonly number[];
  readonly inSyncReplicas: readonly number[];
  /** Replicas that are not in sync, but are known to hold every committed record. */
  readonly eligibleLeaderReplicas: readonly number[];
  readonly health: PartitionHealth;
}

export interface NodeStatus {
  readonly nodeId: number;
  readonly state: NodeState;
  /** Absent unless the node is being drained or removed. */
  readonly departure?: Departure;
  readonly rack: string | undefined;
  readonly version: string;
  readonly shards: number;
  /** The advertised addresses, as host:port. */
  readonly gateway: string;
  readonly kafka: readonly string[];
  readonly peer: string | undefined;
  /** Partitions that the node leads. */
  readonly leaders: number;
  /** Partitions of which the node has a replica, including those that it leads. */
  readonly replicas: number;
}

export interface QuorumMemberStatus {
  readonly nodeId: number;
  /** A member that does not vote is a learner. */
  readonly isVoter: boolean;
  /** Committed metadata entries that the node has not stored. */
  readonly lag: number;
  /** Time since the controller last heard from the node. Undefined if it never has. */
  readonly silentMs: number | undefined;
}

export interface QuorumStatus {
  /** Raft's term. It increases with each controller election. */
  readonly epoch: number;
  readonly commitIndex: number;
  readonly members: readonly QuorumMemberStatus[];
}

export interface PartitionCounts {
  readonly partitions: number;
  /** As in Kafka, this includes the partitions below their minimum, but not the offline ones. */
  readonly underReplicated: number;
  readonly underMinIsr: number;
  readonly offline: number;
  /** Partitions that a preferred leader election would move. */
  readonly notOnPreferredLeader: number;
}

/** The cluster as one node knows it. Without a controller, this is the last state that the node learned. */
export interface ClusterStatus {
  readonly clusterId: string;
  /** 0 during an election, and while the node cannot reach a majority of the voters. */
  readonly controllerId: number;
  /** All registered nodes, including those that are down. */
  readonly nodes: readonly NodeStatus[];
  /** Undefined if there is no controller, or if it did not respond in time. */
  readonly quorum: QuorumStatus | undefined;
  readonly counts: PartitionCounts & { readonly topics: number };
  /** At most 100 of the partitions that are not healthy, worst first. Only REST gives the `reason` why one is offline. */
  readonly unhealthy: readonly (PartitionStatus & { readonly topic: string; readonly reason?: string | undefined })[];
  /** Only REST reports the clocks. */
  readonly clocks?: ClockStatus | undefined;
}

export function worstHealth(partitions: readonly { readonly health: PartitionHealth }[]): PartitionHealth {
  return partitionHealths.findLast((worst) => partitions.some(({ health }) => health === worst)) ?? 'healthy';
}

/** The nodes' clocks, as one node sees them. */
export interface ClockStatus {
  readonly nodeId: number;
  /** Whether this node knows the cluster's time. Until it does, it expires nothing. */
  readonly isConfirmed: boolean;
  /** How far this node's system clock is ahead of the cluster's time. */
  readonly skewMs: number;
  /** The nodes whose system clock is further than `clock.max.skew.ms` from the cluster's time, or else from this node's. */
  readonly skewed: readonly { readonly nodeId: number; readonly skewMs: number }[];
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
  const pause = `no majority of the nodes has confirmed the clock of node ${nodeId}, so it does not compact or expire anything by age; start or upgrade the other nodes, and check their clocks`;
  return isConfirmed ? differences : [pause, ...differences];
}
