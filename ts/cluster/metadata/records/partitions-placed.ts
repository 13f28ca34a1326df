import type { TopicId } from '@millrace/protocol/ids';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/** A partition's leader and leader epoch. */
interface Placement {
  /** 0 if the partition has no leader because the topic was created offline. */
  readonly leader: number;
  readonly leaderEpoch: number;
}

/**
 * Gives a topic's partitions, starting at `first`, one replica each. Only releases without replication wrote this record.
 * Layout: topic ID (16 bytes) · first u32 · count u32 · leader u32 and leader epoch u32 per partition.
 */
export interface PartitionsPlaced {
  readonly type: 'partitions-placed';
  readonly topicId: TopicId;
  readonly first: number;
  readonly placements: readonly Placement[];
}

export const partitionsPlaced: Kind<PartitionsPlaced> = {
  kind: 6,
  encode({ topicId, first, placements }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(first).u32(placements.length);
    for (const { leader, leaderEpoch } of placements) fields.u32(leader).u32(leaderEpoch);
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const first = fields.u32();
    const placements = fields.list(() => ({ leader: fields.u32(), leaderEpoch: fields.u32() }));
    return { type: 'partitions-placed', topicId, first, placements };
  },
};
