import { shareGroupHeartbeat } from '@millrace/protocol/kafka/schema/76-share-group-heartbeat';
import { emptyIdError, formatClientHost, groupErrorOf, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

export const shareGroupHeartbeatHandler = apiHandler(shareGroupHeartbeat, (context, request, respond) => {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = request;
  if (groupId === '') {
    respond(emptyIdError('GroupId'));
    return;
  }
  const client = {
    clientId: context.clientId ?? '',
    clientHost: formatClientHost(context.clientHost),
    rackId: orUndefined(rackId),
  };
  const heartbeat = { groupId, memberId, memberEpoch, ...client, topics: orUndefined(subscribedTopicNames) };
  context.operations.groups.send('shareHeartbeat', heartbeat, (response) => {
    if (!response.ok) return respond(groupErrorOf(response.error));
    const { assignment, sessionTimeoutMs: _sessionTimeoutMs, ...member } = response.value;
    respond({ errorCode: 0, ...member, assignment: assignment === undefined ? null : { topicPartitions: assignment } });
  });
});
