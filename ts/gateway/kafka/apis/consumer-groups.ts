// Handlers of the APIs of consumer groups (KIP-848).

import type { Result } from '@millrace/common/result';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { consumerGroupDescribe, consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import type { DescribedMember, DescribedModernGroup, NamedPartitions } from '../../../model/groups/group-members.js';
import { gatherBounded } from '../../requests/map-bounded.js';
import { distinct } from './distinct.js';
import { describeModernGroup, withGroupOperations } from './group-access.js';
import { emptyIdError, formatClientHost, groupErrorOf, orUndefined } from './group-codes.js';
import { apiHandler, type Outcome } from './handler.js';

const ownMemberIdFrom = 1;

export const consumerGroupHeartbeatHandler = apiHandler(consumerGroupHeartbeat, (context, request, respond, version) => {
  const { groupId, memberId, memberEpoch, rebalanceTimeoutMs } = request;
  if (groupId === '' || (memberId === '' && version >= ownMemberIdFrom))
    return respond(emptyIdError(groupId === '' ? 'GroupId' : 'MemberId'));
  const heartbeat = {
    groupId,
    memberId,
    memberEpoch,
    clientId: context.clientId ?? '',
    clientHost: formatClientHost(context.clientHost),
    instanceId: orUndefined(request.instanceId),
    rackId: orUndefined(request.rackId),
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? undefined : rebalanceTimeoutMs,
    topics: orUndefined(request.subscribedTopicNames),
    regex: orUndefined(request.subscribedTopicRegex),
    principal: context.access.memberPrincipal,
    assignor: orUndefined(request.serverAssignor),
    owned: orUndefined(request.topicPartitions),
  };
  context.operations.groups.send('consumerHeartbeat', heartbeat, (response) => {
    if (!response.ok) return respond(groupErrorOf(response.error));
    const { assignment: assigned, ...member } = response.value;
    const subscriber = { groupId, memberId: member.memberId, topics: heartbeat.topics };
    const assignment = member.memberEpoch < 0 ? undefined : context.assignment.filter(context.access, subscriber, assigned);
    respond({ ...member, errorCode: 0, assignment: assignment && { topicPartitions: assignment } });
  });
});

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
