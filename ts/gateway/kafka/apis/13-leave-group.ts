import { leaveGroup } from '@millrace/protocol/kafka/schema/13-leave-group';
import { groupCode, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

const batchedFrom = 3;

export const leaveGroupHandler = apiHandler(leaveGroup, ({ operations }, { groupId, memberId, members }, respond, version) => {
  const named = members.map((member) => ({
    memberId: member.memberId,
    instanceId: orUndefined(member.groupInstanceId),
    reason: orUndefined(member.reason),
  }));
  const leaving = version < batchedFrom ? [{ memberId }] : named;
  operations.groups.send('leave', { groupId, members: leaving }, (result) => {
    if (!result.ok) {
      respond({ errorCode: groupCode(result.error.error), members: [] });
      return;
    }
    const memberResults = result.value.members.map(({ memberId, instanceId = null, error }) => {
      return { memberId, groupInstanceId: instanceId, errorCode: groupCode(error) };
    });
    if (version < batchedFrom) respond({ errorCode: memberResults[0]?.errorCode ?? 0 });
    else respond({ errorCode: 0, members: memberResults });
  });
});
