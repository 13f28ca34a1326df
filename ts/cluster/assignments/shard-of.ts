// Maps a partition to a shard, which is the store of one of a node's data threads. Every node computes this from the metadata
// alone, so it also knows which shard of another node to connect to.
//
// The *default shard* is (CRC-32C of the topic ID + partition) modulo the number of shards. With a hash of 6 and 4 shards,
// partitions 0, 1 and 2 are on shards 2, 3 and 0. On a node with several drives, each drive owns a range of shards, and the
// formula applies within that range. The metadata can override the default for a single replica.

import { type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { type ReplicaDrives, type ShardLayout, type ShardRange, shardsOfDrive } from '../../model/drives.js';
import type { ReplicaShards } from '../../model/shard-moves.js';

/** Maps a partition of one topic to its shard on a node with this many shards. */
export type TopicShards = (partition: number, shardsCount: number) => number;

/** Returns a partition's default shard. Must match recovery in native/src/storage/recovery/mod.rs. */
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

/**
 * The shard that the metadata gives a node's replica. A move to a shard that the replica's drive no longer has does not count.
 */
export function replicaShard(
  defaultShard: TopicShards,
  partition: number,
  { shards, drives }: { readonly shards?: ReplicaShards; readonly drives?: ReplicaDrives },
  node: ShardLayout | undefined,
): number {
  if (node === undefined) return 0;
  const range = shardsOfDrive(node, drives?.[node.nodeId]?.drive);
  const moved = shards?.[node.nodeId] ?? -1;
  return moved >= range.first && moved < range.first + range.count ? moved : homeShard(defaultShard, partition, range);
}

/**
 * The partition's default shard within one drive's range of shards. A drive that was not opened has an empty range, and the
 * result is then a number that no shard has.
 */
export function homeShard(defaultShard: TopicShards, partition: number, { first, count }: ShardRange): number {
  return count === 0 ? first : first + defaultShard(partition, count);
}
