import { consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/68-consumer-group-heartbeat';
import { emptyIdError, formatClientHost, groupErrorOf, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

const ownMemberIdFrom = 1;

export const consumerGroupHeartbeatHandler = apiHandler(consumerGroupHeartbeat, (context, request, respond, version) => {
  const { groupId, memberId, memberEpoch, rebalanceTimeoutMs } = request;
  if (groupId === '' || (memberId === '' && version >= ownMemberIdFrom)) {
    respond(emptyIdError(groupId === '' ? 'GroupId' : 'MemberId'));
    return;
  }
  const heartbeat = {
    groupId,
    memberId,
    memberEpoch,
    clientId: context.clientId ?? '',
    clientHost: formatClientHost(context.clientHost),
    instanceId: orUndefined(request.instanceId),
    rackId: orUndefined(request.rackId),
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? undefined : rebalanceTimeoutMs,
    topics: orUndefined(request.subscribedTopicNames),
    regex: orUndefined(request.subscribedTopicRegex),
    principal: context.access.memberPrincipal,
    assignor: orUndefined(request.serverAssignor),
    owned: orUndefined(request.topicPartitions),
  };
  context.operations.groups.send('consumerHeartbeat', heartbeat, (response) => {
    if (!response.ok) return respond(groupErrorOf(response.error));
    const { assignment: assigned, ...member } = response.value;
    const subscriber = { groupId, memberId: member.memberId, topics: heartbeat.topics };
    const assignment = member.memberEpoch < 0 ? undefined : context.assignment.filter(context.access, subscriber, assigned);
    respond({ ...member, errorCode: 0, assignment: assignment && { topicPartitions: assignment } });
  });
});
