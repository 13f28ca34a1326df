// The one request with which a member of a *modern* group, a KIP-848 consumer group or a share group, joins, stays and leaves.
// Its member epoch says which: 0 joins, -1 leaves, -2 is a static member that will return, and a positive one continues.
//
// A heartbeat is first checked against the member's identity, its epoch and the limits. membership.ts then stores the member's
// subscription, which may lead to a new target assignment. reconcile.ts moves the member one step towards its target, and the
// response carries its partitions if they have changed.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Principal } from '@millrace/protocol/security/principal';
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  type ModernGroupType,
  memberEpochs,
} from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import { wrongType } from '../machine/group.js';
import type { StepContext } from '../machine/step-context.js';
import type { MemberMetadata } from '../records/modern-record.js';
import { checkHeartbeat } from './heartbeat-checks.js';
import { checkLimits } from './limits.js';
import { advance, type Candidate, expectStep, identify, putMember, removeMembers, sessionOf } from './membership.js';
import { ensureModernGroup, modernOf } from './migration.js';
import { haveSamePartitions, holds, noPartitions, toAssignment, withNames } from './partitions.js';
import type { ModernState } from './state.js';
import { sortedNames } from './subscriptions.js';

type Response = Result<HeartbeatResult, GroupRejection>;

/**
 * Handles ConsumerGroupHeartbeat and ShareGroupHeartbeat. A rejected request changes nothing. `freshId` is an unused member ID,
 * for a member that joins without one.
 */
export function modernHeartbeat(
  context: StepContext,
  type: ModernGroupType,
  request: ConsumerHeartbeat,
  freshId: string,
): Response {
  const { modern } = context.group.stored;
  const isJoining = request.memberEpoch === memberEpochs.join;
  const invalid = checkHeartbeat(type, request);
  if (invalid !== undefined) return failed(invalid);
  if (modern?.type !== type && (modern !== undefined || !isJoining)) return failed(notInGroup(type, request, modern));
  if (modern === undefined || isJoining) return join(context, type, { ...request, memberId: request.memberId || freshId });
  const { memberId, instanceId } = request;
  const identified = identify(modern, memberId, instanceId);
  if (typeof identified !== 'string') return failed(identified);
  if (request.memberEpoch < 0) return leave(context, modern, request);
  const candidate = { memberId, knownId: memberId, member: metadataOf(request, modern.members.get(memberId)) };
  const rejection = checkEpoch(context, modern, request) ?? checkLimits(context, type, candidate);
  return rejection === undefined ? accept(context, modern, request, candidate) : failed(rejection);
}

/**
 * The error for a heartbeat whose group is missing, classic or of the other modern type. Kafka returns `group-id-not-found` in
 * all three cases, which its clients treat as fatal. But a member that was cut off for a long time may find its group deleted or
 * converted to a classic one, and only needs to join again, so those two cases get `unknown-member-id`.
 */
export function notInGroup(type: ModernGroupType, request: ConsumerHeartbeat, modern?: ModernState): GroupRejection {
  if (modern !== undefined) return wrongType(request.groupId, type);
  return { error: 'unknown-member-id', message: `Member ${request.memberId} is not a member of the group.` };
}

function join(context: StepContext, type: ModernGroupType, request: ConsumerHeartbeat): Response {
  const { group } = context;
  const { memberId } = request;
  const classicId = group.members.byInstanceId(request.instanceId)?.memberId;
  const knownIdIn = (modern: ModernState | undefined) =>
    modern?.members.has(memberId) === true ? memberId : modern?.memberIdOf(request.instanceId);
  const member = metadataOf(request, undefined);
  const rejection =
    checkInstance(group.stored.modern, request) ??
    checkLimits(context, type, { memberId, knownId: knownIdIn(group.stored.modern) ?? classicId, member }) ??
    checkClassicId(context, request) ??
    ensureModernGroup(context, type, request.principal);
  if (rejection !== undefined) return failed(rejection);
  const modern = modernOf(context);
  return accept(context, modern, request, { memberId, knownId: knownIdIn(modern), member });
}

/** A static member replaces its predecessor only after that has left. A classic one cannot say so, and is fenced instead. */
function checkInstance(modern: ModernState | undefined, { memberId, instanceId }: ConsumerHeartbeat): GroupRejection | undefined {
  const holderId = modern?.memberIdOf(instanceId);
  if (modern === undefined || holderId === undefined || holderId === memberId) return undefined;
  const hasLeft = modern.currentOf(holderId).memberEpoch === memberEpochs.leaveTemporarily;
  if (!modern.members.has(memberId) && (hasLeft || modern.members.get(holderId)?.classic !== undefined)) return undefined;
  const message = `Static member ${memberId} cannot join the group, because instance ID ${instanceId} is owned by member ${holderId}.`;
  return { error: 'unreleased-instance-id', message };
}

function checkClassicId({ group }: StepContext, { memberId }: ConsumerHeartbeat): GroupRejection | undefined {
  const classic = group.members.get(memberId) ?? group.stored.modern?.members.get(memberId)?.classic;
  return classic && { error: 'invalid-request', message: `MemberId ${memberId} belongs to a member of the classic protocol.` };
}

/** An older epoch is accepted if the member may have missed a response, and uses no partition that it has lost since. */
function checkEpoch(context: StepContext, modern: ModernState, request: ConsumerHeartbeat): GroupRejection | undefined {
  const { memberId, memberEpoch: sent, owned } = request;
  const { memberEpoch, previousEpoch, assigned, revoking } = modern.currentOf(memberId);
  if (sent === memberEpoch) return checkClassicId(context, request);
  const mayHaveMissed = sent < memberEpoch && sent >= Math.max(previousEpoch, sessionOf(context, memberId).confirmedEpoch);
  const holdsAll = owned?.every(({ topicId, partitions }) =>
    partitions.every((partition) => holds(assigned, topicId, partition) || holds(revoking, topicId, partition)),
  );
  if (mayHaveMissed && (holdsAll ?? modern.type === 'share')) return checkClassicId(context, request);
  const message = `The member has epoch ${sent}, but the coordinator has ${memberEpoch}. It must abandon all its partitions and rejoin.`;
  return { error: 'fenced-member-epoch', message };
}

function metadataOf(request: ConsumerHeartbeat, before: MemberMetadata | undefined): MemberMetadata {
  const regex = (request.regex ?? before?.regex) || undefined;
  return {
    instanceId: request.instanceId ?? before?.instanceId,
    rackId: request.rackId ?? before?.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    topics: request.topics === undefined ? (before?.topics ?? []) : sortedNames(request.topics),
    regex,
    principal: regex === undefined ? undefined : regexPrincipalOf(request, before?.principal),
    rebalanceTimeoutMs: request.rebalanceTimeoutMs ?? before?.rebalanceTimeoutMs ?? -1,
    sessionTimeoutMs: request.sessionTimeoutMs ?? before?.sessionTimeoutMs,
    assignor: request.assignor ?? before?.assignor,
    classic: undefined,
  };
}

/**
 * A regular expression stays with the principal that sent it. Otherwise a client could set one under another member's ID, and
 * that member's next heartbeat would have it matched with more permissions. An unchanged principal remains the same object.
 */
function regexPrincipalOf({ regex, principal }: ConsumerHeartbeat, before: Principal | undefined): Principal | undefined {
  if (before === undefined) return principal;
  return regex === undefined || JSON.stringify(principal) === JSON.stringify(before) ? before : principal;
}

function accept(context: StepContext, modern: ModernState, request: ConsumerHeartbeat, candidate: Candidate): Response {
  const { memberId } = candidate;
  putMember(context, modern, candidate);
  sessionOf(context, memberId).confirmedEpoch = request.memberEpoch;
  const before = modern.currentOf(memberId);
  const hasAdvanced = advance(context, modern, memberId, { memberEpoch: request.memberEpoch, owned: request.owned });
  const { memberEpoch, state, assigned } = modern.currentOf(memberId);
  if (hasAdvanced) expectStep(context, memberId, state === 'unrevoked' ? 'revoke' : undefined);
  const isKnown = request.memberEpoch === before.memberEpoch && haveSamePartitions(before.assigned, assigned);
  const assignment = isKnown && !isFull(modern, request) ? undefined : withNames(context.cluster, toAssignment(assigned));
  return ok({ memberId, memberEpoch, ...context.timingOf(modern.type), assignment });
}

/**
 * Whether the request has all of its optional fields. A client sends those after an error, and then needs its assignment again.
 */
function isFull({ type }: ModernState, { topics, regex, rebalanceTimeoutMs, owned }: ConsumerHeartbeat): boolean {
  return (topics ?? regex) !== undefined && (type === 'share' || (rebalanceTimeoutMs !== undefined && owned !== undefined));
}

function leave(context: StepContext, modern: ModernState, request: ConsumerHeartbeat): Response {
  const { memberId, memberEpoch } = request;
  const rejection = checkClassicId(context, request);
  if (rejection !== undefined) return failed(rejection);
  if (memberEpoch === memberEpochs.leave) removeMembers(context, modern, [memberId], 'left');
  else {
    const value = { ...modern.currentOf(memberId), memberEpoch, state: 'stable', revoking: noPartitions } as const;
    context.recordModern(modern.type, { part: 'current', memberId, value });
    expectStep(context, memberId, undefined);
  }
  return ok({ memberId, memberEpoch, ...context.timingOf(modern.type) });
}
