import type { GroupResponse } from '../../../model/group-requests.js';
import { shareGroupDescribe } from '../../../wire/kafka/schema/77-share-group-describe.js';
import { mapBounded } from '../../operations/map-bounded.js';
import { withGroupOperations } from './authorized.js';
import { distinct } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';

export const shareGroupDescribeHandler = apiHandler(shareGroupDescribe, ({ operations }, request, respond) => {
  const groupIds = distinct(request.groupIds, (groupId) => groupId);
  mapBounded<string, ReturnType<typeof groupResponse>>(
    groupIds,
    (groupId, done) =>
      operations.groups.send('describeModern', { groupId, type: 'share' }, (each) => done(groupResponse(groupId, each))),
    (groups) => respond({ groups: groups.map((each) => withGroupOperations(request, each)) }),
  );
});

function groupResponse(groupId: string, described: GroupResponse<'describeModern'>) {
  if (!described.ok) return { ...groupErrorOf(described.error), groupId, members: [] };
  const { state: groupState, groupEpoch, assignmentEpoch, assignor: assignorName } = described.value;
  const members = described.value.members.map(({ rackId = null, topics, assignment, ...member }) => ({
    ...member,
    rackId,
    subscribedTopicNames: topics,
    assignment: { topicPartitions: assignment.map((each) => ({ ...each, topicName: each.topic })) },
  }));
  return { errorCode: 0, groupId, groupState, groupEpoch, assignmentEpoch, assignorName, members };
}
