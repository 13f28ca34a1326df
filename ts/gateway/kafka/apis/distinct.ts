import { isEndOfStep, mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';

// Removes duplicates from requests. Otherwise, a small request that repeats one item a million times could produce a huge
// response.

export interface Distinct<T> {
  /** The last item with each key, in the order in which the keys first occur. */
  readonly items: readonly T[];
  /** The keys that occur more than once. */
  readonly duplicates: ReadonlySet<string>;
}

export function* distinct<T>(items: readonly T[], keyOf: (item: T) => string): Stepwise<Distinct<T>> {
  const byKey = new Map<string, T>();
  const duplicates = new Set<string>();
  for (const item of items) {
    const key = keyOf(item);
    if (byKey.has(key)) duplicates.add(key);
    byKey.set(key, item);
    if (isEndOfStep()) yield;
  }
  return { items: [...byKey.values()], duplicates };
}

export interface RequestedPartitions {
  readonly name: string;
  readonly topicId?: TopicId | undefined;
  readonly partitions: readonly number[];
}

/** Merges duplicate topics and removes duplicate partitions, preserving their order. */
export function* distinctPartitions<Item, T extends RequestedPartitions>(
  items: readonly Item[],
  topicOf: (item: Item) => T,
): Stepwise<readonly T[]> {
  const known = new Map<string, { readonly topic: T; readonly partitions: Set<number> }>();
  yield* mapNested(items, (item) => {
    const topic = topicOf(item);
    const key = `${topic.topicId} ${topic.name}`;
    const { partitions } = known.get(key) ?? { partitions: new Set() };
    known.set(key, { topic, partitions });
    return mapStepwise(topic.partitions, (partition) => void partitions.add(partition));
  });
  return yield* mapStepwise(known.values(), ({ topic, partitions }) => ({ ...topic, partitions: [...partitions] }));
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
