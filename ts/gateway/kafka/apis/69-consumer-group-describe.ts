import type { Result } from '@millrace/common/result';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { consumerGroupDescribe } from '@millrace/protocol/kafka/schema/69-consumer-group-describe';
import type { DescribedMember, DescribedModernGroup, NamedPartitions } from '../../../model/groups/group-members.js';
import { gatherBounded } from '../../operations/map-bounded.js';
import { distinct } from './distinct.js';
import { describeModernGroup, withGroupOperations } from './group-access.js';
import { apiHandler } from './handler.js';
import type { Outcome } from './outcome.js';

export const consumerGroupDescribeHandler = apiHandler(consumerGroupDescribe, function* (context, request, respond) {
  const { items: groupIds } = yield* distinct(request.groupIds, (groupId) => groupId);
  gatherBounded<string, Result<DescribedModernGroup, Outcome>>(
    groupIds,
    (groupId, done) => describeModernGroup(context, { groupId, type: 'consumer' }, done),
    (described) =>
      respond({
        groups: mapLazily(described, (each, index) =>
          withGroupOperations(context.access, request.includeAuthorizedOperations, groupResponse(groupIds[index] ?? '', each)),
        ),
      }),
  );
});

const unknown = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] } as const;

function groupResponse(groupId: string, described: Result<DescribedModernGroup, Outcome>) {
  if (!described.ok) return { groupId, ...unknown, ...described.error };
  const { state: groupState, groupEpoch, assignmentEpoch, assignor: assignorName, members } = described.value;
  return { errorCode: 0, groupId, groupState, groupEpoch, assignmentEpoch, assignorName, members: members.map(memberResponse) };
}

function memberResponse({ topics, regex = '', isClassic, assignment, targetAssignment, ...member }: DescribedMember) {
  return {
    ...member,
    subscribedTopicNames: topics,
    subscribedTopicRegex: regex,
    assignment: assignmentResponse(assignment),
    targetAssignment: assignmentResponse(targetAssignment),
    memberType: isClassic ? 0 : 1,
  };
}

function assignmentResponse(assignment: readonly NamedPartitions[]) {
  const existing = assignment.filter(({ topic }) => topic !== '');
  return { topicPartitions: existing.map(({ topic: topicName, topicId, partitions }) => ({ topicId, topicName, partitions })) };
}
