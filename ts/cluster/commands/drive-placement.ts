// Decides which drive holds each replica on a node that has several (docs/internals/drives.md). The controller applies these
// rules after every command, so no other command needs to know about drives:
//
//   1. A new replica gets the drive with the fewest replicas per free byte.
//   2. A replica on a working drive that is being drained gets a target, to which its node copies it.
//   3. A replica on a drive that was removed, or that is offline and being drained, starts again, empty, on another drive. This
//      waits until a working replica leads the partition, because until then the drive may hold the only copy of some records.

import { appendTo } from '@millrace/common/collections';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { driveOfReplica, isOffline, isReadable, type NodeDrive, shardsOfDrive, takesReplicas } from '../../model/drives.js';
import type { Image, NodeImage, PartitionImage, TopicImage } from '../metadata/image.js';
import type { ReplicaDriveChange } from '../metadata/records/generated/schema.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { PartitionChanges } from './partition-changes.js';
import { cheapest } from './tally.js';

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

/** Collects one command's changes to the drives of replicas, and those to their partitions. */
export class DriveChanges {
  readonly partitions: PartitionChanges;
  readonly #image: Image;
  readonly #changes = new Map<TopicId, ReplicaDriveChange[]>();
  /** The replicas that this command has sent to each drive. */
  readonly #added = new Map<NodeDrive, number>();

  constructor(image: Image) {
    this.#image = image;
    this.partitions = new PartitionChanges(image);
  }

  set({ topicId, partition }: PartitionName, nodeId: number, drive: number, target = drive): void {
    const change = { partition, nodeId, drive, ...(target !== drive && { target }) };
    appendTo(this.#changes, topicId, change);
  }

  /** Starts, redirects or cancels a move. A new leader epoch voids any request in flight that would complete the old one. */
  setTarget({ topicId, partition, state }: HeldReplica, nodeId: number, target: number | undefined): void {
    const placed = state.drives?.[nodeId];
    if (placed === undefined || (placed.target ?? placed.drive) === (target ?? placed.drive)) return;
    if (placed.target !== undefined) this.partitions.change({ topicId, partition }, (draft) => draft.renewLeaderEpoch());
    this.set({ topicId, partition }, nodeId, placed.drive, target);
  }

  /** Chooses the drive for one more replica, if any is allowed. */
  choose(node: NodeImage, isAllowed: (drive: NodeDrive) => boolean = takesReplicas): NodeDrive | undefined {
    const drives = node.drives?.filter(isAllowed) ?? [];
    if (drives.length === 0) return undefined;
    const byShard = this.#image.loads.get(node.nodeId)?.replicas ?? [];
    const cost = (drive: NodeDrive) => {
      const { first, count } = shardsOfDrive(node, drive.id);
      const held = byShard.slice(first, first + count).reduce((sum, replicas) => sum + replicas, 0);
      return (held + (this.#added.get(drive) ?? 0) + 1) / (drive.freeSize + 1);
    };
    const chosen = cheapest(drives, [cost]);
    this.#added.set(chosen, (this.#added.get(chosen) ?? 0) + 1);
    return chosen;
  }

  get records(): readonly MetadataRecord[] {
    const drives = [...this.#changes].map(([topicId, changes]) => ({ type: 'replica-drives-set', topicId, changes }) as const);
    return [...this.partitions.records, ...drives];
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
    for (const [partition, state] of topic.partitions.entries()) {
      for (const node of state.replicas.map((nodeId) => image.nodes.get(nodeId)))
        if (node?.drives !== undefined) place(changes, node, { topicId: topic.topicId, partition, topic, state }, image);
    }
  }
  return changes.records;
}

function place(changes: DriveChanges, node: NodeImage, replica: HeldReplica, image: Image): void {
  const { nodeId } = node;
  const { state } = replica;
  const drive = driveOfReplica(node, state);
  if (drive === undefined) {
    // The replica is new, or its node has lost all its drives. It needs a drive even if none has room.
    const chosen = changes.choose(node) ?? changes.choose(node, (each) => !isOffline(each)) ?? changes.choose(node, () => true);
    if (chosen !== undefined) changes.set(replica, nodeId, chosen.id);
  } else if (isOffline(drive) && (drive.isDraining || drive.state === 'removed')) {
    const chosen = node.drives?.some(takesReplicas) && discard(changes, nodeId, replica, image) && changes.choose(node);
    if (chosen) changes.set(replica, nodeId, chosen.id);
    else changes.setTarget(replica, nodeId, undefined);
  } else {
    const target = node.drives?.find(({ id }) => id === state.drives?.[nodeId]?.target);
    if (target !== undefined && takesReplicas(target) && isReadable(drive)) return;
    changes.setTarget(replica, nodeId, drive.isDraining && isReadable(drive) ? changes.choose(node)?.id : undefined);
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
