// Computes the partition assignments of one node's shards from the metadata image. Pure: the same deltas always produce the
// same assignments.
//
// A *shard* is one data thread's part of the node's storage, and the *image* is the cluster's metadata in memory. An *assignment*
// tells one shard which replicas to create or reconfigure (`host`), and which to delete (`remove`). publisher/publisher.ts sends
// them.

import { isDeepStrictEqual } from 'node:util';
import { appendTo } from '@millrace/common/collections';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostedPartition, ShardAssignment } from '../../model/assignment.js';
import { compactionOf, keyIndexOf, tieringOf } from '../../model/config/topic-settings.js';
import { shardsOfDrive } from '../../model/drives.js';
import { emptyImage, type Image, type PartitionImage, type TopicImage } from '../metadata/image.js';
import { localShards, type NodeLayout } from './layout.js';

/** Assigns every partition that has a replica on the node. Used at startup, when every shard gets an assignment. */
export function assignAll(image: Image, layout: NodeLayout): readonly ShardAssignment[] {
  const assigned = new Map(assignChanges(emptyImage, image, image.topics.keys(), layout).map((each) => [each.shard, each]));
  // A shard deletes the replicas of `knownTopics` that its `host` does not list. So a topic is left out of that list while one of
  // its replicas belongs on a drive that this node has not opened: a copy on another drive may be all that is left of it.
  const isSettled = ({ replicas, drives }: PartitionImage) =>
    replicas.length > 0 && (!replicas.includes(layout.nodeId) || shardsOfDrive(layout, drives?.[layout.nodeId]?.drive).count > 0);
  const placed = [...image.topics.values()].filter(({ partitions }) => partitions.every(isSettled));
  const knownTopics = [...image.deleted.keys(), ...placed.map(({ topicId }) => topicId)];
  return Array.from({ length: layout.shardsCount }, (_, shard) => {
    return { shard, host: assigned.get(shard)?.host ?? [], remove: [], knownTopics };
  });
}

/** Compares the `touched` topics in two images, and returns an assignment for each shard that has work to do. */
export function assignChanges(
  before: Image,
  after: Image,
  touched: Iterable<TopicId>,
  layout: NodeLayout,
): readonly ShardAssignment[] {
  const { nodeId } = layout;
  const shards = emptyAssignments(layout);
  const ifHostedHere = (state: PartitionImage | undefined) => (state?.replicas.includes(nodeId) ? state : undefined);
  for (const topicId of touched) {
    const oldTopic = before.topics.get(topicId);
    const topic = after.topics.get(topicId);
    const old = oldTopic && logSettingsOf(before, oldTopic);
    const wanted = topic && logSettingsOf(after, topic);
    const isReconfigured = old !== undefined && wanted !== undefined && !isDeepStrictEqual(old, wanted);
    const local = localShards(layout, topicId);
    const count = Math.max(oldTopic?.partitions.length ?? 0, topic?.partitions.length ?? 0);
    for (let partition = 0; partition < count; partition++) {
      const previous = ifHostedHere(oldTopic?.partitions[partition]);
      const current = ifHostedHere(topic?.partitions[partition]);
      if (wanted !== undefined && current !== undefined) {
        if (isReconfigured || previous === undefined || previous.drives?.[nodeId]?.drive !== current.drives?.[nodeId]?.drive)
          shards[local.current(partition, current)]?.host.push({ topicId, partition, ...wanted });
      } else if (previous !== undefined) {
        shards[local.current(partition, previous)]?.remove.push({ topicId, partition });
      }
    }
  }
  return shards.filter(({ host, remove }) => host.length + remove.length > 0);
}

/** Assigns the named partitions again with their current metadata, skipping any that the node no longer has. */
export function assignAgain(image: Image, names: Iterable<PartitionName>, layout: NodeLayout): readonly ShardAssignment[] {
  const shards = new Map<number, HostedPartition[]>();
  for (const { topicId, partition } of names) {
    const topic = image.topics.get(topicId);
    const placement = topic?.partitions[partition];
    if (topic === undefined || placement?.replicas.includes(layout.nodeId) !== true) continue;
    const shard = localShards(layout, topicId).current(partition, placement);
    if (shard < layout.shardsCount) appendTo(shards, shard, hostedPartition(image, topic, partition));
  }
  return [...shards].map(([shard, host]) => ({ shard, host, remove: [] }));
}

/**
 * Redistributes assignments that were computed before some replicas moved to other shards. `arrivals` has those replicas' new
 * shards, by `partitionIdKey`. Every shard gets an assignment, even if it is empty.
 */
export function regroup(
  assignments: readonly ShardAssignment[],
  layout: NodeLayout,
  arrivals: ReadonlyMap<string, number> = new Map(),
): readonly ShardAssignment[] {
  const shards = emptyAssignments(layout);
  for (const { shard, host, remove } of assignments) {
    const changesFor = (name: PartitionName) => shards[arrivals.get(partitionIdKey(name)) ?? shard];
    for (const hosted of host) changesFor(hosted)?.host.push(hosted);
    for (const name of remove) changesFor(name)?.remove.push(name);
  }
  return shards;
}

export function hostedPartition(image: Image, topic: TopicImage, partition: number): HostedPartition {
  return { topicId: topic.topicId, partition, ...logSettingsOf(image, topic) };
}

type LogSettings = Pick<HostedPartition, 'settings' | 'compaction' | 'tiering' | 'keyIndex'>;

function logSettingsOf({ topicDefaults }: Image, topic: TopicImage): LogSettings {
  const { settings, configs } = topic;
  const keyIndex = keyIndexOf(topic);
  const compaction = compactionOf(configs, topicDefaults);
  const tiering = tieringOf(configs, topicDefaults);
  return { settings, ...(compaction && { compaction }), ...(tiering && { tiering }), ...(keyIndex && { keyIndex }) };
}

/** One for each shard. A replica on a drive that was not opened has a shard number beyond these, and is assigned nowhere. */
function emptyAssignments({ shardsCount }: NodeLayout): { shard: number; host: HostedPartition[]; remove: PartitionName[] }[] {
  return Array.from({ length: shardsCount }, (_, shard) => ({ shard, host: [], remove: [] }));
}
