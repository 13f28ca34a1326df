// The state of a *modern* group: a KIP-848 consumer group or a share group, whose assignment the coordinator computes.
//
// It mirrors the group's keys in `__consumer_offsets`. The group has two: its epoch, and the epoch for which its assignment was
// computed. Each member has three: `member` is its subscription, `target` is the partitions that it should end up with
// (target.ts), and `current` is those that it holds now (reconcile.ts). `apply` is the only way to change them, both while
// serving and while loading the log.

import { addToCount } from '@millrace/common/collections';
import type { Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupProtocol } from '../../../model/groups/group-requests.js';
import type { Assignment, AssignorMember } from '../assignors/assignor.js';
import { protocolsMemory } from '../machine/members.js';
import type { CurrentAssignment, GroupEpoch, MemberMetadata, ModernChange, TargetEpoch } from '../records/modern-record.js';
import { noPartitions } from './partitions.js';

/** A member's in-memory state. It is not stored, so replaying the log creates it anew. Times are monotonic. */
export interface Session {
  deadlineMs: number;
  /** The step of a rebalance that the member owes. Only classic members join and sync. */
  owed: { readonly step: 'revoke' | 'join' | 'sync'; readonly deadlineMs: number } | undefined;
  /** The highest epoch that the member has sent. A request with a lower one was delayed on its way. */
  confirmedEpoch: number;
  /** The member's pending `awaitChange` request. */
  poll: { readonly requestId: number; readonly memberEpoch: number; readonly deadlineMs: number } | undefined;
}

export function newSession(): Session {
  return { deadlineMs: Number.POSITIVE_INFINITY, owed: undefined, confirmedEpoch: 0, poll: undefined };
}

/** The epoch of a new group. Member epoch 0 is reserved for requests to join. */
export const initialEpoch = 1;

export type Subscription = Pick<MemberMetadata, 'topics' | 'regex'>;

/** A subscription and the members that have it. */
interface SharedSubscription extends Subscription {
  readonly memberIds: Set<string>;
}

const unassigned: CurrentAssignment = {
  memberEpoch: 0,
  previousEpoch: 0,
  state: 'stable',
  assigned: noPartitions,
  revoking: noPartitions,
};

/**
 * The persistent state of a consumer group or a share group: the latest value of each of its keys in the log, and indexes over
 * them. Compaction may leave the keys in any order, so no record depends on another.
 */
export class ModernState {
  readonly type: ModernGroupType;
  #epoch: GroupEpoch | undefined;
  #targetEpoch: TargetEpoch | undefined;
  readonly #members = new Map<string, MemberMetadata>();
  readonly #targets = new Map<string, Assignment>();
  readonly #current = new Map<string, CurrentAssignment>();
  readonly #instances = new Map<string, string>();
  readonly #subscriptions = new Map<string, SharedSubscription>();
  /** How many members hold each partition of a consumer group. It exceeds 1 only between the records of one change. */
  readonly #holders = new Map<TopicId, Map<number, number>>();
  #classicCount = 0;
  #targetedCount = 0;
  readonly #sizes = { members: 0, targets: 0, current: 0 };

  constructor(type: ModernGroupType) {
    this.type = type;
  }

  /** Increases whenever the members, their subscriptions or the subscribed topics change. */
  get epoch(): number {
    return this.#epoch?.epoch ?? initialEpoch;
  }

  get topicsHash(): number {
    return this.#epoch?.topicsHash ?? 0;
  }

  get targetEpoch(): number {
    return this.#targetEpoch?.epoch ?? initialEpoch;
  }

  /** Wall-clock time of the last target assignment. In an empty group, that is when the last member left. */
  get assignedAtMs(): number {
    return this.#targetEpoch?.assignedAtMs ?? 0;
  }

  get members(): ReadonlyMap<string, MemberMetadata> {
    return this.#members;
  }

  /** The distinct subscriptions, whatever their members may describe. Most groups have one. */
  get subscriptions(): Iterable<Subscription & { readonly memberIds: ReadonlySet<string> }> {
    return this.#subscriptions.values();
  }

  /** The number of members that use the classic protocol. */
  get classicCount(): number {
    return this.#classicCount;
  }

  /** The number of partitions in the target assignments of all members. */
  get targetedCount(): number {
    return this.#targetedCount;
  }

  /**
   * Approximate memory use in bytes. It counts the target assignments if they are larger than the current ones, because no limit
   * stops a member from reaching its target.
   */
  get size(): number {
    const { members, targets, current } = this.#sizes;
    return members + Math.max(targets, current);
  }

  /** Whether all of its keys have been deleted. */
  get isDeleted(): boolean {
    const keysCount = this.#members.size + this.#targets.size + this.#current.size;
    return keysCount === 0 && this.#epoch === undefined && this.#targetEpoch === undefined;
  }

  targetOf(memberId: string): Assignment {
    return this.#targets.get(memberId) ?? noPartitions;
  }

  currentOf(memberId: string): CurrentAssignment {
    return this.#current.get(memberId) ?? unassigned;
  }

  memberIdOf(instanceId: string | undefined): string | undefined {
    return instanceId === undefined ? undefined : this.#instances.get(instanceId);
  }

  /** Whether a member of a consumer group has this partition, or has not yet confirmed its revocation. */
  isHeld(topicId: TopicId, partition: number): boolean {
    return this.#holders.get(topicId)?.has(partition) === true;
  }

  /** The IDs in all keys. After a crash, some may belong to no member. */
  storedMemberIds(): ReadonlySet<string> {
    return new Set([...this.#members.keys(), ...this.#targets.keys(), ...this.#current.keys()]);
  }

  /** The member's own record goes first, so that a crash cannot leave a member whose partitions are free. */
  tombstonesOf(memberId: string): readonly ModernChange[] {
    const keys = [['member', this.#members] as const, ['target', this.#targets] as const, ['current', this.#current] as const];
    return keys.filter(([, values]) => values.has(memberId)).map(([part]) => ({ part, memberId, value: undefined }));
  }

  tombstones(): readonly ModernChange[] {
    const ofMembers = [...this.storedMemberIds()].flatMap((memberId) => this.tombstonesOf(memberId));
    return [...ofMembers, { part: 'targetEpoch', value: undefined }, { part: 'epoch', value: undefined }];
  }

  apply(change: ModernChange): void {
    if (change.part === 'epoch') this.#epoch = change.value;
    else if (change.part === 'targetEpoch') this.#targetEpoch = change.value;
    else if (change.part === 'member') this.#applyMember(change.memberId, change.value);
    else if (change.part === 'target') replace(this.#targets, change, (target, step) => this.#indexTarget(target, step));
    else replace(this.#current, change, (current, step) => this.#indexCurrent(current, step));
  }

  /** Members with the same subscription share one array of topics. */
  #applyMember(memberId: string, member: MemberMetadata | undefined): void {
    const before = this.#members.get(memberId);
    if (before !== undefined) this.#indexMember(memberId, before, -1);
    if (member === undefined) this.#members.delete(memberId);
    else this.#members.set(memberId, { ...member, topics: this.#indexMember(memberId, member, 1).topics });
  }

  #indexMember(memberId: string, member: MemberMetadata, step: Step): Subscription {
    const { instanceId, topics, regex } = member;
    this.#sizes.members += step * memberMemory(memberId, member);
    if (member.classic !== undefined) this.#classicCount += step;
    if (instanceId !== undefined && step > 0) this.#instances.set(instanceId, memberId);
    else if (instanceId !== undefined && this.#instances.get(instanceId) === memberId) this.#instances.delete(instanceId);
    const key = JSON.stringify([topics, regex]);
    const shared = this.#subscriptions.get(key) ?? { topics, regex, memberIds: new Set() };
    if (step > 0) shared.memberIds.add(memberId);
    else shared.memberIds.delete(memberId);
    if (shared.memberIds.size > 0) this.#subscriptions.set(key, shared);
    else this.#subscriptions.delete(key);
    if (shared.memberIds.size === (step > 0 ? 1 : 0)) this.#sizes.members += step * (key.length + nameOverhead * topics.length);
    return shared;
  }

  #indexTarget(target: Assignment, step: Step): void {
    for (const { length } of target.values()) {
      this.#sizes.targets += step * assignedMemory(length);
      this.#targetedCount += step * length;
    }
  }

  #indexCurrent({ assigned, revoking }: CurrentAssignment, step: Step): void {
    for (const [topicId, epochs] of [...assigned, ...revoking]) {
      this.#sizes.current += step * assignedMemory(epochs.size);
      if (this.type === 'share') continue;
      const counts = this.#holders.get(topicId) ?? new Map<number, number>();
      for (const partition of epochs.keys()) addToCount(counts, partition, step);
      if (counts.size > 0) this.#holders.set(topicId, counts);
      else this.#holders.delete(topicId);
    }
  }
}

/** 1 adds a value to the indexes, and -1 removes it. */
type Step = 1 | -1;

function replace<T>(
  values: Map<string, T>,
  { memberId, value }: { readonly memberId: string; readonly value: T | undefined },
  index: (value: T, step: Step) => void,
): void {
  const before = values.get(memberId);
  if (before !== undefined) index(before, -1);
  if (value === undefined) values.delete(memberId);
  else {
    values.set(memberId, value);
    index(value, 1);
  }
}

const memberOverhead = 512;
const nameOverhead = 32;

/** The memory of a member's partitions of one topic: in its target, its current assignment and the index of holders. */
const assignedMemory = (partitionsCount: number) => 384 + 80 * partitionsCount;

/** The member ID counts once for each of the three keys that it is part of. */
function memberMemory(memberId: string, member: MemberMetadata): number {
  const protocols = member.classic?.protocols ?? [];
  const recordSize = memberSize(memberId, member) - protocolsSize(protocols);
  return memberOverhead + 3 * Buffer.byteLength(memberId) + recordSize + protocolsMemory(protocols);
}

/** The approximate size of a member's record, counting a character as one byte. */
export function memberSize(memberId: string, member: MemberMetadata): number {
  const { instanceId = '', rackId = '', regex = '', clientId, clientHost, topics, classic, principal } = member;
  const namesSize = textSize([memberId, instanceId, rackId, regex, clientId, clientHost]);
  return namesSize + textSize(topics) + protocolsSize(classic?.protocols ?? []) + principalSize(principal);
}

export function principalSize(principal: Principal | undefined): number {
  if (principal === undefined) return 0;
  const { name, host, scope = [] } = principal;
  return scope.reduce((size, { resourceName }) => size + resourceName.length + 40, textSize([name, host]));
}

export function protocolsSize(protocols: readonly GroupProtocol[]): number {
  return protocols.reduce((size, { name, metadata }) => size + name.length + metadata.length + 8, 0);
}

export function textSize(texts: readonly string[]): number {
  return texts.reduce((size, text) => size + text.length + 2, 0);
}

/**
 * The unfinished computation of a group's target assignment. For a large group the assignor runs in several steps, so that it
 * does not block the thread. It works on a copy of the members, which was taken when the computation began.
 */
export interface RunningAssignment {
  /**
   * The group epoch, the version of the cluster's topics and the limit on assigned partitions when the computation began. If they
   * change meanwhile, another assignment is computed afterwards.
   */
  readonly epoch: number;
  readonly clusterVersion: number;
  readonly partitionsMax: number;
  readonly steps: Stepwise<ComputedTarget | undefined>;
  /** The members, topics and partitions that the assignor has processed so far. Its memory use is estimated from this count. */
  itemsCount: number;
}

export interface ComputedTarget {
  readonly members: readonly AssignorMember[];
  readonly partitionsCount: number;
  readonly topicsHash: number;
  /** Absent if the target is up to date, or if there was no memory for it. */
  readonly targets: ReadonlyMap<string, Assignment> | undefined;
  readonly cost: number;
  readonly notes: readonly string[];
}
