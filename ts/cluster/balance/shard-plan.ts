// Plans how to even out the replicas over the shards (data threads) within each node. A shard move stays on its drive, so it
// copies no data. This file only proposes moves: the command in ../commands/move-to-shards.ts records them.

import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { isOffline, shardsOfDrive } from '../../model/drives.js';
import { type ShardMove, shardMovesMax } from '../../model/shard-moves.js';
import { replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import { cheapest } from '../commands/tally.js';
import type { Image } from '../metadata/image.js';

interface Shard {
  readonly shard: number;
  count: number;
  /** The partitions on this shard, by topic name. */
  readonly partitions: Map<string, number[]>;
}

/**
 * Plans the fewest moves after which the replica counts of the shards of each drive differ by at most one. Internal topics
 * cannot move, and are not counted.
 */
export function planShardMoves(image: Image): readonly ShardMove[] {
  const moves: ShardMove[] = [];
  for (const { nodeId, shards } of shardsByDrive(image)) {
    while (moves.length < shardMovesMax) {
      const from = cheapest(shards, [({ count }) => -count]);
      const to = cheapest(shards, [({ count }) => count]);
      if (from.count - to.count <= 1) break;
      // The topic that is most concentrated on the full shard goes first, which also spreads each topic's traffic.
      const surplusOf = (topic: string) => (from.partitions.get(topic)?.length ?? 0) - (to.partitions.get(topic)?.length ?? 0);
      const topic = cheapest([...from.partitions.keys()], [(name) => -surplusOf(name)]);
      const partition = from.partitions.get(topic)?.pop() ?? 0;
      from.count -= 1;
      add(to, topic, partition);
      moves.push({ topic, partition, nodeId, shard: to.shard });
    }
  }
  return moves;
}

function shardsByDrive(image: Image): readonly { readonly nodeId: number; readonly shards: readonly Shard[] }[] {
  return [...shardsByNode(image)].flatMap(([nodeId, shards]) => {
    const node = image.nodes.get(nodeId);
    const ranges = node?.drives?.filter((drive) => !isOffline(drive)).map(({ id }) => shardsOfDrive(node, id));
    return ranges?.map(({ first, count }) => ({ nodeId, shards: shards.slice(first, first + count) })) ?? [{ nodeId, shards }];
  });
}

function shardsByNode({ nodes, topics }: Image): ReadonlyMap<number, readonly Shard[]> {
  const byNode = new Map<number, readonly Shard[]>();
  for (const { nodeId, state, shardsCount: length } of nodes.values())
    if (state === 'active')
      byNode.set(
        nodeId,
        Array.from({ length }, (_, shard) => ({ shard, count: 0, partitions: new Map() })),
      );
  for (const { name, topicId, partitions } of topics.values()) {
    if (isInternalTopic(name)) continue;
    const shardOf = shardsOfTopic(topicId);
    for (const [partition, state] of partitions.entries()) {
      for (const nodeId of state.replicas) {
        const shard = byNode.get(nodeId)?.[replicaShard(shardOf, partition, state, nodes.get(nodeId))];
        if (shard !== undefined) add(shard, name, partition);
      }
    }
  }
  return byNode;
}

function add(shard: Shard, topic: string, partition: number): void {
  shard.count += 1;
  if (shard.partitions.get(topic)?.push(partition) === undefined) shard.partitions.set(topic, [partition]);
}
