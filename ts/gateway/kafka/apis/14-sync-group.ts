import { syncGroup } from '@millrace/protocol/kafka/schema/14-sync-group';
import { groupCode, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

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
