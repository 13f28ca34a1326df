import { type TopicId, topicIdBytes } from '../../model/ids.js';
import { crc32c } from '../../wire/records/crc32c.js';

/** Maps a partition of one topic to its shard on a node with this many shards. */
export type TopicShards = (partition: number, shardsCount: number) => number;

/** Returns the shard that owns a partition. Must match recovery in native/src/storage/recovery/mod.rs. */
export function shardOf(topicId: TopicId, partition: number, shardsCount: number): number {
  return shardsOfTopic(topicId)(partition, shardsCount);
}

/** Like `shardOf`, for many partitions of one topic. The topic ID is hashed at most once. */
export function shardsOfTopic(topicId: TopicId): TopicShards {
  let hash: number | undefined;
  return (partition, shardsCount) => {
    hash ??= crc32c(topicIdBytes(topicId));
    return ((hash + partition) >>> 0) % shardsCount;
  };
}
