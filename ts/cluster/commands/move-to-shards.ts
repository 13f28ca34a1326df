// Decides on which shard of its node a replica belongs. publisher/shard-mover.ts then moves it there.

import { failed, ok, type Result } from '@millrace/common/result';
import type { ReplicaShard } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { driveOfReplica, shardsOfDrive } from '../../model/drives.js';
import type { ShardMove } from '../../model/shard-moves.js';
import { array, count, object, text, typed } from '../../rpc/schema.js';
import { homeShard, replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import type { Image } from '../metadata/image.js';
import type { ReplicaShardsSet } from '../metadata/records/generated/schema.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { once } from './command.js';
import { clientTopicOfName, type Decision, topicOfName } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

const shardMove = typed<ShardMove>({ topic: text, partition: count, nodeId: count, shard: count });

export const shardMoveCommands = { moveToShards: once(object({ moves: array(shardMove) }), moveToShards) };

/**
 * Records all of the moves or none. Internal topics cannot move, because a group or transaction coordinator runs on the shard
 * (data thread) that holds its partition.
 */
export function moveToShards(image: Image, { moves }: { readonly moves: readonly ShardMove[] }): Decision<undefined> {
  const changes = new PartitionChanges(image);
  const moved = new Map<string, ReplicaShardsSet>();
  for (const move of moves) {
    const { partition, nodeId, shard } = move;
    const topic = clientTopicOfName(image, move.topic);
    if (!topic.ok) return topic;
    const { topicId, partitions } = topic.value;
    const state = partitions[partition];
    const node = image.nodes.get(nodeId);
    const name = `${move.topic}-${partition}`;
    const refuse = (why: string) =>
      failed({
        error: 'invalid-assignment',
        message: `Cannot move ${name} to shard ${shard} of node ${nodeId}: ${why}.`,
      } as const);
    if (state === undefined) return refuse('the topic has no such partition');
    if (node === undefined || !state.replicas.includes(nodeId)) return refuse(`its replicas are on nodes [${state.replicas}]`);
    const range = shardsOfDrive(node, state.drives?.[nodeId]?.drive);
    const first = range.first;
    const last = range.first + range.count - 1;
    const owner = node.drives ? "the replica's drive" : 'the node';
    if (shard < first || shard > last)
      return refuse(last < first ? `${owner} is offline` : `${owner} has shards ${first} to ${last}`);
    const { [nodeId]: previous, ...others } = moved.get(name)?.shards ?? state.shards ?? {};
    const isDefault = shard === homeShard(shardsOfTopic(topicId), partition, range);
    if (isDefault ? previous === undefined : previous === shard) continue;
    moved.set(name, {
      type: 'replica-shards-set',
      topicId,
      partition,
      shards: isDefault ? others : { ...others, [nodeId]: shard },
    });
    changes.change({ topicId, partition }, (draft) => draft.renewLeaderEpoch());
  }
  const records: MetadataRecord[] = [...moved.values(), ...changes.records];
  return ok({ records, response: undefined });
}

/** The shard of every replica of the topic. */
export function describeShards(image: Image, name: string): Result<readonly ReplicaShard[], Failure> {
  const topic = topicOfName(image, name);
  if (!topic.ok) return topic;
  const shardOf = shardsOfTopic(topic.value.topicId);
  return ok(
    topic.value.partitions.flatMap((state, partition) =>
      state.replicas.map((nodeId) => {
        const node = image.nodes.get(nodeId);
        const drive = driveOfReplica(node, state)?.path;
        return { topic: name, partition, nodeId, shard: replicaShard(shardOf, partition, state, node), ...(drive && { drive }) };
      }),
    ),
  );
}
