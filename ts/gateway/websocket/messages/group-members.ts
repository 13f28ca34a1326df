// Handlers of the WebSocket requests with which a client joins a consumer group, stays in it and leaves it. The gateway talks to
// the coordinator for the client (../../members/member.ts).
//
// A join or a heartbeat returns a *lease*: the time for which the client may process its partitions without another response. A
// member can also *move* to another connection without a rebalance. It leaves with `isMoving`, which returns its state, and
// passes that state to its next join as `moved`.

import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import type { GroupAssignment, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { excludeInternalPrefix } from '../../../model/groups/group-cluster.js';
import type { TopicPartitions } from '../../../model/groups/group-members.js';
import { ofVisibleTopics } from '../../authorization/web-rules.js';
import type { MemberEvent, OnConfirmed } from '../../members/member.js';
import type { MemberAssignment } from '../../members/ownership.js';
import { clientName } from '../../requests/client-name.js';
import { invalidRequest, type MessageContext, type MessageHandler, wireError } from './handler.js';

const defaultRebalanceTimeoutMs = 30_000;

/** Kafka's format, with the leading slash of Java's `InetAddress` and without the port. */
export function clientHostOf({ transport }: MessageContext): string {
  return `/${transport.host}`;
}

/** The most unacknowledged revocations that a moved member may bring. Each costs a pass over the assignment. */
const movedRevocationsMax = 100;

export const joinGroup: MessageHandler<'joinGroup'> = (context, requestId, body, access) => {
  const { groupId, memberId, topics, pattern, moved } = body;
  if ((moved?.revocations.length ?? 0) > movedRevocationsMax)
    return context.fail(requestId, invalidRequest(`moved has more than ${movedRevocationsMax} revocations`));
  if (topics.length === 0 && pattern === '') return context.fail(requestId, invalidRequest('a member needs topics or a pattern'));
  const join = {
    groupId,
    memberId,
    // The list is kept and sent with every heartbeat, and the coordinator's limits apply only to distinct names.
    topics: [...new Set(topics)],
    regex: pattern === '' ? undefined : excludeInternalPrefix + pattern,
    principal: access.memberPrincipal,
    instanceId: body.instanceId || undefined,
    assignor: body.assignor || undefined,
    rebalanceTimeoutMs: body.rebalanceTimeoutMs || defaultRebalanceTimeoutMs,
    sessionTimeoutMs: body.sessionTimeoutMs || undefined,
    clientId: clientName(body.clientId) || (context.client ?? ''),
    clientHost: clientHostOf(context),
    moved: moved?.latest ? { latest: assignmentOf(moved.latest), revocations: moved.revocations.map(assignmentOf) } : undefined,
  };
  const onJoined: OnConfirmed = (lease) => {
    if (lease.ok) context.respondImmediately(requestId, { joinGroup: { leaseMs: lease.value } });
    else context.fail(requestId, lease.error);
  };
  context.members.join(join, onJoined, (assignment) => ofVisibleTopics(access, assignment));
};

export const groupHeartbeat: MessageHandler<'groupHeartbeat'> = (context, requestId, { memberId, acknowledgedSequence }) => {
  context.members.heartbeat(memberId, acknowledgedSequence, (lease) => {
    if (lease.ok) context.respond(requestId, { groupHeartbeat: { leaseMs: lease.value } });
    else context.fail(requestId, lease.error);
  });
};

export const leaveGroup: MessageHandler<'leaveGroup'> = (context, requestId, { groupId, memberId, instanceId, isMoving }) => {
  if (isMoving) {
    const result = context.members.move(groupId, memberId);
    if (!result.ok) return context.fail(requestId, result.error);
    const { latest, revocations } = result.value;
    const moved = { latest: wireAssignment(latest), revocations: revocations.map(wireAssignment) };
    return context.respond(requestId, { leaveGroup: { moved } });
  }
  context.members.leave({ groupId, memberId, instanceId: instanceId || undefined }, (result) => {
    if (result.ok) context.respond(requestId, { leaveGroup: {} });
    else context.fail(requestId, result.error);
  });
};

export function wireMemberEvent(memberId: string, event: MemberEvent): Draft<ServerMessage> {
  if (event.kind === 'heartbeat-due') return { groupHeartbeatDue: { memberId } };
  if (event.kind === 'ended') return { groupMemberEnded: { memberId, error: wireError(event.failure) } };
  return { groupAssignment: { memberId, ...wireAssignment(event.assignment) } };
}

function wireAssignment<T extends { readonly topics: readonly TopicPartitions[] }>(assignment: T) {
  return { ...assignment, topics: assignment.topics.map((each) => ({ ...each, topicId: topicIdBytes(each.topicId) })) };
}

function assignmentOf({ memberEpoch, sequence, topics }: GroupAssignment): MemberAssignment {
  const known = topics.flatMap(({ topic, partitions, topicId: bytes }) => {
    const topicId = topicIdOf(bytes);
    return topicId === undefined ? [] : { topic, topicId, partitions };
  });
  return { memberEpoch, sequence, topics: known };
}
