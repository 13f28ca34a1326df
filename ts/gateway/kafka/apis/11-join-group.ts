import { joinGroup } from '@millrace/protocol/kafka/schema/11-join-group';
import { formatClientHost, groupCode, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

const rebalanceTimeoutFrom = 1;
const memberIdRequiredFrom = 4;
const nullNameFrom = 7;
const skipAssignmentFrom = 9;

export const joinGroupHandler = apiHandler(joinGroup, (context, request, respond, version) => {
  const { operations, access, clientId, clientHost } = context;
  const { memberId, protocolType, protocols } = request;
  const join = {
    groupId: request.groupId,
    memberId,
    instanceId: orUndefined(request.groupInstanceId),
    clientId: clientId ?? '',
    clientHost: formatClientHost(clientHost),
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs: version < rebalanceTimeoutFrom ? undefined : request.rebalanceTimeoutMs,
    protocolType,
    // Copy the metadata, because it outlives the request frame.
    protocols: protocols.map(({ name, metadata }) => ({ name, metadata: metadata.slice() })),
    requiresKnownMemberId: version >= memberIdRequiredFrom,
    canSkipAssignment: version >= skipAssignmentFrom,
    principal: access.memberPrincipal,
    reason: orUndefined(request.reason),
  };
  operations.groups.send('join', join, (joined) => {
    if (!joined.ok) {
      const { error, memberId: assignedId = memberId } = joined.error;
      const protocolName = version < nullNameFrom ? '' : null;
      respond({ errorCode: groupCode(error), protocolName, leader: '', memberId: assignedId, members: [] });
      return;
    }
    const { leaderId, members, ...rest } = joined.value;
    const responseMembers = members.map(({ instanceId = null, ...member }) => ({ ...member, groupInstanceId: instanceId }));
    respond({ ...rest, errorCode: 0, leader: leaderId, members: responseMembers });
  });
});
