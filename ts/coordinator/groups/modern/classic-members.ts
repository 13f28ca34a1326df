import type { GroupError } from '../../../model/groups/group-errors.js';
import type { JoinRequest, LeaveRequest, MemberClaim, SyncRequest } from '../../../model/groups/group-requests.js';
import type { RequestId } from '../machine/group.js';
import { checkJoinParameters, join } from '../machine/join.js';
import { joinParametersOf } from '../machine/members.js';
import type { StepContext } from '../machine/step-context.js';
import { consumerProtocolType, decodeSubscription } from '../records/consumer-protocol.js';
import { checkLimits } from './limits.js';
import { advance, expectStep, identify, putMember, removeMembers, renewSession, sessionOf } from './membership.js';
import { classicAssignmentOf, classicMemberOf, downgrade } from './migration.js';
import { withIds } from './partitions.js';
import { canAdvance } from './reconcile.js';
import { type ModernState, protocolsSize } from './state.js';
import { mayDescribe } from './subscriptions.js';

// Serves members that use the classic protocol in a consumer group. Each has rebalances of its own and is never the leader:
// JoinGroup reports its partitions and reconciles it, SyncGroup returns the result, and Heartbeat says when to join again.

export function joinAsClassic(
  context: StepContext,
  modern: ModernState,
  requestId: RequestId,
  { request, freshId }: { readonly request: JoinRequest; readonly freshId: string },
): void {
  const error = checkJoinParameters(context.settings, request) ?? checkProtocols(context, modern, request);
  const isNew = request.memberId === '';
  if (error !== undefined) context.reject(requestId, error, request.memberId);
  else if (modern.members.size === 0) {
    if (isNew) downgrade(context, modern, []);
    join(context, requestId, request, freshId);
  } else if (isNew && request.instanceId === undefined && request.requiresKnownMemberId)
    context.reject(requestId, 'member-id-required', freshId);
  else {
    const failure = admit(context, modern, requestId, request, isNew ? freshId : request.memberId);
    if (failure !== undefined) context.reject(requestId, failure, request.memberId);
  }
}

/** The classic members must keep a protocol in common, for the time when the group is a classic group again. */
function checkProtocols({ settings }: StepContext, modern: ModernState, request: JoinRequest): GroupError | undefined {
  const { protocolType, protocols } = request;
  if (modern.type === 'share' || protocolType === '' || protocols.length === 0) return 'inconsistent-group-protocol';
  if (modern.members.size === 0) return undefined;
  if (protocolsSize(protocols) > settings.groupSizeMax) return 'group-max-size-reached';
  let shared = new Set(protocols.map(({ name }) => name));
  for (const { classic } of modern.members.values())
    if (classic !== undefined) shared = new Set(classic.protocols.map(({ name }) => name).filter((name) => shared.has(name)));
  const isAllowed = protocolType === consumerProtocolType && shared.size > 0 && settings.migrationPolicy !== 'disabled';
  return isAllowed ? undefined : 'inconsistent-group-protocol';
}

function admit(
  context: StepContext,
  modern: ModernState,
  requestId: RequestId,
  request: JoinRequest,
  memberId: string,
): GroupError | undefined {
  const { instanceId, protocols } = request;
  const [protocol] = protocols;
  const subscription = protocol && decodeSubscription(protocol.metadata);
  if (protocol === undefined || subscription === undefined) return 'inconsistent-group-protocol';
  const known = modern.members.get(memberId);
  if (known !== undefined && known.classic === undefined) return 'unknown-member-id';
  const identified = request.memberId === '' || instanceId === undefined ? memberId : identify(modern, memberId, instanceId);
  if (typeof identified !== 'string') return identified.error;
  const details = { ...request, instanceId: instanceId ?? known?.instanceId, ...joinParametersOf(request) };
  const knownId = known === undefined ? modern.memberIdOf(instanceId) : memberId;
  const candidate = { memberId, knownId, member: classicMemberOf(details, subscription) };
  // The gateway does not read a classic member's subscription, and the assignment would show which of its topics exist.
  if (!mayDescribe(context.cluster, request.principal, candidate.member.topics)) return 'topic-authorization-failed';
  const rejection = checkLimits(context, 'consumer', candidate);
  if (rejection !== undefined) return rejection.error;
  putMember(context, modern, candidate);
  const owned = knownId === memberId ? withIds(context.cluster, subscription.owned) : [];
  advance(context, modern, memberId, { memberEpoch: modern.currentOf(memberId).memberEpoch, owned });
  expectStep(context, memberId, 'sync');
  context.respond('join', requestId, {
    memberId,
    generationId: modern.currentOf(memberId).memberEpoch,
    protocolType: consumerProtocolType,
    protocolName: protocol.name,
    leaderId: '',
    skipAssignment: false,
    members: [],
  });
  return undefined;
}

export function syncAsClassic(context: StepContext, modern: ModernState, requestId: RequestId, request: SyncRequest): void {
  const { memberId } = request;
  const error = checkClaim(modern, request);
  if (error !== undefined) {
    context.reject(requestId, error);
    return;
  }
  const names = modern.members.get(memberId)?.classic?.protocols.map(({ name }) => name) ?? [];
  // A member that joined just before the upgrade names the protocol that the classic group chose, which need not be its first.
  const { protocolType = consumerProtocolType, protocolName = names[0] ?? '' } = request;
  const isConsistent = protocolType === consumerProtocolType && names.includes(protocolName);
  const { state, memberEpoch } = modern.currentOf(memberId);
  // A classic group persists only its chosen protocol. After a coordinator failover and an upgrade, `names` can therefore lack
  // the protocol in this SyncGroup. INCONSISTENT_GROUP_PROTOCOL is fatal to clients, so a member in an older epoch is told to
  // rejoin instead. Its JoinGroup supplies the full list again.
  if (!isConsistent && memberEpoch === modern.epoch) {
    context.reject(requestId, 'inconsistent-group-protocol');
    return;
  }
  renewSession(context, modern, memberId);
  // A member that must revoke partitions stays in its old epoch, and learns of them only here.
  if (!isConsistent || (memberEpoch !== modern.targetEpoch && state !== 'unrevoked')) {
    demandJoin(context, requestId, memberId);
    return;
  }
  if (sessionOf(context, memberId).owed?.step === 'sync') expectStep(context, memberId, undefined);
  const assignment = classicAssignmentOf(context.cluster, modern, memberId);
  context.respond('sync', requestId, { protocolType: consumerProtocolType, protocolName, assignment });
}

export function heartbeatAsClassic(context: StepContext, modern: ModernState, requestId: RequestId, claim: MemberClaim): void {
  const { memberId } = claim;
  const error = checkClaim(modern, claim);
  if (error !== undefined) {
    context.reject(requestId, error);
    return;
  }
  renewSession(context, modern, memberId);
  if (modern.currentOf(memberId).state === 'unrevoked' || canAdvance(modern, memberId)) demandJoin(context, requestId, memberId);
  else context.respond('heartbeat', requestId, undefined);
}

function demandJoin(context: StepContext, requestId: RequestId, memberId: string): void {
  if (sessionOf(context, memberId).owed?.step !== 'join') expectStep(context, memberId, 'join');
  context.reject(requestId, 'rebalance-in-progress');
}

function checkClaim(modern: ModernState, { memberId, instanceId, generationId }: MemberClaim): GroupError | undefined {
  const identified = identify(modern, memberId, instanceId);
  if (typeof identified !== 'string') return identified.error;
  if (modern.members.get(memberId)?.classic === undefined) return 'unknown-member-id';
  return generationId === modern.currentOf(memberId).memberEpoch ? undefined : 'illegal-generation';
}

/** Admin clients also remove members of the consumer protocol with LeaveGroup. */
export function leaveAsClassic(context: StepContext, modern: ModernState, requestId: RequestId, request: LeaveRequest): void {
  const leaving = new Set<string>();
  const members = request.members.map(({ memberId, instanceId }) => {
    const identified = identify(modern, memberId === '' ? (modern.memberIdOf(instanceId) ?? '') : memberId, instanceId);
    if (modern.type === 'share') return { memberId, instanceId, error: 'unknown-member-id' as const };
    if (typeof identified === 'string') leaving.add(identified);
    return { memberId, instanceId, error: typeof identified === 'string' ? undefined : identified.error };
  });
  removeMembers(context, modern, [...leaving], 'left');
  context.respond('leave', requestId, { members });
}
