// What the admin client returns, and how it is built from responses.
//
// Decoded messages keep the defaults of absent fields on their prototype, where JSON.stringify and spread do not see them.
// These functions therefore copy each field explicitly.

import type { ClusterStatus, PartitionHealth, PartitionStatus } from '@millrace/protocol/admin/cluster-status';
import { worstHealth } from '@millrace/protocol/admin/cluster-status';
import type { NodeReport, TopicReport } from '@millrace/protocol/admin/generated/api';
import { topicIdOf } from '@millrace/protocol/ids';
import { type AckedDurability, durabilityNameOf, partitionHealthOf } from '@millrace/protocol/proto/enums';
import type * as wire from '@millrace/protocol/proto/generated/messages';
import type { DescribedKind } from '@millrace/protocol/topic-kinds';
import { ProtocolError } from './errors.js';

export type PartitionDescription = PartitionStatus;

export interface TopicDescription {
  readonly name: string;
  /** 32 hexadecimal digits. A topic that is deleted and recreated gets a new id. */
  readonly topicId: string;
  /** It follows from the configs. A `compacted` topic is one that is not a state topic. */
  readonly kind: DescribedKind;
  readonly durability: AckedDurability;
  readonly replicationFactor: number;
  /** The topic's `min.insync.replicas`. For each partition, it is capped by the number of replicas. */
  readonly minInSyncReplicas: number;
  /** The health of its worst partition. */
  readonly health: PartitionHealth;
  readonly partitions: readonly PartitionDescription[];
}

/** Status of the node that handled the request. @public */
export type NodeDescription = NodeReport;

export interface TopicConfig {
  readonly name: string;
  readonly value: string;
  readonly source: 'default' | 'node' | 'topic' | undefined;
  readonly documentation: string;
  readonly isReadOnly: boolean;
}

/** A partition's log, as its leader reports it. */
export interface PartitionUsage {
  readonly partition: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** Where the oldest open transaction begins, or else the high watermark. Committed readers stop here. */
  readonly lastStableOffset: number;
  readonly size: number;
  readonly segments: number;
  /** The part of `size` that is the key index. Absent if the leader has none. */
  readonly keyIndexSize?: number;
  /** How many offsets each follower is behind the leader's log end. Followers that have not reported to it are omitted. */
  readonly followers: readonly { readonly nodeId: number; readonly lag: number }[];
  /**
   * Present if the topic is compacted, once the leader's log cleaner has surveyed the partition. The log is compacted below
   * `cleanedOffset`, and `dirtySize` bytes of segments are not. `isUncleanable` says that the last attempt failed.
   */
  readonly compaction?: { readonly cleanedOffset: number; readonly dirtySize: number; readonly isUncleanable: boolean };
  /** Present if the topic has tiered storage. `size` and `segments` then cover only the local log. */
  readonly tiering?: {
    /** Records below this offset are read from the bucket. */
    readonly localStartOffset: number;
    /** The first offset that has not been uploaded. */
    readonly remoteEndOffset: number;
    readonly remoteSize: number;
    /** Bytes of sealed segments that are not uploaded yet. */
    readonly uploadLagSize: number;
  };
}

export interface TopicDetails extends TopicDescription {
  readonly configs: readonly TopicConfig[];
  /** Omits partitions that have no leader, or whose leader did not respond. */
  readonly usage: readonly PartitionUsage[];
}

export interface ClusterDescription extends Omit<ClusterStatus, 'topicSummaries'> {
  readonly topics: readonly TopicDescription[];
}

export function topicOf(topic: wire.TopicDescription | null): TopicDescription {
  if (topic === null) throw new ProtocolError('unexpected-reply', 'the response contains no topic');
  const { name, minInSyncReplicas } = topic;
  const facts = { name, topicId: topicIdOf(topic.topicId) ?? '', durability: durabilityNameOf(topic.durability) ?? 'none' };
  // A value from a newer node can only name another kind of trouble.
  const partitions = topic.partitions.map((each) => partitionOf(each, partitionHealthOf(each.health) ?? 'under-replicated'));
  return topicWith({ ...facts, kind: topic.kind as DescribedKind, minInSyncReplicas }, partitions);
}

export function topicWith(
  { name, topicId, kind, durability, minInSyncReplicas }: Omit<TopicDescription, 'replicationFactor' | 'health' | 'partitions'>,
  statuses: readonly PartitionStatus[],
): TopicDescription {
  const partitions = statuses.map((each) => partitionOf(each, each.health));
  const replicationFactor = partitions[0]?.replicas.length ?? 1;
  return { name, topicId, kind, durability, replicationFactor, minInSyncReplicas, health: worstHealth(partitions), partitions };
}

function partitionOf(description: Omit<PartitionStatus, 'health'>, health: PartitionHealth): PartitionDescription {
  const { partition, leaderId, leaderEpoch, replicas, inSyncReplicas, eligibleLeaderReplicas } = description;
  return { partition, leaderId, leaderEpoch, replicas, inSyncReplicas, eligibleLeaderReplicas, health };
}

export function topicDetailsOf(topic: TopicReport): TopicDetails {
  const usage = topic.partitions.flatMap((report): PartitionUsage | [] => {
    const { partition, logStart = 0, highWatermark, lastStable = 0, size = 0, segments = 0, followers = [] } = report;
    const { keyIndexSize, compaction, tiering } = report;
    if (highWatermark === undefined) return [];
    return {
      ...{ partition, logStartOffset: logStart, highWatermark, lastStableOffset: lastStable, size, segments, followers },
      ...(keyIndexSize !== undefined && { keyIndexSize }),
      ...(compaction && { compaction }),
      ...(tiering && { tiering }),
    };
  });
  return { ...topicWith(topic, topic.partitions), configs: topic.configs as readonly TopicConfig[], usage };
}
