// Set operations and conversions for the partitions of a group's member. They come in three forms. `HeldPartitions` maps a topic
// ID and a partition to the member epoch in which the member received it. `Assignment` has only sorted partition numbers by topic
// ID. `NamedPartitions` adds the topic's name, for responses.

import type { TopicId } from '@millrace/protocol/ids';
import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { NamedPartitions, TopicPartitions } from '../../../model/groups/group-members.js';
import type { Assignment } from '../assignors/assignor.js';
import type { ClassicPartitions } from '../records/consumer-protocol.js';
import type { HeldPartitions } from '../records/modern-record.js';

export const noPartitions: ReadonlyMap<TopicId, never> = new Map<TopicId, never>();

export function holds(held: HeldPartitions, topicId: TopicId, partition: number): boolean {
  return held.get(topicId)?.has(partition) === true;
}

export function holdsAny(held: HeldPartitions, some: readonly TopicPartitions[]): boolean {
  return some.some(({ topicId, partitions }) => partitions.some((partition) => holds(held, topicId, partition)));
}

export function haveSamePartitions(some: HeldPartitions, others: HeldPartitions): boolean {
  if (some === others) return true;
  if (some.size !== others.size) return false;
  return [...some].every(([topicId, epochs]) => {
    const other = others.get(topicId);
    return other?.size === epochs.size && [...epochs.keys()].every((partition) => other.has(partition));
  });
}

export function addPartition(held: Map<TopicId, Map<number, number>>, topicId: TopicId, partition: number, epoch: number): void {
  held.set(topicId, (held.get(topicId) ?? new Map<number, number>()).set(partition, epoch));
}

export function unionOf(some: HeldPartitions, others: HeldPartitions): HeldPartitions {
  const union = new Map(some);
  for (const [topicId, epochs] of others) union.set(topicId, new Map([...(some.get(topicId) ?? []), ...epochs]));
  return union;
}

export function toAssignment(held: HeldPartitions): Assignment {
  return new Map(Array.from(held, ([topicId, epochs]) => [topicId, [...epochs.keys()].sort((a, b) => a - b)]));
}

export function withNames(cluster: GroupCluster, assignment: Assignment): readonly NamedPartitions[] {
  return Array.from(assignment, ([topicId, partitions]) => ({
    topic: cluster.topicById(topicId)?.name ?? '',
    topicId,
    partitions,
  }));
}

/** Resolves the topic names that a classic member uses, and drops the partitions that do not exist. */
export function withIds(cluster: GroupCluster, named: ClassicPartitions): readonly NamedPartitions[] {
  return named.flatMap(({ topic, partitions }) => {
    const found = cluster.topic(topic);
    if (found === undefined) return [];
    return [
      { topic, topicId: found.topicId, partitions: partitions.filter((each) => each >= 0 && each < found.partitionsCount) },
    ];
  });
}
