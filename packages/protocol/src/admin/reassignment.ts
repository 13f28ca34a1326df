// Partition reassignment (KIP-455), as every subsystem sees it.

import type { Failure } from '../errors.js';
import type { TopicPartition } from '../ids.js';

export type { ReassignmentList, ReassignmentProgress } from './generated/api.js';

/**
 * A change of a partition's replicas that is in progress. Until it ends, the partition has the replicas of both lists: those
 * of `target` first, then the rest.
 */
export interface Reassignment {
  /** The replicas before the change. Cancelling restores them. */
  readonly original: readonly number[];
  readonly target: readonly number[];
  /** The most bytes per second that a node sends, or receives, for new replicas that are catching up. Absent if unlimited. */
  readonly throttle?: number | undefined;
}

interface Replicated {
  readonly replicas: readonly number[];
  readonly reassignment?: Reassignment | undefined;
}

export interface PartitionTarget extends TopicPartition {
  /** The new replicas, with the preferred leader first. If absent, the reassignment in progress is cancelled. */
  readonly replicas?: readonly number[] | undefined;
}

export interface ReassignmentRequest {
  readonly partitions: readonly PartitionTarget[];
  /** See `Reassignment.throttle`. Repeating a request with another value changes the throttle. */
  readonly throttle?: number | undefined;
  /** Whether a target may have another number of replicas than the partition has now. True by default. */
  readonly allowsReplicationFactorChange?: boolean | undefined;
}

export interface ReassignmentResult extends TopicPartition {
  /** Absent if the reassignment was started or cancelled. */
  readonly failure?: Failure;
}

/** The replicas that the partition will have once its reassignment, if any, has completed. */
export function targetReplicas({ replicas, reassignment }: Replicated): readonly number[] {
  return reassignment?.target ?? replicas;
}

export function addingReplicas({ replicas, reassignment }: Replicated): readonly number[] {
  return reassignment === undefined ? [] : replicas.filter((nodeId) => !reassignment.original.includes(nodeId));
}

export function removingReplicas({ replicas, reassignment }: Replicated): readonly number[] {
  return reassignment === undefined ? [] : replicas.filter((nodeId) => !reassignment.target.includes(nodeId));
}

/** The number of replicas, without those that are being added. */
export function replicationFactorOf({ replicas, reassignment }: Replicated): number {
  return (reassignment?.original ?? replicas).length;
}

/**
 * `min.insync.replicas` capped by the replication factor. Replicas that are being added do not raise it, or a partition with
 * one replica would reject writes until its second had caught up.
 */
export function requiredIsrCount(partition: Replicated, minInSyncReplicas: number): number {
  return Math.min(minInSyncReplicas, replicationFactorOf(partition));
}

export interface ReplicationFactorChange {
  readonly topic: string;
  readonly replicationFactor: number;
  /** See `Reassignment.throttle`. */
  readonly throttle?: number | undefined;
}
