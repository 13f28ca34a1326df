// Tells which of this node's shards (its data threads' stores) holds a replica now, and which should hold it.
//
// The two differ while a replica moves. Say a replica is on shard 0, and the metadata gives it shard 2. Until
// publisher/shard-mover.ts has moved it, `current` is 0 and `wanted` is 2. Recovery opens every replica on its default shard
// (shard-of.ts), so the same happens again after each restart.

import type { TopicId } from '@millrace/protocol/ids';
import { type ShardLayout, shardsOfDrive } from '../../model/drives.js';
import type { PartitionImage } from '../metadata/image.js';
import { homeShard, replicaShard, shardsOfTopic } from './shard-of.js';

/** Where a replica is in this run, if it has ever left its default shard. */
export interface Location {
  readonly shard: number;
  /** The replica is leaving `shard`. */
  readonly isMoving: boolean;
  /** The drive that the metadata gave the replica at the time. The location is void once the metadata names another. */
  readonly drive?: number | undefined;
}

export interface NodeLayout extends ShardLayout {
  /** By topic and partition. publisher/shard-mover.ts keeps it current. */
  readonly locations?: ReadonlyMap<TopicId, ReadonlyMap<number, Location>>;
}

/** The shards of one topic's replicas on this node. A replica on a drive that was not opened has the number `shardsCount`. */
export interface LocalShards {
  /** The shard that holds the replica, or would create it. For a replica that was removed, pass its last state. */
  current(partition: number, state: PartitionImage | undefined): number;
  /** The shard that the metadata gives it. */
  wanted(partition: number, state: PartitionImage): number;
  /** Other nodes look for a replica on its wanted shard, so it gets a role and a route only while this is true. */
  isInPlace(partition: number, state: PartitionImage): boolean;
}

export function localShards(layout: NodeLayout, topicId: TopicId): LocalShards {
  const shardOf = shardsOfTopic(topicId);
  const locations = layout.locations?.get(topicId);
  const current = (partition: number, state: PartitionImage | undefined) => {
    const location = locations?.get(partition);
    const drive = state?.drives?.[layout.nodeId]?.drive;
    const isValid = location !== undefined && (location.isMoving || drive === undefined || location.drive === drive);
    return isValid ? location.shard : homeShard(shardOf, partition, shardsOfDrive(layout, drive));
  };
  const wanted = (partition: number, state: PartitionImage) => replicaShard(shardOf, partition, state, layout);
  const isInPlace = (partition: number, state: PartitionImage) =>
    locations?.get(partition)?.isMoving !== true && current(partition, state) === wanted(partition, state);
  return { current, wanted, isInPlace };
}
