import type { GroupResponse } from '../../../model/group-requests.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { describeGroups } from '../../../wire/kafka/schema/15-describe-groups.js';
import { mapBounded } from '../../operations/map-bounded.js';
import { withGroupOperations } from './authorized.js';
import { distinct } from './distinct.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

const missingIsErrorFrom = 6;

export const describeGroupsHandler = apiHandler(describeGroups, ({ operations }, request, respond, version) => {
  const groups = distinct(request.groups, (groupId) => groupId);
  mapBounded<string, GroupResponse<'describe'>>(
    groups,
    (groupId, done) => operations.groups.send('describe', { groupId }, done),
    (described) =>
      respond({
        groups: described.map((each, index) => withGroupOperations(request, groupResponse(groups[index] ?? '', each, version))),
      }),
  );
});

const unknown = { groupState: '', protocolType: '', protocolData: '', members: [] } as const;

function groupResponse(groupId: string, described: GroupResponse<'describe'>, version: number) {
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
