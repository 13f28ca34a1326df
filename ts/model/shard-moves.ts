// Moves of a replica between the shards of its node. The files stay where they are, unless the shards are on different drives.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { HostedPartition, HostResult } from './assignment.js';

export type { ShardMove } from '@millrace/protocol/admin/generated/api';

/** The most moves in one request or plan. */
export const shardMovesMax = 1000;

/** The shards of a partition's replicas by node ID. A replica that is not listed is on the partition's default shard. */
export type ReplicaShards = Readonly<Record<number, number>>;

/**
 * The steps of one move, in order (native/src/storage/handover.rs). The old shard takes `release` and `forget`, and the new one
 * the others. The partition serves again after `adopt`. With `copiedFrom`, the ID of an open data directory, the new shard
 * adopts a copy of the files that a shard of that directory has released.
 */
export type HandoverCall =
  | { readonly step: 'adopt'; readonly partition: HostedPartition; readonly copiedFrom?: number }
  | { readonly step: 'release' | 'await-checkpoint' | 'forget' | 'end'; readonly partition: PartitionName };

/**
 * The result of one step of moving a replica between shards. Only the `adopt` step returns a value. The error `storage-failed`
 * means that the shard is offline, so it is unknown whether the step took effect.
 */
export type HandoverResult = Result<HostResult | undefined, Failure>;
