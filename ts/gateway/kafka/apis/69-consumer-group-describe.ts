import type { DescribedMember, NamedPartitions } from '../../../model/group-members.js';
import type { GroupResponse } from '../../../model/group-requests.js';
import { consumerGroupDescribe } from '../../../wire/kafka/schema/69-consumer-group-describe.js';
import { mapBounded } from '../../operations/map-bounded.js';
import { withGroupOperations } from './authorized.js';
import { distinct } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';

export const consumerGroupDescribeHandler = apiHandler(consumerGroupDescribe, ({ operations }, request, respond) => {
  const groupIds = distinct(request.groupIds, (groupId) => groupId);
  mapBounded<string, GroupResponse<'describeModern'>>(
    groupIds,
    (groupId, done) => operations.groups.send('describeModern', { groupId, type: 'consumer' }, done),
    (described) =>
      respond({
        groups: described.map((each, index) => withGroupOperations(request, groupResponse(groupIds[index] ?? '', each))),
      }),
  );
});

const unknown = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] } as const;

function groupResponse(groupId: string, described: GroupResponse<'describeModern'>) {
  if (!described.ok) return { ...groupErrorOf(described.error), groupId, ...unknown };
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
