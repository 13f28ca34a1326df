// What the control plane and the shards tell each other about replicas.

import type { PartitionName } from '@millrace/protocol/ids';
import type { ClusterNode } from './cluster.js';

/**
 * What a follower copies while its disk is full:
 * - `pause`: nothing, and it leaves the ISR;
 * - `keep-up`: new batches, unless it is already far behind;
 * - `catch-up`: everything.
 */
export type WhenFull = 'pause' | 'keep-up' | 'catch-up';

/** The committed state of a partition that has a replica on this node. The node leads it if it is `leader`, or else follows. */
export interface PartitionRole extends PartitionName {
  /** `noNode` if the partition is offline. */
  readonly leader: number;
  /** The shard that holds the partition on the leader's node. */
  readonly leaderShard: number;
  /** Set if `leaderShard` might differ from the partition's default shard, because the replica was moved there. */
  readonly hasLeaderMoved?: true;
  readonly leaderEpoch: number;
  /** Increases with every committed change to the partition, including a rejected ISR proposal. */
  readonly partitionEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** Eligible leader replicas: not in sync, but known to hold every committed record. */
  readonly elr: readonly number[];
  /** Replicas that were eligible until they crashed. The leader commits nothing while this list or `elr` has a member. */
  readonly lastKnownElr: readonly number[];
  /** `min.insync.replicas`, capped by the number of replicas. A change to it alone does not raise `partitionEpoch`. */
  readonly minInSyncReplicas: number;
  /**
   * The leader epoch of the last election that may have lost committed records, or -1. Only such an election may make a
   * follower truncate below its high watermark.
   */
  readonly uncleanEpoch: number;
  /** Absent for `pause`. */
  readonly whenFull?: WhenFull;
  /**
   * The replica has been taken from this shard, and `leader` is `noNode`. An assignment that removes it follows. Later roles
   * belong to a new replica, and must not reach this one.
   */
  readonly isRemoved?: true;
}

/**
 * Changed roles for one shard. Unlike assignments, these are never queued, so that a failover does not wait for slow disk
 * work. A role may therefore arrive before its partition exists, and the shard keeps it until then. Every shard gets an
 * update when `nodes` changes, even if none of its roles do.
 */
export interface RoleUpdate {
  readonly shard: number;
  readonly clusterId: string;
  readonly nodeId: number;
  /** All registered nodes, including this one. */
  readonly nodes: readonly ClusterNode[];
  readonly roles: readonly PartitionRole[];
  /** If present, it replaces all throttles of the shard. */
  readonly throttles?: readonly LinkThrottle[];
}

/** Limits what a shard sends to one shard of a follower, for these partitions together. It spares a follower that is in sync. */
export interface LinkThrottle {
  readonly nodeId: number;
  readonly shard: number;
  readonly bytesPerSecond: number;
  readonly partitions: readonly PartitionName[];
}

/**
 * A leader's request to change a partition's in-sync replicas. It has no response. If its epochs are current, the controller
 * raises the partition epoch whether or not it accepts the change, so a delayed copy can never take effect later. The
 * leader repeats the proposal until it sees a role with a higher partition epoch.
 */
export interface IsrProposal extends PartitionName {
  readonly leaderEpoch: number;
  readonly partitionEpoch: number;
  /** The whole proposed set. A replica that is being added carries the broker epoch in which it caught up; others carry 0. */
  readonly isr: readonly { readonly nodeId: number; readonly brokerEpoch: number }[];
}

/** The end of one replica's log. */
export interface ReplicaLogEnd extends PartitionName {
  /** The leader epoch of the last batch, or -1 if the log has none. */
  readonly leaderEpoch: number;
  readonly end: number;
  /** Where the last few epochs before `leaderEpoch` end in this log. */
  readonly earlierEpochs: readonly { readonly leaderEpoch: number; readonly end: number }[];
  /** Whether recovery found bytes missing from the replica's log when its node last started. */
  readonly hadHoles: boolean;
}
