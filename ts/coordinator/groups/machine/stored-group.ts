import type { CommittedOffset } from '../../../model/groups/group-requests.js';
import { ModernState } from '../modern/state.js';
import type { GroupMetadata } from '../records/group-metadata.js';
import type { ModernRecord } from '../records/modern-record.js';
import type { GroupRecord, OffsetRecord } from '../records/record.js';
import { StoredShares } from '../share/stored-shares.js';
import { namesSize } from './members.js';
import { PendingOffsets } from './pending-offsets.js';
import { TopicOffsets } from './topic-offsets.js';

/**
 * The persistent state of a group, which is what survives a crash. A live group changes it only by applying records,
 * through the same function as a replay, so the two cannot diverge.
 */
export class StoredGroup {
  readonly groupId: string;
  readonly pending = new PendingOffsets();
  readonly shares = new StoredShares();
  #metadata: GroupMetadata | undefined;
  #modern: ModernState | undefined;
  readonly #offsets = new Map<string, TopicOffsets>();
  #offsetsCount = 0;
  #size = 0;

  constructor(groupId: string) {
    this.groupId = groupId;
  }

  get metadata(): GroupMetadata | undefined {
    return this.#metadata;
  }

  /** Set if this is a consumer group or a share group. */
  get modern(): ModernState | undefined {
    return this.#modern;
  }

  get offsets(): ReadonlyMap<string, Omit<TopicOffsets, 'set' | 'delete'>> {
    return this.#offsets;
  }

  get offsetsCount(): number {
    return this.#offsetsCount;
  }

  /** Approximate memory use in bytes. */
  get size(): number {
    return this.#size + this.pending.size + this.shares.size + (this.#modern?.size ?? 0);
  }

  /** Whether a replay would find nothing of this group. */
  get isEmpty(): boolean {
    return (
      this.#metadata === undefined &&
      this.#modern === undefined &&
      this.#offsetsCount === 0 &&
      this.pending.count === 0 &&
      this.shares.count === 0
    );
  }

  offset(topic: string, partition: number): CommittedOffset | undefined {
    return this.#offsets.get(topic)?.get(partition);
  }

  /** Applies a record that belongs to no transaction. */
  apply(record: GroupRecord): void {
    if (record.kind === 'group') this.#setMetadata(record.metadata);
    else if (record.kind === 'share-state') this.shares.apply(record);
    else if (record.kind === 'modern') this.#applyModern(record);
    else {
      this.pending.supersede(record);
      this.#applyOffset(record);
    }
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    for (const record of this.pending.end(producerId, isCommit)) this.#applyOffset(record);
  }

  /** The partitions that have a committed or a pending offset, by topic. */
  partitions(): ReadonlyMap<string, ReadonlySet<number>> {
    const all = new Map(Array.from(this.#offsets, ([topic, offsets]) => [topic, new Set(offsets.keys())]));
    for (const { topic, partition } of this.pending.records())
      all.set(topic, (all.get(topic) ?? new Set<number>()).add(partition));
    return all;
  }

  /** Yields the tombstones that delete this group from the log. */
  *tombstones(): Generator<GroupRecord> {
    const { groupId } = this;
    yield* this.shares.tombstones();
    for (const [topic, partitions] of this.partitions())
      for (const partition of partitions) yield { kind: 'offset', groupId, topic, partition, committed: undefined };
    if (this.#metadata !== undefined) yield { kind: 'group', groupId, metadata: undefined };
    const modern = this.#modern;
    if (modern !== undefined)
      for (const change of modern.tombstones()) yield { kind: 'modern', groupId, type: modern.type, ...change };
  }

  #applyModern(record: ModernRecord): void {
    if (this.#modern?.type !== record.type) {
      if (record.value === undefined) return;
      this.#modern = new ModernState(record.type);
    }
    this.#modern.apply(record);
    if (this.#modern.isDeleted) this.#modern = undefined;
  }

  #applyOffset({ topic, partition, committed }: OffsetRecord): void {
    if (committed === undefined) this.#delete(topic, partition);
    else this.#set(topic, partition, committed);
  }

  #setMetadata(metadata: GroupMetadata | undefined): void {
    this.#size += metadataSize(metadata) - metadataSize(this.#metadata);
    this.#metadata = metadata;
  }

  #set(topic: string, partition: number, committed: CommittedOffset): void {
    let partitions = this.#offsets.get(topic);
    if (partitions === undefined) {
      partitions = new TopicOffsets(committed.topicId);
      this.#offsets.set(topic, partitions);
      this.#size += topicSize(topic);
    }
    const before = partitions.get(partition);
    if (before === undefined) this.#offsetsCount += 1;
    this.#size += offsetSize(committed) - offsetSize(before);
    partitions.set(partition, committed);
  }

  #delete(topic: string, partition: number): void {
    const partitions = this.#offsets.get(topic);
    const before = partitions?.get(partition);
    if (partitions === undefined || before === undefined) return;
    partitions.delete(partition);
    this.#size -= offsetSize(before);
    this.#offsetsCount -= 1;
    if (partitions.size > 0) return;
    this.#offsets.delete(topic);
    this.#size -= topicSize(topic);
  }
}

const entrySize = 128;
/** With the spare room of an array that has grown. */
const offsetRowSize = 48;
const topicSize = (topic: string) => 256 + topic.length;

function offsetSize(committed: CommittedOffset | undefined): number {
  if (committed === undefined) return 0;
  return offsetRowSize + (committed.metadata === '' ? 0 : entrySize + committed.metadata.length);
}

function metadataSize(metadata: GroupMetadata | undefined): number {
  if (metadata === undefined) return 0;
  return metadata.members.reduce(
    (size, member) => size + entrySize + 2 * namesSize(member) + member.subscription.length + member.assignment.length,
    entrySize + 2 * (metadata.protocolType.length + (metadata.protocolName?.length ?? 0)),
  );
}
