// Derives the metadata of a new cluster from one surviving node's copy of the old cluster's.
//
// That copy may be behind by any amount, so nothing in it shows which numbers the old cluster has used since. Every counter
// that clients remember therefore jumps far ahead.

import { metadataVersions } from '../../model/cluster.js';
import type { TopicId } from '../../model/ids.js';
import { isReadOnlyEpoch, leaderEpochFrom } from '../../model/read-only.js';
import { replicationFactorOf, targetReplicas } from '../../model/reassignment.js';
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

/** Kafka's clients ignore metadata with a lower epoch than they have seen. An epoch rises by a few with each failover. */
const epochsSkipped = 100_000;
/** Four million blocks. A node takes one at each start, and one for every 1000 producers. */
const producerIdsSkipped = 2 ** 32;

/** Returns the snapshot of a cluster that has the survivor as its only node, and as the only replica of every partition. */
export function recoverCluster(image: Image, survivor: NodeImage, clusterId: string): readonly MetadataRecord[] {
  const { nodeId } = survivor;
  const { departure: _, drainThrottle: __, ...staying } = survivor;
  const node = { ...staying, memberId: nodeId, brokerEpoch: lastBrokerEpoch(image) + epochsSkipped };
  const producerIdsStart = image.producerIdsEnd + producerIdsSkipped;
  const topics = [...image.topics.values()];
  const factors = topics.map((topic): [TopicId, number] => [topic.topicId, formerReplicationFactor(image, topic)]);
  const alone = (topic: TopicImage) => ({ ...topic, partitions: topic.partitions.map((state) => ledBy(nodeId, state)) });
  return snapshotRecords({
    ...image,
    clusterId,
    metadataVersion: metadataVersions.max,
    nodes: new Map([[nodeId, node]]),
    removedNodes: new Map([...image.removedNodes].filter(([removed]) => removed !== nodeId)),
    topics: new Map(topics.map((topic) => [topic.topicId, alone(topic)])),
    rebalance: undefined,
    nodeConfigs: new Map([...image.nodeConfigs].filter(([other]) => other === nodeId)),
    producerIdsEnd: producerIdsStart,
    security: { ...image.security, nodes: new Map([...image.security.nodes].filter(([key]) => key === String(nodeId))) },
    recovery: {
      producerIdsStart,
      formerClusterIds: [...(image.recovery?.formerClusterIds ?? []), image.clusterId ?? ''],
      replicationFactors: new Map(factors.filter(([, factor]) => factor > 1)),
    },
  });
}

function formerReplicationFactor({ recovery }: Image, { topicId, partitions }: TopicImage): number {
  const pending = recovery?.replicationFactors.get(topicId) ?? 1;
  return partitions.reduce((factor, state) => Math.max(factor, replicationFactorOf(state)), pending);
}

/** By topic name, the replication factors that have not been restored yet. */
export function formerReplicationFactors({ recovery, topics }: Image): readonly (readonly [string, number])[] {
  return [...(recovery?.replicationFactors ?? [])].flatMap(([topicId, factor]) => {
    const name = topics.get(topicId)?.name;
    return name === undefined ? [] : [[name, factor] as const];
  });
}

/** Once a topic has its replicas back, or is getting them, an operator may change their number again. */
export function forgetRegrownTopics({ recovery, topics }: Image): readonly MetadataRecord[] {
  if (recovery === undefined) return [];
  const pending = [...recovery.replicationFactors].filter(([topicId, factor]) =>
    topics.get(topicId)?.partitions.some((state) => targetReplicas(state).length < factor),
  );
  if (pending.length === recovery.replicationFactors.size) return [];
  return [{ type: 'recovery-set', recovery: { ...recovery, replicationFactors: new Map(pending) } }];
}

function ledBy(leader: number, before: PartitionImage): PartitionImage {
  const leaderEpoch = leaderEpochFrom(before.leaderEpoch + epochsSkipped, isReadOnlyEpoch(before.leaderEpoch));
  const epochs = { leaderEpoch, uncleanEpoch: leaderEpoch, partitionEpoch: before.partitionEpoch + epochsSkipped };
  return { ...unplaced, replicas: [leader], isr: [leader], leader, ...epochs };
}

/**
 * What a survivor holds of a partition, as far as its own metadata tells:
 * - `in-sync`: every record that was acknowledged with acks=all while that metadata was current.
 * - `unsynced`: the same, unless the node lost power, because the topic is `buffered`.
 * - `behind`: its replica was not in sync, so acknowledged records after its end may be missing.
 * - `missing`: it had no replica, and the partition starts empty.
 */
export type SurvivingCopy = 'in-sync' | 'unsynced' | 'behind' | 'missing';

export function survivingCopy(topic: TopicImage, state: PartitionImage, nodeId: number, hasLog: boolean): SurvivingCopy {
  if (!hasLog) return 'missing';
  if (![...state.isr, ...state.elr].includes(nodeId)) return 'behind';
  return topic.settings.durability === 'buffered' ? 'unsynced' : 'in-sync';
}
