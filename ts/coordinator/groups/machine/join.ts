// JoinGroup for classic groups. step.ts calls `join`, which validates the request and then tells four cases apart:
//
// A new member first gets `member-id-required` with an ID to join with (KIP-394), unless its client is too old for that. A new
// static member is added at once. A known member starts a rebalance, or gets its last response again if nothing has changed. A
// static member that has restarted takes its predecessor's place (KIP-345).
//
// A request that takes part in a rebalance gets no response here. It waits until rebalance.ts starts the next generation.

import type { GroupError } from '../../../model/groups/group-errors.js';
import type { GroupProtocol, JoinRequest } from '../../../model/groups/group-requests.js';
import type { Group, RequestId } from './group.js';
import { emptyBytes, joinParametersOf, type Member, metadataSize } from './members.js';
import {
  awaitRebalance,
  completeIfAllJoined,
  dropMember,
  joinResponseFor,
  membersFor,
  withdrawFromRebalance,
} from './rebalance.js';
import { type GroupSettings, nameLengthMax, protocolsMax } from './settings.js';
import type { StepContext } from './step-context.js';

/**
 * Handles a static member that joins without its member ID, which means that its process restarted. It replaces its
 * predecessor under a new ID, which fences the predecessor if that is still alive. A stable group does not rebalance as
 * long as the same protocol would be chosen, which is the purpose of static membership. The new member's metadata is not
 * compared, because it owns no partitions yet whereas its predecessor did.
 */
function replaceStatic(
  context: StepContext,
  requestId: RequestId,
  request: JoinRequest,
  { predecessor, freshId }: { readonly predecessor: Member; readonly freshId: string },
): void {
  const { group } = context;
  const leaderBefore = group.leaderId;
  const { clientId, clientHost } = request;
  const successor = { ...predecessor, memberId: freshId, clientId, clientHost, ...joinParametersOf(request), isNew: false };
  const pendingId = withdrawFromRebalance(group, predecessor);
  if (pendingId !== undefined) context.reject(pendingId, 'fenced-instance-id', predecessor.memberId);
  group.members.replace(predecessor, successor);
  if (group.leaderId === predecessor.memberId) group.leaderId = freshId;
  context.renewSession(successor);
  if (group.state.name === 'Stable' && group.members.chooseProtocol() === group.protocolName) {
    context.recordGroup();
    context.respond('join', requestId, rejoinResponseFor(group, freshId, request.canSkipAssignment ? undefined : leaderBefore));
  } else awaitRebalance(context, requestId, freshId, `static member ${request.instanceId} rejoined as ${freshId}`);
}

/**
 * A returning leader must not compute an assignment, because no member is waiting for one. A client that supports it is
 * told to skip the assignment. An older client is given the previous leader ID, so that it acts as a follower.
 */
function rejoinResponseFor(group: Group, memberId: string, reportedLeaderId: string | undefined) {
  const joined = joinResponseFor(group, memberId);
  if (reportedLeaderId !== undefined) return { ...joined, leaderId: reportedLeaderId, members: [] };
  const isLeader = group.leaderId === memberId;
  return { ...joined, skipAssignment: isLeader, members: isLeader ? membersFor(group) : [] };
}

/** Handles JoinGroup. `freshId` is an unused member ID, for a member that joins without one. */
export function join(context: StepContext, requestId: RequestId, request: JoinRequest, freshId: string): void {
  const error = validateJoin(context, request);
  if (error !== undefined) {
    context.reject(requestId, error, request.memberId);
    if (error === 'group-max-size-reached') dropRejected(context, request);
  } else if (request.memberId === '') joinNewMember(context, requestId, request, freshId);
  else joinKnownMember(context, requestId, request);
}

/** Removes a rejected member or its pending ID, so that the rebalance does not keep waiting for it. */
function dropRejected(context: StepContext, { memberId, instanceId }: JoinRequest): void {
  const { pending, members, state } = context.group;
  const member = members.validate(memberId, instanceId);
  const isAwaited = state.name === 'PreparingRebalance' && typeof member !== 'string';
  if (isAwaited) dropMember(context, member);
  if (isAwaited || pending.take(memberId)) completeIfAllJoined(context);
}

/** Validates a JoinGroup request's session timeout, number of protocols and name lengths, which needs no group state. */
export function checkJoinParameters(settings: GroupSettings, request: JoinRequest): GroupError | undefined {
  const { sessionTimeoutMs } = request;
  if (sessionTimeoutMs < settings.sessionTimeoutMsMin || sessionTimeoutMs > settings.sessionTimeoutMsMax)
    return 'invalid-session-timeout';
  if (request.protocols.length > protocolsMax) return 'group-max-size-reached';
  return namesOf(request).some((name) => name.length > nameLengthMax) ? 'policy-violation' : undefined;
}

function validateJoin(context: StepContext, request: JoinRequest): GroupError | undefined {
  const { group, settings } = context;
  const error = checkJoinParameters(settings, request);
  if (error !== undefined) return error;
  if (group.state.name === 'Dead') return 'coordinator-not-available';
  if (!hasCapacity(context, request)) return 'group-max-size-reached';
  if (!isCompatible(group, request)) return 'inconsistent-group-protocol';
  return undefined;
}

function namesOf({ instanceId = '', clientId, clientHost, protocolType, protocols }: JoinRequest): readonly string[] {
  return [instanceId, clientId, clientHost, protocolType, ...protocols.map(({ name }) => name)];
}

/**
 * Checks the group's size limits. During a rebalance the first members to join are admitted, so a group that exceeds a
 * lowered limit sheds the rest. At other times existing members may stay.
 */
function hasCapacity({ group, settings }: StepContext, request: JoinRequest): boolean {
  const { members, pending, state } = group;
  const member = members.get(request.memberId) ?? members.byInstanceId(request.instanceId);
  const freeSize = settings.groupSizeMax - members.size + (member === undefined ? 0 : metadataSize(member.protocols));
  if (metadataSize(request.protocols) > freeSize) return false;
  if (request.memberId === '' && member === undefined && pending.count >= settings.membersMax) return false;
  if (state.name !== 'PreparingRebalance') return member !== undefined || members.count < settings.membersMax;
  return (member !== undefined && state.joining.has(member.memberId)) || state.joining.size < settings.membersMax;
}

function isCompatible(group: Group, { protocolType, protocols }: JoinRequest): boolean {
  if (protocolType === '' || protocols.length === 0) return false;
  if (group.state.name === 'Empty') return true;
  return group.protocolType === protocolType && group.members.supportsAny(protocols);
}

function joinNewMember(context: StepContext, requestId: RequestId, request: JoinRequest, freshId: string): void {
  const { group } = context;
  const predecessor = group.members.byInstanceId(request.instanceId);
  if (predecessor !== undefined) replaceStatic(context, requestId, request, { predecessor, freshId });
  else if (request.instanceId === undefined && request.requiresKnownMemberId) {
    group.pending.add(freshId, context.deadline(request.sessionTimeoutMs));
    context.reject(requestId, 'member-id-required', freshId);
  } else addMember(context, requestId, request, freshId);
}

function joinKnownMember(context: StepContext, requestId: RequestId, request: JoinRequest): void {
  const { group } = context;
  if (request.instanceId === undefined && group.pending.take(request.memberId)) {
    addMember(context, requestId, request, request.memberId);
    return;
  }
  const member = group.members.validate(request.memberId, request.instanceId);
  if (typeof member === 'string') context.reject(requestId, member, request.memberId);
  else if (changesGeneration(group, member, request)) rejoin(context, requestId, request, member);
  else {
    context.renewSession(member);
    context.respond('join', requestId, joinResponseFor(group, member.memberId));
  }
}

/**
 * Whether a join by a known member triggers a rebalance. A member that only lost its response gets the same response again.
 * A leader that joins a stable group requests a rebalance, because it has seen the subscribed topics change. A cooperative
 * member that has revoked partitions requests one by rejoining immediately with a different subscription.
 */
function changesGeneration({ state, leaderId }: Group, member: Member, { protocols }: JoinRequest): boolean {
  if (state.name === 'PreparingRebalance') return true;
  if (state.name === 'Stable' && leaderId === member.memberId) return true;
  return !areSameProtocols(member.protocols, protocols);
}

export function areSameProtocols(some: readonly GroupProtocol[], others: readonly GroupProtocol[]): boolean {
  return (
    some.length === others.length &&
    some.every(({ name, metadata }, index) => {
      const other = others[index];
      return other !== undefined && other.name === name && Buffer.compare(other.metadata, metadata) === 0;
    })
  );
}

function addMember(context: StepContext, requestId: RequestId, request: JoinRequest, memberId: string): void {
  const { group, settings } = context;
  const { instanceId, clientId, clientHost } = request;
  if (group.members.count === 0) group.protocolType = request.protocolType;
  const joinParameters = joinParametersOf(request);
  const sessionDeadlineMs = context.deadline(settings.newMemberTimeoutMs);
  group.members.add({
    memberId,
    instanceId,
    clientId,
    clientHost,
    ...joinParameters,
    assignment: emptyBytes,
    sessionDeadlineMs,
    isNew: true,
  });
  group.leaderId ??= memberId;
  if (group.state.name === 'PreparingRebalance' && group.state.initial !== undefined) group.state.initial.hasGrown = true;
  awaitRebalance(context, requestId, memberId, `member ${memberId} joined: ${request.reason ?? 'no reason given'}`);
}

function rejoin(context: StepContext, requestId: RequestId, request: JoinRequest, member: Member): void {
  context.group.members.update(member, joinParametersOf(request));
  awaitRebalance(
    context,
    requestId,
    member.memberId,
    `member ${member.memberId} rejoined: ${request.reason ?? 'no reason given'}`,
  );
}
