// Decides which drive holds each replica on a node that has several (docs/internals/drives.md#placing-a-replica).
//
// A partition has one default shard on each drive, so the choice of a drive is also that of a shard. With four drives of four
// shards, round-robin would put partitions 0, 4, 8 and 12 on one shard, and leave 12 of the 16 shards idle.
//
// The controller applies these rules after every command, so no other command needs to know about drives:
//
//   1. A new replica goes to the drive where its default shard holds the fewest replicas of its topic. Drives that already
//      hold more than their share are left out.
//   2. A replica on a working drive that is being drained gets a target drive, to which its node copies it.
//   3. A replica on a drive that was removed, or that is offline and being drained, starts again, empty, on another drive. This
//      waits until a working replica leads the partition, because until then the drive may hold the only copy of some records.

import { appendTo } from '@millrace/common/collections';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { driveOfReplica, isOffline, isReadable, type NodeDrive, shardsOfDrive, takesReplicas } from '../../model/drives.js';
import { homeShard, replicaShard, shardsOfTopic, type TopicShards } from '../assignments/shard-of.js';
import type { Image, NodeImage, PartitionImage, TopicImage } from '../metadata/image.js';
import type { ReplicaDriveChange, ReplicaShardsSet } from '../metadata/records/generated/schema.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { PartitionChanges } from './partition-changes.js';
import { cheapest, Tally } from './tally.js';

/** One node's replica of a partition. */
export interface HeldReplica extends PartitionName {
  readonly topic: TopicImage;
  readonly state: PartitionImage;
}

export function* replicasOfNode(topics: Iterable<TopicImage>, nodeId: number): Generator<HeldReplica> {
  for (const topic of topics)
    for (const [partition, state] of topic.partitions.entries())
      if (state.replicas.includes(nodeId)) yield { topicId: topic.topicId, partition, topic, state };
}

/** One topic's replicas and preferred leaders on each shard. */
interface TopicTallies {
  readonly leaders: Tally;
  readonly replicas: Tally;
  readonly shardOf: TopicShards;
}

/** A drive with at least this fraction of the emptiest drive's free space gets a full share. Others get one in proportion. */
const similarSpace = 3 / 4;
/** By how many replicas for each shard a drive may exceed its share, so that a topic can be spread evenly. */
const surplusMax = 3;

function drivesWithRoom(node: NodeImage, drives: readonly NodeDrive[], held: (shard: number) => number): readonly NodeDrive[] {
  const freeSizeMax = Math.max(...drives.map(({ freeSize }) => freeSize));
  const fills = drives.map(({ id, freeSize }) => {
    const { first, count } = shardsOfDrive(node, id);
    // The count includes the replica that is being placed.
    let total = 1;
    for (let shard = first; shard < first + count; shard++) total += held(shard);
    const weight = freeSize >= similarSpace * freeSizeMax ? 1 : (freeSize + 1) / freeSizeMax;
    return total / Math.max(1, count) / weight;
  });
  const fillMax = Math.min(...fills) + surplusMax;
  return drives.filter((_, index) => (fills[index] as number) <= fillMax);
}

/** Collects one command's changes to the drives of replicas, and those to their partitions. */
export class DriveChanges {
  readonly partitions: PartitionChanges;
  readonly #image: Image;
  readonly #changes = new Map<TopicId, ReplicaDriveChange[]>();
  /** The replicas that this command has sent to each shard. */
  readonly #added = new Tally();
  readonly #moves = new Map<PartitionImage, ReplicaShardsSet>();
  readonly #topics = new Map<TopicId, TopicTallies>();

  constructor(image: Image) {
    this.#image = image;
    this.partitions = new PartitionChanges(image);
  }

  set({ topicId, partition }: PartitionName, nodeId: number, drive: number, target = drive): void {
    const change = { partition, nodeId, drive, ...(target !== drive && { target }) };
    appendTo(this.#changes, topicId, change);
  }

  /**
   * Starts, redirects or cancels a replica's move to another drive. The node may already have sent `recordDrive` to complete an
   * earlier move. That counts only in the leader epoch that it names, so changing a move starts a new epoch.
   */
  setTarget({ topicId, partition, state }: HeldReplica, nodeId: number, target: number | undefined): void {
    const placed = state.drives?.[nodeId];
    if (placed === undefined || (placed.target ?? placed.drive) === (target ?? placed.drive)) return;
    if (placed.target !== undefined) this.partitions.change({ topicId, partition }, (draft) => draft.renewLeaderEpoch());
    this.set({ topicId, partition }, nodeId, placed.drive, target);
  }

  /**
   * Chooses the drive for one more replica, if any is allowed. A partition has one default shard on each drive, so this also chooses
   * the shard. Round-robin over four drives would use only every fourth shard of each.
   *
   * If the drives have different numbers of shards, the default shards cannot be filled evenly. About one new replica in ten then
   * gets a shard move as well, which each start of the node repeats.
   */
  choose(node: NodeImage, replica: HeldReplica, isAllowed: (drive: NodeDrive) => boolean = takesReplicas): NodeDrive | undefined {
    const { nodeId } = node;
    const { topic, partition, state } = replica;
    const held = (shard: number) => (this.#image.loads.get(nodeId)?.replicas[shard] ?? 0) + this.#added.onShard(nodeId, shard);
    const { leaders, replicas, shardOf } = this.#topics.getOrInsertComputed(topic.topicId, () => this.#talliesOf(topic));
    const drives = node.drives?.filter(isAllowed) ?? [];
    const isUneven = new Set(drives.map(({ shardsCount }) => shardsCount)).size > 1;
    const mayMove = isUneven && driveOfReplica(node, state) === undefined && !isInternalTopic(topic.name);
    const places = drivesWithRoom(node, drives, held).flatMap((drive) => {
      const range = shardsOfDrive(node, drive.id);
      const others = Array.from({ length: mayMove ? range.count : 0 }, (_, index) => ({
        drive,
        shard: range.first + index,
        moves: 1,
      }));
      return [{ drive, shard: homeShard(shardOf, partition, range), moves: 0 }, ...others];
    });
    if (places.length === 0) return undefined;
    const tallies = state.replicas[0] === nodeId ? [leaders, replicas] : [replicas];
    const { drive, shard, moves } = cheapest(places, [
      ...tallies.map((tally) => (place: (typeof places)[number]) => tally.onShard(nodeId, place.shard) + 0.5 * place.moves),
      (place) => (held(place.shard) + 1) / (place.drive.freeSize + 1),
    ]);
    for (const tally of [this.#added, ...tallies]) tally.add(nodeId, shard);
    if (moves > 0) {
      const shards = { ...(this.#moves.get(state)?.shards ?? state.shards), [nodeId]: shard };
      this.#moves.set(state, { type: 'replica-shards-set', topicId: topic.topicId, partition, shards });
    }
    return drive;
  }

  #talliesOf({ topicId, partitions }: TopicImage): TopicTallies {
    const tallies = { leaders: new Tally(), replicas: new Tally(), shardOf: shardsOfTopic(topicId) };
    for (const [partition, state] of partitions.entries()) {
      for (const nodeId of state.replicas) {
        const node = this.#image.nodes.get(nodeId);
        if (driveOfReplica(node, state) === undefined) continue;
        const shard = replicaShard(tallies.shardOf, partition, state, node);
        tallies.replicas.add(nodeId, shard);
        if (nodeId === state.replicas[0]) tallies.leaders.add(nodeId, shard);
      }
    }
    return tallies;
  }

  get records(): readonly MetadataRecord[] {
    const drives = [...this.#changes].map(([topicId, changes]) => ({ type: 'replica-drives-set', topicId, changes }) as const);
    return [...this.partitions.records, ...drives, ...this.#moves.values()];
  }
}

/** The records that must follow a command's `records`, which `image` already includes. */
export function placeOnDrives(image: Image, records: readonly MetadataRecord[]): readonly MetadataRecord[] {
  const nodes = [...image.nodes.values()].filter(({ drives }) => drives !== undefined);
  if (nodes.length === 0) return [];
  const topicIds = records.some(({ type }) => type === 'node-drives-set')
    ? image.topics.keys()
    : new Set(records.flatMap((record) => ('topicId' in record ? [record.topicId] : [])));
  const changes = new DriveChanges(image);
  for (const topic of [...topicIds].flatMap((topicId) => image.topics.get(topicId) ?? [])) {
    // The preferred leaders come first, so that they have the choice of all shards.
    for (const [from, to] of [[0, 1], [1]])
      for (const [partition, state] of topic.partitions.entries())
        for (const node of state.replicas.slice(from, to).map((nodeId) => image.nodes.get(nodeId)))
          if (node?.drives !== undefined) place(changes, node, { topicId: topic.topicId, partition, topic, state }, image);
  }
  return changes.records;
}

function place(changes: DriveChanges, node: NodeImage, replica: HeldReplica, image: Image): void {
  const { nodeId } = node;
  const { state } = replica;
  const drive = driveOfReplica(node, state);
  if (drive === undefined) {
    // The replica is new, or its node has lost all its drives. It needs a drive even if none has room.
    const chosen =
      changes.choose(node, replica) ??
      changes.choose(node, replica, (each) => !isOffline(each)) ??
      changes.choose(node, replica, () => true);
    if (chosen !== undefined) changes.set(replica, nodeId, chosen.id);
  } else if (isOffline(drive) && (drive.isDraining || drive.state === 'removed')) {
    const chosen = node.drives?.some(takesReplicas) && discard(changes, nodeId, replica, image) && changes.choose(node, replica);
    if (chosen) changes.set(replica, nodeId, chosen.id);
    else changes.setTarget(replica, nodeId, undefined);
  } else {
    const target = node.drives?.find(({ id }) => id === state.drives?.[nodeId]?.target);
    if (target !== undefined && takesReplicas(target) && isReadable(drive)) return;
    changes.setTarget(replica, nodeId, drive.isDraining && isReadable(drive) ? changes.choose(node, replica)?.id : undefined);
  }
}

/** Records that the replica is empty from now on. Returns false if its records may still be needed. */
function discard(changes: DriveChanges, nodeId: number, replica: HeldReplica, { nodes }: Image): boolean {
  const { leader, isr, emptied } = replica.state;
  const source = driveOfReplica(nodes.get(leader), replica.state);
  let isDiscarded = emptied.includes(nodeId);
  changes.partitions.change(replica, (draft) => {
    isDiscarded ||= !isr.includes(nodeId) && (source === undefined || !isOffline(source)) && draft.discard(nodeId, leader);
    if (!isDiscarded) return;
    draft.wipe(nodeId);
    draft.renewLeaderEpoch();
  });
  return isDiscarded;
}
