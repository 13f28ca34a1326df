import type { TopicId } from '@millrace/protocol/ids';
import type { ReplicaShards } from '../../../model/shard-moves.js';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Sets the shards of one partition's replicas. Later changes to the partition keep them for the nodes that remain replicas.
 * Layout: topic ID (16 bytes) · partition u32 · count u32 · node ID u32 and shard u16 per replica.
 */
export interface ReplicaShardsSet {
  readonly type: 'replica-shards-set';
  readonly topicId: TopicId;
  readonly partition: number;
  readonly shards: ReplicaShards;
}

export const replicaShardsSet: Kind<ReplicaShardsSet> = {
  kind: 21,
  encode({ topicId, partition, shards }, fields) {
    encodeTopicId(topicId, fields);
    const entries = Object.entries(shards);
    fields.u32(partition).u32(entries.length);
    for (const [nodeId, shard] of entries) fields.u32(Number(nodeId)).u16(shard);
  },
  decode(fields) {
    const [topicId, partition] = [decodeTopicId(fields), fields.u32()];
    const shards = Object.fromEntries(fields.list(() => [fields.u32(), fields.u16()] as const));
    return { type: 'replica-shards-set', topicId, partition, shards };
  },
};
