// What the admin client returns, and how it is built from responses.
//
// Decoded messages keep the defaults of absent fields on their prototype, where JSON.stringify and spread do not see them.
// These functions therefore copy each field explicitly.

import type {
  ClusterStatus,
  NodeStatus,
  PartitionHealth,
  PartitionStatus,
  QuorumStatus,
} from '@millrace/protocol/admin/cluster-status';
import { worstHealth } from '@millrace/protocol/admin/cluster-status';
import type { TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import { topicIdOf } from '@millrace/protocol/ids';
import {
  type AckedDurability,
  type ConfigSourceName,
  configSourceNameOf,
  durabilityNameOf,
  nodeStateOf,
  partitionHealthOf,
} from '@millrace/protocol/proto/enums';
import type * as wire from '@millrace/protocol/proto/generated/messages';
import { ProtocolError } from './errors.js';

export type PartitionDescription = PartitionStatus;

export interface TopicDescription {
  readonly name: string;
  /** 32 hexadecimal digits. A topic that is deleted and recreated gets a new id. */
  readonly topicId: string;
  readonly durability: AckedDurability;
  readonly replicationFactor: number;
  /** The topic's `min.insync.replicas`. For each partition, it is capped by the number of replicas. */
  readonly minInSyncReplicas: number;
  /** The health of its worst partition. */
  readonly health: PartitionHealth;
  readonly partitions: readonly PartitionDescription[];
}

/** Status of the node that handled the request. */
export interface NodeDescription {
  readonly nodeId: number;
  readonly version: string;
  readonly uptimeMs: number;
  readonly isReady: boolean;
  /** Why the node is not ready. If it is ready, any warnings for the operator. */
  readonly reasons: readonly string[];
  readonly shards: number;
  readonly connections: number;
  readonly subscriptions: number;
  readonly dataSize: number;
  readonly diskFree: number;
}

export interface TopicConfig {
  readonly name: string;
  readonly value: string;
  readonly source: ConfigSourceName | undefined;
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

export interface ClusterDescription extends ClusterStatus {
  readonly topics: readonly TopicDescription[];
}

export function topicOf(topic: wire.TopicDescription | null): TopicDescription {
  if (topic === null) throw new ProtocolError('unexpected-reply', 'the response contains no topic');
  const partitions = topic.partitions.map(partitionOf);
  return {
    name: topic.name,
    topicId: topicIdOf(topic.topicId) ?? '',
    durability: durabilityNameOf(topic.durability) ?? 'none',
    replicationFactor: partitions[0]?.replicas.length ?? 1,
    minInSyncReplicas: topic.minInSyncReplicas || 1,
    health: worstHealth(partitions),
    partitions,
  };
}

function partitionOf(description: wire.PartitionDescription): PartitionDescription {
  const { partition, leaderId, leaderEpoch, replicas, inSyncReplicas, eligibleLeaderReplicas } = description;
  // A value from a newer node can only name another kind of trouble.
  const health = partitionHealthOf(description.health) ?? 'under-replicated';
  return { partition, leaderId, leaderEpoch, replicas, inSyncReplicas, eligibleLeaderReplicas, health };
}

export function topicDetailsOf({ topic, configs, usage }: wire.DescribeTopicResponse): TopicDetails {
  return {
    ...topicOf(topic),
    configs: configs.map(({ name, value, source, documentation, isReadOnly }) => {
      return { name, value, source: configSourceNameOf(source), documentation, isReadOnly };
    }),
    usage: usage.map(
      ({
        partition,
        logStartOffset,
        highWatermark,
        lastStableOffset,
        size,
        segments,
        followers,
        compaction,
        tiering,
        keyIndexSize,
      }) => {
        const lags = followers.map(({ nodeId, lag }) => ({ nodeId, lag }));
        return {
          partition,
          logStartOffset,
          highWatermark,
          lastStableOffset,
          size,
          segments,
          followers: lags,
          ...(typeof keyIndexSize === 'number' && { keyIndexSize }),
          ...(compaction && { compaction: compactionOf(compaction) }),
          ...(tiering && { tiering: tieringOf(tiering) }),
        };
      },
    ),
  };
}

function tieringOf({ localStartOffset, remoteEndOffset, remoteSize, uploadLagSize }: wire.TieringState) {
  return { localStartOffset, remoteEndOffset, remoteSize, uploadLagSize };
}

function compactionOf({ cleanedOffset, dirtySize, isUncleanable }: wire.CompactionState) {
  return { cleanedOffset, dirtySize, isUncleanable };
}

export function nodeOf(reply: wire.DescribeNodeResponse): NodeDescription {
  const { nodeId, version, uptimeMs, isReady, reasons, shards, connections, subscriptions, dataSize, diskFree } = reply;
  return { nodeId, version, uptimeMs, isReady, reasons, shards, connections, subscriptions, dataSize, diskFree };
}

export function clusterStatusOf(reply: wire.DescribeClusterResponse): ClusterStatus {
  const { clusterId, controllerId, quorum, topics, partitions, underReplicated, underMinIsr, offline, notOnPreferredLeader } =
    reply;
  return {
    clusterId,
    controllerId,
    nodes: reply.nodes.map(nodeStatusOf),
    quorum: quorum === null ? undefined : quorumOf(quorum),
    counts: { topics, partitions, underReplicated, underMinIsr, offline, notOnPreferredLeader },
    unhealthy: reply.unhealthy.flatMap(({ topic, description }) => (description ? { topic, ...partitionOf(description) } : [])),
  };
}

function nodeStatusOf(node: wire.NodeStatus): NodeStatus {
  const { nodeId, version, shards, gateway, kafka, leaders, replicas } = node;
  const state = nodeStateOf(node.state) ?? 'fenced';
  return {
    nodeId,
    state,
    ...((node.departure === 'draining' || node.departure === 'removing') && { departure: node.departure }),
    rack: node.rack ?? undefined,
    version,
    shards,
    gateway,
    kafka,
    peer: node.peer ?? undefined,
    leaders,
    replicas,
  };
}

function quorumOf({ epoch, commitIndex, members }: wire.QuorumStatus): QuorumStatus {
  return {
    epoch,
    commitIndex,
    members: members.map(({ nodeId, isVoter, lag, silentMs }) => ({ nodeId, isVoter, lag, silentMs: silentMs ?? undefined })),
  };
}

export function transactionOf(status: wire.TransactionStatus | null): TransactionStatus {
  if (status === null) throw new ProtocolError('unexpected-reply', 'the response contains no transaction');
  return {
    transactionalId: status.transactionalId ?? undefined,
    producerId: status.producerId,
    producerEpoch: status.producerEpoch,
    state: status.state as TransactionStatus['state'],
    timeoutMs: status.timeoutMs ?? undefined,
    ageMs: status.ageMs ?? undefined,
    partitions: status.partitions.map(({ topic, partition, firstOffset, heldBack }) => {
      return { topic, partition, firstOffset: firstOffset ?? undefined, heldBack };
    }),
  };
}
