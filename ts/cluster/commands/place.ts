// Gives new partitions their replicas and first leader, when a topic is created or gains partitions. It checks the partition
// count, the replication factor, any manual assignment and the limit of replicas per node. Without a manual assignment, spread.ts
// chooses the nodes.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Assignments } from '../../model/config/topic-changes.js';
import { isReadOnlyTopic, leaderEpochFrom } from '../../model/read-only.js';
import {
  type Image,
  type PartitionImage,
  stayingNodes,
  type TopicImage,
  topicPartitionsMax,
  unplaced,
} from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import type { ClusterDefaults } from './decision.js';
import { spreadReplicas } from './spread.js';

/** Validates a manual assignment of replicas to `added` new partitions, and returns the failure, if any. */
function assignmentsError(image: Image, assignments: Assignments, added: number, replicationFactor: number): Failure | undefined {
  const error = 'invalid-assignment';
  if (assignments.length !== added)
    return {
      error,
      message: `Attempted to add ${added} additional partition(s), but ${assignments.length} assignment(s) were specified.`,
    };
  for (const [partition, replicas] of assignments.entries()) {
    const problem = replicasProblem(image, partition, replicas, replicationFactor);
    if (problem !== undefined) return { error, message: `The manual partition assignment includes ${problem}.` };
  }
  return undefined;
}

function replicasProblem(
  { nodes }: Image,
  partition: number,
  replicas: readonly number[],
  replicationFactor: number,
): string | undefined {
  if (replicas.length === 0) return `an empty replica list for partition ${partition}`;
  const unknown = replicas.find((nodeId) => !nodes.has(nodeId));
  if (unknown !== undefined) return `broker ${unknown} for partition ${partition}, but no such broker is registered`;
  const leaving = replicas.find((nodeId) => nodes.get(nodeId)?.departure !== undefined);
  if (leaving !== undefined) return `broker ${leaving} for partition ${partition}, but that broker is leaving the cluster`;
  const repeated = replicas.find((nodeId, index) => replicas.indexOf(nodeId) < index);
  if (repeated !== undefined) return `the broker ${repeated} more than once for partition ${partition}`;
  if (replicas.length !== replicationFactor)
    return `${replicas.length} replica(s) for partition ${partition}, but the other partitions have ${replicationFactor}`;
  if (replicas.every((nodeId) => nodes.get(nodeId)?.state === 'fenced')) return `only fenced brokers for partition ${partition}`;
  return undefined;
}

export interface Placement {
  /** The topic's number of partitions after the change. */
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The replicas of the new partitions, if the client chose them. */
  readonly assignments?: Assignments | undefined;
}

/** Places a topic's new partitions, and returns the record that gives them their replicas and leaders. */
export function placePartitions(
  image: Image,
  topic: Pick<TopicImage, 'topicId' | 'name' | 'configs' | 'partitions'>,
  { partitions, replicationFactor, assignments }: Placement,
  { partitionsMax }: ClusterDefaults,
): Result<MetadataRecord, Failure> {
  const first = topic.partitions.length;
  const added = partitions - first;
  const invalid =
    countError(first, partitions) ??
    (assignments && assignmentsError(image, assignments, added, replicationFactor)) ??
    factorError(image, replicationFactor) ??
    // Bounds the work below. The exact limit is checked once the replicas are known.
    (added * replicationFactor > partitionsMax * image.nodes.size ? tooMany(image, added, partitionsMax) : undefined);
  if (invalid !== undefined) return failed(invalid);
  const replicas = assignments ?? spreadReplicas(image, topic, added, replicationFactor);
  if (exceedsLimit(image, replicas, partitionsMax)) return failed(tooMany(image, added, partitionsMax));
  const isReadOnly = isReadOnlyTopic(topic);
  const changes = replicas.map((nodes, index) => ({ partition: first + index, state: initialState(image, nodes, isReadOnly) }));
  return ok({ type: 'partitions-changed', topicId: topic.topicId, changes });
}

function countError(currentCount: number, targetCount: number): Failure | undefined {
  const error = 'invalid-partitions';
  if (!Number.isInteger(targetCount) || targetCount < 1)
    return { error, message: `Number of partitions must be larger than 0, not ${targetCount}.` };
  if (targetCount <= currentCount)
    return { error, message: `Topic already has ${currentCount} partition(s). The number of partitions can only be increased.` };
  if (targetCount > topicPartitionsMax)
    return { error, message: `Number of partitions must be at most ${topicPartitionsMax}, whatever partitions-max allows.` };
  return undefined;
}

function factorError({ nodes }: Image, replicationFactor: number): Failure | undefined {
  const error = 'invalid-replication-factor';
  if (!Number.isInteger(replicationFactor) || replicationFactor < 1)
    return { error, message: 'Replication factor must be larger than 0.' };
  const unreachable = `The target replication factor of ${replicationFactor} cannot be reached because`;
  if (replicationFactor > nodes.size) return { error, message: `${unreachable} only ${nodes.size} broker(s) are registered.` };
  const staying = stayingNodes({ nodes });
  if (replicationFactor > staying.length)
    return { error, message: `${unreachable} only ${staying.length} broker(s) are not leaving the cluster.` };
  if (staying.every(({ state }) => state === 'fenced'))
    return { error, message: `${unreachable} all brokers are currently fenced.` };
  return undefined;
}

export function replicasOn({ loads }: Image, nodeId: number): number {
  return loads.get(nodeId)?.replicas.reduce((sum, count) => sum + count, 0) ?? 0;
}

function exceedsLimit(image: Image, assignments: Assignments, partitionsMax: number): boolean {
  const counts = new Map<number, number>();
  for (const nodeId of assignments.flat()) counts.set(nodeId, (counts.get(nodeId) ?? replicasOn(image, nodeId)) + 1);
  return [...counts.values()].some((count) => count > partitionsMax);
}

function tooMany(image: Image, added: number, partitionsMax: number): Failure {
  return {
    error: 'invalid-partitions',
    message: `Cannot add ${added} partition(s) to the existing ${image.partitionsCount}: the broker setting partitions-max allows ${partitionsMax} replicas on each node.`,
  };
}

/** Replicas on nodes that are not active start outside the ISR. A stopping node leads only if no replica is active. */
function initialState({ nodes }: Image, replicas: readonly number[], isReadOnly: boolean): PartitionImage {
  const active = replicas.filter((nodeId) => nodes.get(nodeId)?.state === 'active');
  const isr = active.length > 0 ? active : replicas.filter((nodeId) => nodes.get(nodeId)?.state === 'stopping').slice(0, 1);
  const [leader = unplaced.leader] = isr;
  return { ...unplaced, replicas, isr, leader, leaderEpoch: leaderEpochFrom(0, isReadOnly), partitionEpoch: 1 };
}
