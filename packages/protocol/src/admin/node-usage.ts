// Disk usage and replication lag, which only each node itself knows.

import type { PartitionName } from '../ids.js';
import type { NodeUsage } from './generated/api.js';

export type { NodeUsage } from './generated/api.js';

/** One replica, as its shard sees it. */
export interface ReplicaUsage extends PartitionName {
  readonly size: number;
  /** On the leader: for each follower that has reported, its node ID and the records that it lacks. */
  readonly lags?: readonly (readonly [nodeId: number, records: number])[];
}

export type DiskUsage = Pick<NodeUsage, 'diskSize' | 'diskFree' | 'diskHeadroom'>;

export interface ReplicaSize extends PartitionName {
  readonly nodeId: number;
  readonly size: number;
}
