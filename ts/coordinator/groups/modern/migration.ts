import { assert } from '@millrace/common/assert';
import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import { canDiscard, hasMembers, wrongType } from '../machine/group.js';
import { type Member, Members, metadataOf } from '../machine/members.js';
import { prepareRebalance } from '../machine/rebalance.js';
import type { StepContext } from '../machine/step-context.js';
import {
  type ClassicPartitions,
  type ClassicSubscription,
  consumerProtocolType,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
} from '../records/consumer-protocol.js';
import type { HeldPartitions, MemberMetadata } from '../records/modern-record.js';
import { excessOf } from './limits.js';
import { renewSession } from './membership.js';
import { addPartition, holds, noPartitions, toAssignment, withIds, withNames } from './partitions.js';
import { endPoll } from './polls.js';
import { initialEpoch, type ModernState } from './state.js';
import { mayDescribe, sortedNames } from './subscriptions.js';

// Converts between classic groups and consumer groups. A conversion takes many records, and a crash can cut it short. The classic
// group's one record decides: it is deleted last and written first, and while it exists the group is a classic group.

interface Converted {
  readonly memberId: string;
  readonly member: MemberMetadata;
  readonly assigned: ClassicPartitions;
  /** The partitions that the member owned when it last joined. A cooperative member may still be giving up some of them. */
  readonly owned: ClassicPartitions;
}

/** Converts a classic group, which may be empty or new. Its members keep their partitions, with the generation as their epoch. */
function upgrade(context: StepContext, type: ModernGroupType, principal: Principal | undefined): GroupRejection | undefined {
  const { group, now } = context;
  const converted = convertMembers(context);
  if (typeof converted === 'string') {
    const message = `Cannot upgrade classic group ${group.groupId} to a consumer group, because ${converted}.`;
    return { error: 'group-id-not-found', message };
  }
  // No ACL was checked for the topic names in a classic group's subscriptions. After the conversion, its assignment would show
  // which of those topics exist, so the caller must be allowed to describe them all.
  if (!mayDescribe(context.cluster, principal, converted.flatMap(topicNamesOf))) {
    const message = 'Upgrading a classic group needs the describe permission on all topics of its members.';
    return { error: 'topic-authorization-failed', message };
  }
  const memberEpoch = group.generationId;
  const epoch = Math.max(memberEpoch, initialEpoch);
  // The classic assignment is incomplete during a rebalance, so the target that is made from it starts out of date.
  context.recordModern(type, { part: 'epoch', value: { epoch: converted.length > 0 ? epoch + 1 : epoch, topicsHash: 0 } });
  context.recordModern(type, { part: 'targetEpoch', value: { epoch, assignedAtMs: now.wallMs } });
  const modern = modernOf(context);
  const held = heldPartitionsOf(context.cluster, converted, memberEpoch);
  for (const { memberId, member } of converted) {
    const assigned = held.get(memberId) ?? noPartitions;
    const current = { memberEpoch, previousEpoch: memberEpoch, state: 'stable', assigned, revoking: noPartitions } as const;
    context.recordModern(type, { part: 'member', memberId, value: member });
    context.recordModern(type, { part: 'target', memberId, value: toAssignment(assigned) });
    context.recordModern(type, { part: 'current', memberId, value: current });
    renewSession(context, modern, memberId);
  }
  endClassicGroup(context);
  return undefined;
}

function topicNamesOf({ member, assigned, owned }: Converted): readonly string[] {
  return [...member.topics, ...[...assigned, ...owned].map(({ topic }) => topic)];
}

/** Returns the members, or why the group cannot be converted. A member that has never been in a generation just joins again. */
function convertMembers({ group, settings }: StepContext): readonly Converted[] | string {
  if (group.members.count === 0) return [];
  if (!['bidirectional', 'upgrade'].includes(settings.migrationPolicy)) return 'group.consumer.migration.policy forbids it';
  if (group.protocolType !== consumerProtocolType) return `its protocol type is ${group.protocolType}`;
  const converted: Converted[] = [];
  for (const classic of group.members) {
    if (classic.isNew) continue;
    const { memberId, assignment: encoded } = classic;
    const subscription = decodeSubscription(metadataOf(classic, classic.protocols[0]?.name));
    const assignment = encoded.length === 0 ? { assigned: [], userData: null } : decodeAssignment(encoded);
    if (subscription === undefined || assignment === undefined) return `the metadata of member ${memberId} is malformed`;
    if ((assignment.userData?.length ?? 0) > 0) return 'the user data of its custom assignor would be lost';
    const member = classicMemberOf(classic, subscription);
    const excess = excessOf(settings, memberId, member);
    if (excess !== undefined) return `member ${memberId} has ${excess}`;
    converted.push({ memberId, member, assigned: assignment.assigned, owned: subscription.owned });
  }
  return converted;
}

/** Gives each partition to one member. An assignment counts for more than a member's own claim. */
function heldPartitionsOf(
  cluster: GroupCluster,
  members: readonly Converted[],
  epoch: number,
): ReadonlyMap<string, HeldPartitions> {
  const taken = new Map<TopicId, Map<number, number>>();
  const byMember = new Map<string, Map<TopicId, Map<number, number>>>();
  for (const source of ['assigned', 'owned'] as const) {
    for (const member of members) {
      const held = byMember.getOrInsertComputed(member.memberId, () => new Map<TopicId, Map<number, number>>());
      for (const { topicId, partitions } of withIds(cluster, member[source]))
        for (const partition of partitions.filter((each) => !holds(taken, topicId, each)))
          for (const into of [taken, held]) addPartition(into, topicId, partition, epoch);
    }
  }
  return byMember;
}

type ClassicDetails = Pick<
  Member,
  'instanceId' | 'clientId' | 'clientHost' | 'protocols' | 'sessionTimeoutMs' | 'rebalanceTimeoutMs'
>;

export function classicMemberOf(details: ClassicDetails, { topics, rackId }: ClassicSubscription): MemberMetadata {
  const { instanceId, clientId, clientHost, protocols, sessionTimeoutMs, rebalanceTimeoutMs } = details;
  return {
    instanceId,
    rackId: rackId || undefined,
    clientId,
    clientHost,
    topics: sortedNames(topics),
    regex: undefined,
    principal: undefined,
    rebalanceTimeoutMs,
    sessionTimeoutMs: undefined,
    assignor: undefined,
    classic: { sessionTimeoutMs, protocols },
  };
}

function endClassicGroup(context: StepContext): void {
  const { group } = context;
  const { groupId, state } = group;
  if (state.name === 'PreparingRebalance')
    for (const [memberId, requestId] of state.joining) context.reject(requestId, 'rebalance-in-progress', memberId);
  if (state.name === 'CompletingRebalance')
    for (const requestId of state.syncing.values()) context.reject(requestId, 'rebalance-in-progress');
  if (group.stored.metadata !== undefined) context.record({ kind: 'group', groupId, metadata: undefined });
  for (const member of [...group.members]) group.members.remove(member);
  group.pending.clear();
  group.state = { name: 'Empty' };
  group.protocolName = undefined;
  group.leaderId = undefined;
  group.changedAtMs = undefined;
}

/**
 * Converts a consumer group that has only classic members left. It waits until they have all reached the group's epoch, which
 * becomes the generation. A member with another epoch would lose its partitions without a chance to commit, and a lower
 * generation would let the group use an epoch twice.
 */
export function downgradeIfPossible(context: StepContext, modern: ModernState): void {
  const { settings, now } = context;
  const { classicCount } = modern;
  if (classicCount === 0 || classicCount < modern.members.size || classicCount > settings.membersMax) return;
  if (!['bidirectional', 'downgrade'].includes(settings.migrationPolicy)) return;
  if ([...modern.members.keys()].some((memberId) => modern.currentOf(memberId).memberEpoch !== modern.epoch)) return;
  const members = new Members();
  for (const [memberId, { instanceId, clientId, clientHost, rebalanceTimeoutMs, classic }] of modern.members) {
    assert(classic !== undefined, 'a member of the consumer protocol was counted as classic');
    const details = { memberId, instanceId, clientId, clientHost, rebalanceTimeoutMs, ...classic };
    const assignment = classicAssignmentOf(context.cluster, modern, memberId);
    members.add({ ...details, assignment, sessionDeadlineMs: now.monotonicMs, isNew: false });
  }
  if (members.size <= settings.groupSizeMax) downgrade(context, modern, members);
}

/**
 * Turns a consumer group into a classic group with these members, and starts a rebalance. The group is stored without a leader,
 * so a coordinator that loads it after a crash starts that rebalance again.
 */
export function downgrade(context: StepContext, modern: ModernState, members: Iterable<Member>): void {
  const { group } = context;
  for (const member of members) {
    group.members.add(member);
    context.renewSession(member);
  }
  const isEmpty = group.members.count === 0;
  group.generationId = modern.epoch;
  group.protocolType = consumerProtocolType;
  group.protocolName = isEmpty ? undefined : group.members.chooseProtocol();
  context.transitionTo(isEmpty ? { name: 'Empty' } : { name: 'Stable', unsynced: new Set(), syncDeadlineMs: Infinity });
  context.recordGroup();
  dropModernState(context, modern);
  if (!isEmpty) prepareRebalance(context, 'the last member of the consumer protocol left');
}

export function dropModernState(context: StepContext, modern: ModernState): void {
  const { sessions } = context.group;
  for (const tombstone of modern.tombstones()) context.recordModern(modern.type, tombstone);
  for (const session of sessions.values()) endPoll(context, session, true);
  sessions.clear();
}

export function classicAssignmentOf(cluster: GroupCluster, modern: ModernState, memberId: string): Uint8Array {
  return encodeAssignment(
    withNames(cluster, toAssignment(modern.currentOf(memberId).assigned)).filter(({ topic }) => topic !== ''),
  );
}

/**
 * Makes the group one of this type, or rejects that and changes nothing. A classic group can become a consumer group and keeps
 * its offsets. A share group needs an unused ID.
 */
export function ensureModernGroup(
  context: StepContext,
  type: ModernGroupType,
  principal?: Principal,
): GroupRejection | undefined {
  const { group } = context;
  const { modern } = group.stored;
  if (modern !== undefined) return modern.type === type ? undefined : wrongType(group.groupId, type);
  if (type === 'share' && (hasMembers(group) || !canDiscard(group))) return wrongType(group.groupId, type);
  return upgrade(context, type, principal);
}

export function modernOf({ group }: StepContext): ModernState {
  assert(group.stored.modern !== undefined, 'the group is a classic group');
  return group.stored.modern;
}
