import { failed, ok } from '@millrace/common/result';
import type { GroupError } from '../../../model/groups/group-errors.js';
import { memberEpochs } from '../../../model/groups/group-members.js';
import type { GroupRequest, GroupResponse, LeaveRequest } from '../../../model/groups/group-requests.js';
import { notInGroup } from '../modern/heartbeat.js';
import { checkHeartbeat } from '../modern/heartbeat-checks.js';
import { describeMissingGroup } from './describe.js';
import { fetchOffsets } from './offsets.js';

/** Returns the response for a group that does not exist, or `undefined` if the request creates the group. */
export function responseForMissingGroup(request: GroupRequest): GroupResponse | undefined {
  switch (request.operation) {
    case 'join':
      return request.memberId === '' ? undefined : failed({ error: 'unknown-member-id', memberId: request.memberId });
    case 'consumerHeartbeat':
    case 'shareHeartbeat': {
      if (request.memberEpoch === memberEpochs.join) return undefined;
      const type = request.operation === 'shareHeartbeat' ? 'share' : 'consumer';
      return failed(checkHeartbeat(type, request) ?? notInGroup(type, request));
    }
    case 'awaitChange':
      return ok({ isChanged: true });
    case 'alterShareOffsets':
      return undefined;
    case 'openShareState':
    case 'readSharePage':
    case 'writeShareState':
    case 'describeShareOffsets':
    case 'deleteShareOffsets':
    case 'describeModern':
    case 'overview':
      return failed({ error: 'group-id-not-found', message: `Group ${request.groupId} not found.` });
    case 'commit':
      if (request.generationId < 0) return undefined;
      return reject(request.supportsGroupIdNotFound ? 'group-id-not-found' : 'illegal-generation');
    case 'sync':
    case 'heartbeat':
      return reject('unknown-member-id');
    case 'leave':
      return ok({ members: allUnknown(request) });
    case 'fetchOffsets':
      return ok(fetchOffsets(undefined, request));
    case 'commitProgress':
    case 'skipRecord':
    case 'deleteOffsets':
    case 'deleteGroup':
      return reject('group-id-not-found');
    case 'describe':
      return ok(describeMissingGroup(request.groupId));
  }
}

const reject = (error: GroupError): GroupResponse => failed({ error });

function allUnknown({ members }: LeaveRequest) {
  return members.map(({ memberId, instanceId }) => ({ memberId, instanceId, error: 'unknown-member-id' as const }));
}
