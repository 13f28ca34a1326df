import { type TopicId, topicIdBytes } from '../../model/ids.js';
import { crc32c } from '../../wire/records/crc32c.js';

/** Returns the shard that owns a partition. Must match recovery in native/src/storage/recovery/mod.rs. */
export function shardOf(topicId: TopicId, partition: number, shardsCount: number): number {
  return ((crc32c(topicIdBytes(topicId)) + partition) >>> 0) % shardsCount;
}
