// The messages with which the control plane tells a shard which partitions to store. A shard is the part of a node's storage that
// one thread owns. It answers with a handle for each partition: its own number for it, which later requests use.
// ts/shard/assignment-handler.ts applies the assignments. Who leads a partition is sent separately (replication.ts).

import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { CompactionSettings, CompleteSettings, KeyIndexSetting, TieringSettings } from './config/topic-settings.js';

/**
 * A partition that a shard must host from now on. The shard creates it if it does not exist, and otherwise applies any
 * changes.
 */
export interface HostedPartition extends PartitionName {
  readonly settings: CompleteSettings;
  /** Absent if the topic is not compacted. */
  readonly compaction?: CompactionSettings;
  /** Absent unless the topic has tiered storage. */
  readonly tiering?: TieringSettings;
  /** Whether the replica keeps an index of its records by key. Absent until a setting or a read by key has decided that. */
  readonly keyIndex?: KeyIndexSetting;
}

/** The changes to one shard's set of partitions. Partitions in neither list are unaffected. */
export interface ShardAssignment {
  readonly shard: number;
  readonly host: readonly HostedPartition[];
  /**
   * Partitions whose topic has been durably deleted, or whose reassignment to other nodes is committed. The shard stops accepting
   * appends and durably renames the partition's directory before it responds. The files are removed later.
   */
  readonly remove: readonly PartitionName[];
  /**
   * In a shard's first assignment, the topics for which `host` is complete, including deleted ones. Recovery has kept
   * partitions that were deleted or reassigned while the node was down, and the shard removes them like the ones in `remove`.
   */
  readonly knownTopics?: readonly TopicId[];
}

/** A shard's result for one partition that it was asked to host or remove. */
export type HostResult =
  | (PartitionName & { readonly handle: number })
  /**
   * The partition exists, but the change could not be applied. It serves reads and rejects appends until the change
   * succeeds.
   */
  | (PartitionName & { readonly handle: number; readonly failure: Failure; readonly isRemoval?: undefined })
  /** The shard cannot host the partition, so the partition has no route. */
  | (PartitionName & { readonly failure: Failure; readonly isRemoval?: undefined })
  /** The topic is deleted, but the partition's files could not be removed. */
  | (PartitionName & { readonly failure: Failure; readonly isRemoval: true });
