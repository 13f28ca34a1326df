import type { TopicId } from '../../../model/ids.js';

// Removes duplicates from requests. Otherwise, a small request that repeats one item a million times could produce a huge
// response.

export function distinct<T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}

export interface RequestedPartitions {
  readonly name: string;
  readonly topicId?: TopicId | undefined;
  readonly partitions: readonly number[];
}

/** Merges duplicate topics and removes duplicate partitions, preserving their order. */
export function distinctPartitions<T extends RequestedPartitions>(requested: readonly T[]): readonly T[] {
  const known = new Map<string, { readonly topic: T; readonly partitions: Set<number> }>();
  for (const topic of requested) {
    const key = `${topic.topicId} ${topic.name}`;
    const { partitions } = known.get(key) ?? { partitions: new Set() };
    for (const partition of topic.partitions) partitions.add(partition);
    known.set(key, { topic, partitions });
  }
  return Array.from(known.values(), ({ topic, partitions }) => ({ ...topic, partitions: [...partitions] }));
}

/** Returns a predicate that is true the first time it sees a partition. */
export function firstOccurrenceTracker(): (topic: string, partition: number) => boolean {
  const seen = new Map<string, Set<number>>();
  return (topic, partition) => {
    const partitions = seen.get(topic);
    if (partitions === undefined) seen.set(topic, new Set([partition]));
    else if (partitions.has(partition)) return false;
    else partitions.add(partition);
    return true;
  };
}
