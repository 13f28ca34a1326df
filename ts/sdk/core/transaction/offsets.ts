import { type TopicId, topicIdBytes, topicIdOf } from '../../../model/ids.js';
import type { GroupOffset as WireOffset } from '../../../wire/proto/generated/messages.js';
import type { Draft } from '../../../wire/proto/messages.js';
import { aCount, aString, checkOptions, required, rule } from '../arguments.js';
import { type Position, type Positions, positionShape } from '../consumer/positions.js';
import { type Context, withRetries } from '../context.js';
import { aName } from './options.js';

/** A consumer group's position in a partition. `offset` is the next offset to read: that of the last processed record plus 1. */
export interface GroupOffset extends Partial<Position> {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

export interface ConsumedOffsets {
  readonly groupId: string;
  /** The result of `consumer.positions()`, or a list. */
  readonly offsets: Positions | readonly GroupOffset[];
}

const someOffsets = rule('consumer.positions() or an array', (value) => value instanceof Map || Array.isArray(value));

/** Checks and copies the offsets. */
export function wireOffsets(consumed: ConsumedOffsets): readonly Draft<WireOffset>[] {
  checkOptions('sendOffsets', consumed, { groupId: required(aName), offsets: required(someOffsets) });
  const { offsets } = consumed;
  const list: readonly GroupOffset[] =
    'size' in offsets
      ? [...offsets].flatMap(([topic, partitions]) => [...partitions].map(([partition, at]) => ({ topic, partition, ...at })))
      : offsets;
  const shape = { ...positionShape, topicId: rule('a topic id', positionShape.topicId.test) };
  return list.map((each) => {
    checkOptions('sendOffsets', each, { ...shape, topic: required(aString), partition: required(aCount) });
    const { topic, partition, topicId, offset, leaderEpoch } = each;
    return { topic, partition, position: { topicId: topicId && topicIdBytes(topicId), offset, leaderEpoch } };
  });
}

/** Fetches a group's committed offsets, waiting for any open transaction that has offsets of the group. */
export async function fetchStableOffsets(context: Context, timeoutMs: number, groupId: string): Promise<Positions> {
  const attempt = (ms: number) => context.connection.call({ fetchOffsets: { groupId } }, 'fetchOffsets', ms);
  const topics = new Map<string, Map<number, Position>>();
  for (const { topic, partition, position } of (await withRetries(context, timeoutMs, attempt)).offsets) {
    if (position === null) continue;
    const { topicId, offset, leaderEpoch } = position;
    const at = { topicId: topicIdOf(topicId) as TopicId, offset, leaderEpoch: leaderEpoch ?? undefined };
    topics.set(topic, (topics.get(topic) ?? new Map()).set(partition, at));
  }
  return topics;
}
