// Computes the partition assignments of one node's shards from the metadata image. Pure: the same deltas always produce the
// same assignments.

import { appendTo } from '@millrace/common/collections';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostedPartition, ShardAssignment } from '../../model/assignment.js';
import { areSameSettings, compactionOf, keyIndexOf, tieringOf } from '../../model/config/topic-settings.js';
import { shardsOfDrive } from '../../model/drives.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import { localShards, type NodeLayout } from './layout.js';

/** Assigns every partition that has a replica on the node. Used at startup, when every shard gets an assignment. */
export function assignAll(image: Image, layout: NodeLayout): readonly ShardAssignment[] {
  const builder = new AssignmentBuilder(layout);
  for (const topicId of image.topics.keys()) builder.diff(topicId, undefined, image);
  const assigned = new Map(builder.finish().map((assignment) => [assignment.shard, assignment]));
  // While a replica's drive is absent, a copy on another drive may be all that is left of it.
  const isSettled = ({ replicas, drives }: PartitionImage) =>
    replicas.length > 0 && (!replicas.includes(layout.nodeId) || shardsOfDrive(layout, drives?.[layout.nodeId]?.drive).count > 0);
  const placed = [...image.topics.values()].filter(({ partitions }) => partitions.every(isSettled));
  const knownTopics = [...image.deleted.keys(), ...placed.map(({ topicId }) => topicId)];
  return Array.from({ length: layout.shardsCount }, (_, shard) => {
    return { shard, host: assigned.get(shard)?.host ?? [], remove: [], knownTopics };
  });
}

export function assignChanges(
  before: Image,
  after: Image,
  touched: Iterable<TopicId>,
  layout: NodeLayout,
): readonly ShardAssignment[] {
  const builder = new AssignmentBuilder(layout);
  for (const topicId of touched) builder.diff(topicId, before, after);
  return builder.finish();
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
 * Sorts assignments that were computed before replicas changed their shards. `arrivals` has their new shards by
 * `partitionIdKey`. Every shard gets an assignment, even if it is empty.
 */
export function regroup(
  assignments: readonly ShardAssignment[],
  { shardsCount }: NodeLayout,
  arrivals: ReadonlyMap<string, number> = new Map(),
): readonly ShardAssignment[] {
  const shards = Array.from({ length: shardsCount }, (): ShardChanges => ({ host: [], remove: [] }));
  for (const { shard, host, remove } of assignments) {
    const changesFor = (name: PartitionName) => shards[arrivals.get(partitionIdKey(name)) ?? shard];
    for (const hosted of host) changesFor(hosted)?.host.push(hosted);
    for (const name of remove) changesFor(name)?.remove.push(name);
  }
  return shards.map((changes, shard) => ({ shard, ...changes }));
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

function areSame(a: LogSettings, b: LogSettings): boolean {
  return (
    areSameSettings(a.settings, b.settings) &&
    a.keyIndex === b.keyIndex &&
    JSON.stringify([a.compaction, a.tiering]) === JSON.stringify([b.compaction, b.tiering])
  );
}

interface ShardChanges {
  readonly host: HostedPartition[];
  readonly remove: PartitionName[];
}

class AssignmentBuilder {
  readonly #layout: NodeLayout;
  readonly #shards = new Map<number, ShardChanges>();

  constructor(layout: NodeLayout) {
    this.#layout = layout;
  }

  finish(): readonly ShardAssignment[] {
    return [...this.#shards]
      .filter(([shard]) => shard < this.#layout.shardsCount)
      .sort(([a], [b]) => a - b)
      .map(([shard, lists]) => ({ shard, ...lists }));
  }

  diff(topicId: TopicId, oldImage: Image | undefined, image: Image): void {
    const before = oldImage?.topics.get(topicId);
    const after = image.topics.get(topicId);
    const old = oldImage && before && logSettingsOf(oldImage, before);
    const wanted = after && logSettingsOf(image, after);
    const isReconfigured = old !== undefined && wanted !== undefined && !areSame(old, wanted);
    const count = Math.max(before?.partitions.length ?? 0, after?.partitions.length ?? 0);
    for (let partition = 0; partition < count; partition++) {
      const previous = this.#ifHostedHere(before?.partitions[partition]);
      const current = this.#ifHostedHere(after?.partitions[partition]);
      if (wanted !== undefined && current !== undefined) {
        if (isReconfigured || previous === undefined || this.#driveOf(previous) !== this.#driveOf(current)) {
          this.#changesFor(topicId, partition, current).host.push({ topicId, partition, ...wanted });
        }
      } else if (previous !== undefined) {
        this.#changesFor(topicId, partition, previous).remove.push({ topicId, partition });
      }
    }
  }

  #ifHostedHere(state: PartitionImage | undefined): PartitionImage | undefined {
    return state?.replicas.includes(this.#layout.nodeId) ? state : undefined;
  }

  #driveOf({ drives }: PartitionImage): number | undefined {
    return drives?.[this.#layout.nodeId]?.drive;
  }

  #changesFor(topicId: TopicId, partition: number, state: PartitionImage): ShardChanges {
    const shard = localShards(this.#layout, topicId).current(partition, state);
    const known = this.#shards.get(shard);
    if (known !== undefined) return known;
    const lists: ShardChanges = { host: [], remove: [] };
    this.#shards.set(shard, lists);
    return lists;
  }
}
