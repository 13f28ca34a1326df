import type { Result } from '@millrace/common/result';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { shareGroupDescribe } from '@millrace/protocol/kafka/schema/77-share-group-describe';
import type { DescribedModernGroup } from '../../../model/groups/group-members.js';
import { gatherBounded } from '../../operations/map-bounded.js';
import { distinct } from './distinct.js';
import { describeModernGroup, withGroupOperations } from './group-access.js';
import { apiHandler } from './handler.js';
import type { Outcome } from './outcome.js';

export const shareGroupDescribeHandler = apiHandler(shareGroupDescribe, function* (context, request, respond) {
  const { items: groupIds } = yield* distinct(request.groupIds, (groupId) => groupId);
  gatherBounded<string, ReturnType<typeof groupResponse>>(
    groupIds,
    (groupId, done) => describeModernGroup(context, { groupId, type: 'share' }, (each) => done(groupResponse(groupId, each))),
    (groups) =>
      respond({
        groups: mapLazily(groups, (each) => withGroupOperations(context.access, request.includeAuthorizedOperations, each)),
      }),
  );
});

function groupResponse(groupId: string, described: Result<DescribedModernGroup, Outcome>) {
  if (!described.ok) return { groupId, members: [], ...described.error };
  const { state: groupState, groupEpoch, assignmentEpoch, assignor: assignorName } = described.value;
  const members = described.value.members.map(({ rackId = null, topics, assignment, ...member }) => ({
    ...member,
    rackId,
    subscribedTopicNames: topics,
    assignment: { topicPartitions: assignment.map((each) => ({ ...each, topicName: each.topic })) },
  }));
  return { errorCode: 0, groupId, groupState, groupEpoch, assignmentEpoch, assignorName, members };
}
