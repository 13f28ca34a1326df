// Derives the metadata of a new cluster from the newest surviving copy of the old cluster's. quorum/recovery.ts finds that copy.
//
// Even that copy may be behind, so nothing in it shows which numbers the old cluster has used since. Every counter that
// clients remember therefore jumps far ahead. For the same reason no partition keeps its leader: the surviving replicas
// become its last known ELR, and the election compares their logs.

import { replicationFactorOf, requiredIsrCount, targetReplicas } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import { minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import { allNodes } from '../../model/config/node-configs.js';
import { isReadOnlyEpoch, leaderEpochFrom } from '../../model/read-only.js';
import type { ConsensusMember } from '../../native/raft.js';
import {
  type Image,
  lastBrokerEpoch,
  type NodeImage,
  type PartitionImage,
  type TopicImage,
  unplaced,
} from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { nodeOf, noMember } from '../quorum/members.js';

/** Kafka's clients ignore metadata with a lower epoch than they have seen. An epoch rises by a few with each failover. */
const epochsSkipped = 100_000;
/**
 * Producer IDs are issued in blocks of 1,000, so this skips four million blocks. A node takes a new block at each start, and
 * whenever it has used one up.
 */
const producerIdsSkipped = 2 ** 32;

/** The partitions of which a node has a replica by its own metadata. Plain JSON data. */
export type HeldPartitions = Readonly<Record<TopicId, readonly number[]>>;

export interface Survivor {
  readonly node: NodeImage;
  readonly held: HeldPartitions;
}

/**
 * Returns the snapshot of a cluster that consists of the survivors, of which there must be at least one. A survivor has no
 * member ID in it until it has registered.
 */
export function recoverCluster(image: Image, survivors: readonly Survivor[], clusterId: string): readonly MetadataRecord[] {
  const nodes = new Map(
    survivors.map(({ node: { departure: _, drainThrottle: __, ...node } }, index): [number, NodeImage] => {
      const brokerEpoch = lastBrokerEpoch(image) + epochsSkipped + index;
      return [node.nodeId, { ...node, brokerEpoch, state: 'fenced', memberId: noMember, startCount: 0 }];
    }),
  );
  const producerIdsStart = image.producerIdsEnd + producerIdsSkipped;
  const topics = [...image.topics.values()];
  const factors = topics.map((topic) => ({ topicId: topic.topicId, factor: formerReplicationFactor(image, topic) }));
  const nodeIds = [...nodes.keys()];
  const recovered = (topic: TopicImage): TopicImage => {
    const held = new Map(survivors.map(({ node, held }) => [node.nodeId, new Set(held[topic.topicId])]));
    const partitions = topic.partitions.map((state, partition) => {
      const formerReplicas = nodeIds.filter((nodeId) => held.get(nodeId)?.has(partition));
      return recoverPartition(state, nodeIds, formerReplicas, partition);
    });
    return { ...topic, partitions };
  };
  return snapshotRecords({
    ...image,
    clusterId,
    nodes,
    topics: new Map(topics.map((topic) => [topic.topicId, recovered(topic)])),
    rebalance: undefined,
    voterChoice: undefined,
    nodeConfigs: new Map([...image.nodeConfigs].filter(([nodeId]) => nodeId === allNodes || nodes.has(nodeId))),
    producerIdsEnd: producerIdsStart,
    security: { ...image.security, nodes: new Map([...image.security.nodes].filter(([key]) => nodes.has(Number(key)))) },
    recovery: {
      producerIdsStart,
      formerClusterIds: [...(image.recovery?.formerClusterIds ?? []), image.clusterId ?? ''],
      replicationFactors: factors.filter(({ factor }) => factor > 1),
    },
  });
}

/** `formerReplicas` includes survivors that were down while a reassignment dropped them, and so still have their logs. */
function recoverPartition(
  before: PartitionImage,
  survivors: readonly number[],
  formerReplicas: readonly number[],
  partition: number,
): PartitionImage {
  const remaining = before.replicas.filter((nodeId) => survivors.includes(nodeId));
  const complete = remaining.filter((nodeId) => isComplete(before, nodeId));
  const copies = complete.length > 0 ? remaining : [...new Set([...remaining, ...formerReplicas])];
  const replicas = copies.length > 0 ? copies : survivors.filter((_, index) => index === partition % survivors.length);
  // Normally every surviving replica becomes a candidate for leader. But the election soon stops waiting once two candidates have
  // reported their logs, so two replicas that are behind could win over a complete one that starts later. If two or more are
  // behind, only the complete ones become candidates.
  const lastKnownElr = complete.length > 0 && replicas.length - complete.length > 1 ? complete : replicas;
  const leaderEpoch = leaderEpochFrom(before.leaderEpoch + epochsSkipped, isReadOnlyEpoch(before.leaderEpoch));
  const epochs = { leaderEpoch, uncleanEpoch: leaderEpoch, partitionEpoch: before.partitionEpoch + epochsSkipped };
  const { reassignment } = before;
  const isMoving = reassignment !== undefined && remaining.length === before.replicas.length;
  // Each replica keeps its drive. One on an offline drive would otherwise be given another drive, and start again empty.
  const placed = Object.entries(before.drives ?? {}).filter(([nodeId]) => replicas.includes(Number(nodeId)));
  const drives = placed.length > 0 && { drives: Object.fromEntries(placed) };
  return { ...unplaced, replicas, lastKnownElr, ...epochs, ...(isMoving && { reassignment }), ...drives };
}

function isComplete({ isr, elr, lastKnownElr }: PartitionImage, nodeId: number): boolean {
  return [isr, elr, lastKnownElr].some((nodes) => nodes.includes(nodeId));
}

/** The partitions of which the node has a replica in any of these images. */
export function heldPartitions(images: readonly Image[], nodeId: number): HeldPartitions {
  const held: Record<TopicId, number[]> = {};
  for (const { topicId, partitions } of images.flatMap(({ topics }) => [...topics.values()])) {
    const own = partitions.flatMap(({ replicas }, partition) => (replicas.includes(nodeId) ? [partition] : []));
    if (own.length > 0) held[topicId] = [...new Set([...(held[topicId] ?? []), ...own])];
  }
  return held;
}

/** Whether these members include a majority of the voters, after `extraCount` more voters have joined them. */
export function isMajority(members: readonly ConsensusMember[], memberIds: readonly number[], extraCount = 0): boolean {
  const voters = members.filter(({ isVoter }) => isVoter);
  return 2 * (voters.filter(({ member }) => memberIds.includes(member)).length + extraCount) > voters.length;
}

/**
 * The nodes that must have lost their data, given that the quorum is lost and these members have theirs. If one more voter
 * would make a majority, no other voter has survived. With three voters, one survivor therefore waits for neither of the others.
 */
export function lostVoters({ nodes }: Image, members: readonly ConsensusMember[], intact: readonly number[]): readonly number[] {
  if (!isMajority(members, intact, 1)) return [];
  // A node that has registered with another disk since may hold records, although it has no vote yet.
  const isLost = (member: number) => !intact.includes(member) && nodes.get(nodeOf(member))?.memberId === member;
  return members.flatMap(({ member, isVoter }) => (isVoter && isLost(member) ? [nodeOf(member)] : []));
}

function formerReplicationFactor({ recovery }: Image, { topicId, partitions }: TopicImage): number {
  const pending = recovery?.replicationFactors.find((former) => former.topicId === topicId)?.factor ?? 1;
  return partitions.reduce((factor, state) => Math.max(factor, replicationFactorOf(state)), pending);
}

/** By topic name, the replication factors that have not been restored yet. */
export function formerReplicationFactors({ recovery, topics }: Image): readonly (readonly [string, number])[] {
  return (recovery?.replicationFactors ?? []).flatMap(({ topicId, factor }) => {
    const name = topics.get(topicId)?.name;
    return name === undefined ? [] : [[name, factor] as const];
  });
}

/**
 * After a recovery, the controller grows each topic back to its former replication factor. This drops the topics that have
 * reached it or are being reassigned to it, so that an operator may lower their factor again.
 */
export function forgetRegrownTopics({ recovery, topics }: Image): readonly MetadataRecord[] {
  if (recovery === undefined) return [];
  const pending = recovery.replicationFactors.filter(({ topicId, factor }) =>
    topics.get(topicId)?.partitions.some((state) => targetReplicas(state).length < factor),
  );
  if (pending.length === recovery.replicationFactors.length) return [];
  return [{ type: 'recovery-set', recovery: { ...recovery, replicationFactors: pending } }];
}

/**
 * The best copy of a partition on some nodes, as far as the metadata tells:
 * - `in-sync`: every record that was acknowledged with acks=all while that metadata was current.
 * - `unsynced`: the same, unless the nodes lost power.
 * - `behind`: no replica was in sync, so acknowledged records after their ends may be missing.
 * - `missing`: none of the nodes had a replica, and the partition starts empty.
 */
export type SurvivingCopy = 'in-sync' | 'unsynced' | 'behind' | 'missing';

/** Also returns the nodes that have such a copy. */
export function survivingCopy(
  { topicDefaults }: Image,
  topic: TopicImage,
  state: PartitionImage,
  survivors: readonly number[],
): { readonly copy: SurvivingCopy; readonly heldBy: readonly number[] } {
  const surviving = (nodes: readonly number[]) => survivors.filter((nodeId) => nodes.includes(nodeId)).sort((a, b) => a - b);
  // A leader with enough in-sync replicas drops the other candidates as soon as it has a record to commit.
  const mayCommit = state.isr.length >= requiredIsrCount(state, minInSyncReplicasOf(topic.configs, topicDefaults));
  const { elr, lastKnownElr } = mayCommit ? unplaced : state;
  const ranked = [
    { copy: topic.settings.durability === 'buffered' ? 'unsynced' : 'in-sync', heldBy: surviving([...state.isr, ...elr]) },
    { copy: 'unsynced', heldBy: surviving(lastKnownElr) },
    { copy: 'behind', heldBy: surviving(state.replicas) },
  ] as const;
  return ranked.find(({ heldBy }) => heldBy.length > 0) ?? { copy: 'missing', heldBy: [] };
}
