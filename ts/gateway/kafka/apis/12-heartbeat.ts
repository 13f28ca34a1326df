import { heartbeat } from '@millrace/protocol/kafka/schema/12-heartbeat';
import { groupCode, orUndefined } from './group-codes.js';
import { apiHandler } from './handler.js';

export const heartbeatHandler = apiHandler(heartbeat, ({ operations }, { groupInstanceId, ...member }, respond) => {
  operations.groups.send('heartbeat', { ...member, instanceId: orUndefined(groupInstanceId) }, (result) => {
    respond({ errorCode: result.ok ? 0 : groupCode(result.error.error) });
  });
});
