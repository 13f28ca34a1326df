// The first step of every assignor: it groups the topics by their subscribers, so that the assignor can treat each such *pool* as
// one flat list of partitions. Say members A and B subscribe to `orders` and `users`, and B also to `audit`. That gives two
// pools: `audit` for B, and `orders` with `users` for A and B.
//
// The functions are generators that yield now and then, so that a large group does not block its thread.

import { appendTo } from '@millrace/common/collections';
import { isEndOfStep, type Stepwise } from '@millrace/common/stepwise';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { AssignorMember } from './assignor.js';

/** All topics that have the same subscribers. A group whose members subscribe alike has a single pool. */
export interface Pool {
  /** Partition counts, in order of the topic IDs. */
  readonly topics: Map<TopicId, number>;
  /** Ordered by topic, then by number. */
  readonly partitions: PartitionName[];
  /** The subscribers in order of their IDs, each with the ascending indexes of the partitions that it had before. */
  readonly subscribers: Map<AssignorMember, number[]>;
}

export const compareText = (a: string, b: string): number => (a < b ? -1 : Number(a > b));
export const byMemberId = (a: AssignorMember, b: AssignorMember): number => compareText(a.memberId, b.memberId);

/** Divides the subscribed topics into pools. Those with the fewest subscribers come first. */
export function* poolsOf(
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<TopicId, number>,
): Stepwise<readonly Pool[]> {
  const { alike, subscriptionsOf } = yield* indexSubscriptions(members);
  const pools = new Map<string, Pool>();
  const places = new Map<TopicId, Place>();
  for (const [topicId, subscriptions] of [...subscriptionsOf].sort(([a], [b]) => compareText(a, b))) {
    const count = partitionCounts.get(topicId) ?? 0;
    if (count === 0) continue;
    const key = subscriptions.join();
    const pool = pools.get(key) ?? emptyPool(subscriptions.flatMap((index) => alike[index] ?? []));
    if (isEndOfStep(pools.has(key) ? subscriptions.length : pool.subscribers.size)) yield;
    pools.set(key, pool);
    places.set(topicId, { pool, first: pool.partitions.length, count });
    pool.topics.set(topicId, count);
    for (let partition = 0; partition < count; partition++) pool.partitions.push({ topicId, partition });
  }
  for (const member of members) {
    addPrevious(member, places);
    if (isEndOfStep(member.assignment.size)) yield;
  }
  return [...pools.values()].sort((a, b) => a.subscribers.size - b.subscribers.size);
}

/** A topic's partitions are the `count` consecutive entries of `pool` that start at index `first`. */
interface Place {
  readonly pool: Pool;
  readonly first: number;
  readonly count: number;
}

/** Groups the members that share a `topics` array, and lists for each topic the indexes of the groups that subscribe to it. */
function* indexSubscriptions(members: readonly AssignorMember[]) {
  const byArray = Map.groupBy(members, ({ topics }) => topics);
  const subscriptionsOf = new Map<TopicId, number[]>();
  for (const [index, topics] of [...byArray.keys()].entries()) {
    for (const topicId of topics) appendTo(subscriptionsOf, topicId, index);
    if (isEndOfStep(topics.length)) yield;
  }
  return { alike: [...byArray.values()], subscriptionsOf };
}

function emptyPool(subscribers: AssignorMember[]): Pool {
  return { topics: new Map(), partitions: [], subscribers: new Map(subscribers.sort(byMemberId).map((member) => [member, []])) };
}

function addPrevious(member: AssignorMember, places: ReadonlyMap<TopicId, Place>): void {
  for (const [topicId, partitions] of [...member.assignment].sort(([a], [b]) => compareText(a, b))) {
    const place = places.get(topicId);
    const previous = place?.pool.subscribers.get(member);
    if (place === undefined || previous === undefined) continue;
    for (const partition of partitions) if (partition < place.count) previous.push(place.first + partition);
  }
}
