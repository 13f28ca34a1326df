import { topicIdBytes } from '@millrace/protocol/ids';
import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { excludeInternalPrefix } from '../../../model/groups/group-cluster.js';
import { ofVisibleTopics } from '../../authorization/web-rules.js';
import type { MemberEvent, OnConfirmed } from '../../members/member.js';
import { clientName } from '../../requests/client-name.js';
import { type MessageContext, type MessageHandler, wireError } from './handler.js';

const defaultRebalanceTimeoutMs = 30_000;

/** Kafka's format, with the leading slash of Java's `InetAddress` and without the port. */
export function clientHostOf({ transport }: MessageContext): string {
  return `/${transport.host}`;
}

export const joinGroup: MessageHandler<'joinGroup'> = (context, requestId, body, access) => {
  const { groupId, memberId, topics, pattern } = body;
  if (topics.length === 0 && pattern === '')
    return context.fail(requestId, { error: 'invalid-request', message: 'a member needs topics or a pattern' });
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

export const leaveGroup: MessageHandler<'leaveGroup'> = (context, requestId, { groupId, memberId, instanceId }) => {
  context.members.leave({ groupId, memberId, instanceId: instanceId || undefined }, (result) => {
    if (result.ok) context.respond(requestId, { leaveGroup: {} });
    else context.fail(requestId, result.error);
  });
};

export function wireMemberEvent(memberId: string, event: MemberEvent): Draft<ServerMessage> {
  if (event.kind === 'heartbeat-due') return { groupHeartbeatDue: { memberId } };
  if (event.kind === 'ended') return { groupMemberEnded: { memberId, error: wireError(event.failure) } };
  const { memberEpoch, sequence } = event.assignment;
  const topics = event.assignment.topics.map((each) => ({ ...each, topicId: topicIdBytes(each.topicId) }));
  return { groupAssignment: { memberId, memberEpoch, sequence, topics } };
}
