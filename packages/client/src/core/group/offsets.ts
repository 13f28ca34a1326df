import { type TopicId, topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import type { TopicPartitions, GroupOffset as WireOffset } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aCount, aName, aString, checkArgument, checkOptions, required, rule } from '../arguments.js';
import { type Position, type Positions, positionShape } from '../consumer/positions.js';
import { type Context, withRetries } from '../context.js';
import { type Topic, withNames } from '../topic.js';

/** A consumer group's position in a partition. `offset` is the next offset to read: that of the last processed record plus 1. */
export interface GroupOffset<T = string> extends Partial<Position> {
  readonly topic: T;
  readonly partition: number;
  readonly offset: number;
}

/** The offsets of a consumer that is not a member of the group. */
export interface ConsumedOffsets {
  readonly groupId: string;
  /** The result of `consumer.positions()`, or a list. */
  readonly offsets: Positions | readonly GroupOffset<Topic>[];
}

/** Offsets that a transaction will send to one group. */
export interface PendingOffsets {
  readonly groupId: string;
  /** Set for a member of the group. The coordinator rejects the offsets if it has lost one of their partitions. */
  readonly memberId?: string | undefined;
  readonly memberEpoch?: number | undefined;
  readonly offsets: readonly Draft<WireOffset>[];
  onCommitted?(): void;
}

const someOffsets = rule('consumer.positions() or an array', (value) => value instanceof Map || Array.isArray(value));

/** Checks and copies the offsets. */
export function pendingOffsets(consumed: ConsumedOffsets, method = 'sendOffsets'): PendingOffsets {
  checkOptions(method, consumed, { groupId: required(aName), offsets: required(someOffsets) });
  const offsets = offsetList(method, consumed.offsets).map(({ topic, partition, topicId, offset, leaderEpoch }) => ({
    topic,
    partition,
    position: { topicId: topicId && topicIdBytes(topicId), offset, leaderEpoch },
  }));
  return { groupId: consumed.groupId, offsets };
}

/** Checks offsets that the application gave in either form. */
export function offsetList(method: string, offsets: ConsumedOffsets['offsets']): readonly GroupOffset[] {
  checkArgument(method, 'offsets', offsets, someOffsets);
  const list: readonly GroupOffset[] =
    'size' in offsets
      ? [...offsets].flatMap(([topic, partitions]) => [...partitions].map(([partition, at]) => ({ topic, partition, ...at })))
      : withNames(offsets);
  const shape = { ...positionShape, topicId: rule('a topic id', positionShape.topicId.test) };
  for (const each of list) checkOptions(method, each, { ...shape, topic: required(aString), partition: required(aCount) });
  return list;
}

/** Fetches a group's committed offsets, waiting for any open transaction that has offsets of the group. */
export async function fetchStableOffsets(
  context: Context,
  timeoutMs: number,
  groupId: string,
  only?: readonly Draft<TopicPartitions>[],
): Promise<Positions> {
  const attempt = (ms: number) => context.connection.call({ fetchOffsets: { groupId, topics: only } }, 'fetchOffsets', ms);
  const topics = new Map<string, Map<number, Position>>();
  for (const { topic, partition, position } of (await withRetries(context, timeoutMs, attempt)).offsets) {
    if (position === null) continue;
    const { topicId, offset, leaderEpoch } = position;
    const at = { topicId: topicIdOf(topicId) as TopicId, offset, leaderEpoch: leaderEpoch ?? undefined };
    topics.set(topic, (topics.get(topic) ?? new Map()).set(partition, at));
  }
  return topics;
}
