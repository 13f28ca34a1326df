// Admission checks for the members of a KIP-848 consumer group or a share group. They run before a join or a heartbeat changes
// anything, and guard against two dangers. A member's record could be too large for a batch of `__consumer_offsets`, or for the
// decoder that loads it again. And too many different subscriptions could make the assignor hold up the thread.
//
// The last two functions tell ../machine/memory.ts whether a request can make the group use more memory.

import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import { type ConsumerHeartbeat, type ModernGroupType, memberEpochs } from '../../../model/groups/group-members.js';
import type { GroupRejection, JoinRequest } from '../../../model/groups/group-requests.js';
import { membersCountOf } from '../machine/group.js';
import { areSameProtocols } from '../machine/join.js';
import { type GroupSettings, nameLengthMax, protocolsMax, topicLengthMax } from '../machine/settings.js';
import type { StepContext } from '../machine/step-context.js';
import type { MemberMetadata } from '../records/modern-record.js';
import type { Candidate } from './membership.js';
import { type ModernState, memberSize, principalSize, textSize } from './state.js';
import {
  type AuthorizedSubscription,
  areSameSubscription,
  assignable,
  assignmentCostOf,
  subscriptionOf,
  subscriptionsOf,
  topicsCountOf,
  topicsOf,
} from './subscriptions.js';

/** The most topics that a member can subscribe to by name. */
export const topicNamesMax = 20_000;
/** Epochs have 32 bits. The margin is for the changes that cannot be rejected, such as a member that expires. */
const epochMax = 2 ** 31 - 2 ** 24;

/** Checks the limits on a member and on its group, which need not exist yet. */
export function checkLimits(context: StepContext, type: ModernGroupType, candidate: Candidate): GroupRejection | undefined {
  const { group, settings } = context;
  const { memberId, knownId, member } = candidate;
  const membersMax = settings.modernMembersMax[type];
  if (knownId === undefined && membersCountOf(group) >= membersMax) {
    const message = `The ${type} group has reached its maximum capacity of ${membersMax} members.`;
    return { error: 'group-max-size-reached', message };
  }
  const excess = excessOf(settings, memberId, member);
  if (excess !== undefined) return { error: 'invalid-request', message: `The member has ${excess}.` };
  return checkSubscription(context, candidate);
}

/** Describes what is too large about a member, if anything. */
export function excessOf({ groupSizeMax }: GroupSettings, memberId: string, member: MemberMetadata): string | undefined {
  const { instanceId = '', rackId = '', clientId, clientHost, topics, classic, principal } = member;
  if ([memberId, instanceId, rackId, clientId, clientHost].some((name) => name.length > nameLengthMax))
    return `a member, instance, rack or client ID of more than ${nameLengthMax} characters`;
  const principalNames =
    principal === undefined ? [] : [principal.name, principal.host, ...(principal.scope ?? []).map((each) => each.resourceName)];
  if (principalNames.some((name) => name.length > nameLengthMax))
    return `a principal or a scope with a name of more than ${nameLengthMax} characters`;
  if (topics.length > topicNamesMax) return `more than ${topicNamesMax} topic names`;
  if (topics.some((name) => name.length > topicLengthMax)) return `a topic name of more than ${topicLengthMax} characters`;
  if ((classic?.protocols.length ?? 0) > protocolsMax) return `more than ${protocolsMax} protocols`;
  return memberSize(memberId, member) > groupSizeMax ? `a subscription of more than ${groupSizeMax} bytes` : undefined;
}

function checkSubscription(context: StepContext, candidate: Candidate): GroupRejection | undefined {
  const { group, settings, cluster } = context;
  const { knownId, member } = candidate;
  const { modern } = group.stored;
  const before = knownId === undefined ? undefined : modern?.members.get(knownId);
  const subscription = subscriptionOf(cluster, member);
  const previous = before && subscriptionOf(cluster, before);
  const isSame = previous !== undefined && areSameSubscription(previous, subscription);
  if (isSame && before?.assignor === member.assignor) return undefined;
  if ((modern?.epoch ?? group.generationId) >= epochMax)
    return { error: 'invalid-request', message: 'The group has used up its epochs. Delete it, or use another group ID.' };
  const problem = member.regex === undefined ? undefined : cluster.checkRegex(member.regex, subscription.view);
  if (problem !== undefined) return { error: 'invalid-regular-expression', message: problem };
  const topicsCount = topicsCountOf(cluster, subscription);
  const topics = topicsOf(cluster, subscription) ?? [];
  if (assignable(topics, settings).length < topics.length) {
    const message = 'The subscribed topics have too many partitions. Divide them among several groups.';
    return { error: 'invalid-request', message };
  }
  if (previous !== undefined && topicsCount <= topicsCountOf(cluster, previous)) return undefined;
  if (assignmentCostOf(cluster, subscriptionsWith(cluster, modern, subscription)) <= settings.assignmentCostMax) return undefined;
  const message = 'The members have too many different subscriptions for this many topics. Let them subscribe alike.';
  return { error: 'group-max-size-reached', message };
}

/** The group's subscriptions, with one more member. */
function subscriptionsWith(cluster: GroupCluster, modern: ModernState | undefined, added: AuthorizedSubscription) {
  const existing = modern === undefined ? [] : subscriptionsOf(cluster, modern);
  const all = existing.map((each) => ({ ...each, membersCount: each.memberIds.size }));
  const same = all.find((each) => areSameSubscription(each, added));
  if (same === undefined) return [...all, { ...added, membersCount: 1 }];
  same.membersCount += 1;
  return all;
}

/** Whether a heartbeat adds a member or may make one use more memory. */
export function heartbeatAdds(modern: ModernState | undefined, request: ConsumerHeartbeat): boolean {
  const member = modern?.members.get(request.memberId);
  if (member === undefined || request.memberEpoch < 0) return request.memberEpoch === memberEpochs.join;
  const { topics = [], regex, instanceId = '', rackId = '', clientId } = request;
  const known = new Set(topics.length === 0 ? [] : member.topics);
  return (
    topics.some((name) => !known.has(name)) ||
    // Even a shorter topic list can take more memory, because the member stops sharing one array with the other members.
    (modern?.members.size !== 1 && new Set(topics).size < known.size) ||
    (Boolean(regex) && (regex !== member.regex || principalSize(request.principal) > principalSize(member.principal))) ||
    textSize([instanceId, rackId, clientId]) > textSize([member.instanceId ?? '', member.rackId ?? '', member.clientId])
  );
}

/** Whether a classic member's join adds a member to a consumer group or may make one use more memory. */
export function joinAdds({ members }: ModernState, { memberId, protocols }: JoinRequest): boolean {
  return !areSameProtocols(protocols, members.get(memberId)?.classic?.protocols ?? []);
}
