import type { TopicId } from '@millrace/protocol/ids';
import type { PartitionImage } from '../metadata/image.js';
import { replicaShard, shardsOfTopic } from './shard-of.js';

/** Where a replica is in this run, if it has ever left its default shard. */
export interface Location {
  readonly shard: number;
  /** The replica is leaving `shard`. */
  readonly isMoving: boolean;
}

export interface NodeLayout {
  readonly nodeId: number;
  readonly shardsCount: number;
  /** By topic and partition. publisher/shard-mover.ts keeps it current. */
  readonly locations?: ReadonlyMap<TopicId, ReadonlyMap<number, Location>>;
}

/** The shards of one topic's replicas on this node. */
export interface LocalShards {
  /** The shard that holds the replica, or would create it. */
  current(partition: number): number;
  /** The shard that the metadata gives it. */
  wanted(partition: number, state: PartitionImage): number;
  /** Other nodes look for a replica on its wanted shard, so it gets a role and a route only while this is true. */
  isInPlace(partition: number, state: PartitionImage): boolean;
}

export function localShards(layout: NodeLayout, topicId: TopicId): LocalShards {
  const shardOf = shardsOfTopic(topicId);
  const locations = layout.locations?.get(topicId);
  const current = (partition: number) => locations?.get(partition)?.shard ?? shardOf(partition, layout.shardsCount);
  const wanted = (partition: number, state: PartitionImage) => replicaShard(shardOf, partition, state, layout);
  const isInPlace = (partition: number, state: PartitionImage) =>
    locations?.get(partition)?.isMoving !== true && current(partition) === wanted(partition, state);
  return { current, wanted, isInPlace };
}
