// Disk usage and replication lag, which only each node itself knows.

import type { PartitionName } from '../ids.js';

/** One replica, as its shard sees it. */
export interface ReplicaUsage extends PartitionName {
  readonly size: number;
  /** On the leader: for each follower that has reported, its node ID and the records that it lacks. */
  readonly lags?: readonly (readonly [nodeId: number, records: number])[];
}

export interface DiskUsage {
  readonly diskSize: number;
  readonly diskFree: number;
  /** Bytes left before the node rejects produce requests. */
  readonly diskHeadroom: number;
}

export interface NodeUsage extends DiskUsage {
  readonly nodeId: number;
  /** Bytes in all the node's replicas. */
  readonly dataSize: number;
  /** Records that the node's followers lack, summed over their partitions. */
  readonly replicationLag: number;
}

export interface ReplicaSize extends PartitionName {
  readonly nodeId: number;
  readonly size: number;
}
