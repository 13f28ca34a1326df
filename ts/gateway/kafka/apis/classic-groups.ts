// Handlers of the APIs of the classic group protocol.

import { heartbeat, joinGroup, leaveGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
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

export const heartbeatHandler = apiHandler(heartbeat, ({ operations }, { groupInstanceId, ...member }, respond) => {
  operations.groups.send('heartbeat', { ...member, instanceId: orUndefined(groupInstanceId) }, (result) => {
    respond({ errorCode: result.ok ? 0 : groupCode(result.error.error) });
  });
});

const batchedFrom = 3;

export const leaveGroupHandler = apiHandler(leaveGroup, ({ operations }, { groupId, memberId, members }, respond, version) => {
  const named = members.map((member) => ({
    memberId: member.memberId,
    instanceId: orUndefined(member.groupInstanceId),
    reason: orUndefined(member.reason),
  }));
  const leaving = version < batchedFrom ? [{ memberId }] : named;
  operations.groups.send('leave', { groupId, members: leaving }, (result) => {
    if (!result.ok) return respond({ errorCode: groupCode(result.error.error), members: [] });
    const memberResults = result.value.members.map(({ memberId, instanceId = null, error }) => {
      return { memberId, groupInstanceId: instanceId, errorCode: groupCode(error) };
    });
    if (version < batchedFrom) respond({ errorCode: memberResults[0]?.errorCode ?? 0 });
    else respond({ errorCode: 0, members: memberResults });
  });
});

const noAssignment = new Uint8Array(0);

export const syncGroupHandler = apiHandler(syncGroup, ({ operations }, request, respond) => {
  const { groupId, generationId, memberId, assignments } = request;
  const sync = {
    groupId,
    generationId,
    memberId,
    instanceId: orUndefined(request.groupInstanceId),
    protocolType: orUndefined(request.protocolType),
    protocolName: orUndefined(request.protocolName),
    // Copy the assignments, because they outlive the request frame.
    assignments: assignments.map((each) => ({ memberId: each.memberId, assignment: each.assignment.slice() })),
  };
  operations.groups.send('sync', sync, (synced) => {
    if (synced.ok) respond({ errorCode: 0, ...synced.value });
    else respond({ errorCode: groupCode(synced.error.error), assignment: noAssignment });
  });
});
