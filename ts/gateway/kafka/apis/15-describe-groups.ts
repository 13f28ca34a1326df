import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { describeGroups } from '@millrace/protocol/kafka/schema/15-describe-groups';
import { actions } from '@millrace/protocol/security/actions';
import type { GroupResponse } from '../../../model/groups/group-requests.js';
import { gatherBounded } from '../../operations/map-bounded.js';
import { distinct } from './distinct.js';
import { withGroupOperations } from './group-access.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

const missingIsErrorFrom = 6;

type Described = GroupResponse<'describe'> | Result<never, Failure>;

export const describeGroupsHandler = apiHandler(describeGroups, function* ({ operations, access }, request, respond, version) {
  const { includeAuthorizedOperations } = request;
  const { items: groups } = yield* distinct(request.groups, (groupId) => groupId);
  gatherBounded<string, Described>(
    groups,
    (groupId, done) => {
      const denial = access.check(actions.describeGroup(groupId));
      if (denial === undefined) operations.groups.send('describe', { groupId }, done);
      else done(failed(denial));
    },
    (described) =>
      respond({
        groups: mapLazily(described, (each, index) =>
          withGroupOperations(access, includeAuthorizedOperations, groupResponse(groups[index] ?? '', each, version)),
        ),
      }),
  );
});

const unknown = { groupState: '', protocolType: '', protocolData: '', members: [] } as const;

function groupResponse(groupId: string, described: Described, version: number) {
  if (!described.ok) return { errorCode: groupCode(described.error.error), groupId, ...unknown };
  const { state, protocolType, protocolName, members } = described.value;
  const isMissing = state === 'Dead' && version >= missingIsErrorFrom;
  return {
    errorCode: isMissing ? kafkaErrors.GROUP_ID_NOT_FOUND.code : 0,
    errorMessage: isMissing ? `Group ${groupId} not found.` : null,
    groupId,
    groupState: state,
    protocolType,
    protocolData: protocolName,
    members: members.map(({ instanceId = null, metadata, assignment, ...member }) => {
      return { ...member, groupInstanceId: instanceId, memberMetadata: metadata, memberAssignment: assignment };
    }),
  };
}
