import { mapNested, mapStepwise } from '@millrace/common/stepwise';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { offsetCommit } from '@millrace/protocol/kafka/schema/08-offset-commit';
import { actions } from '@millrace/protocol/security/actions';
import { commitOffsets } from '../../operations/commit-offsets.js';
import { AuthorizedItems, errorPerPartition, topicDenial } from './authorized.js';
import { groupCode, orUndefined, partitionCommitOf, topicForResponse, topicFromRequest } from './group-codes.js';
import { apiHandler } from './handler.js';

/** The last version with a retention time. From version 9, clients understand the error for a group that does not exist. */
const retentionUpTo = 4;
const knowsMissingGroupsFrom = 9;
const topicIdsFrom = 10;

export const offsetCommitHandler = apiHandler(offsetCommit, function* (context, request, respond, version) {
  const topics = yield* mapNested(request.topics, function* (topic) {
    const { name, topicId } = topicFromRequest(topic, version, topicIdsFrom);
    return { name, topicId, partitions: yield* mapStepwise(topic.partitions, partitionCommitOf) };
  });
  const hasRetention = version <= retentionUpTo && request.retentionTimeMs >= 0;
  const authorized = yield* AuthorizedItems.check(topics, (topic) => topicDenial(context, actions.consume, topic));
  const commit = {
    groupId: request.groupId,
    memberId: request.memberId,
    instanceId: orUndefined(request.groupInstanceId),
    generationId: request.generationIdOrMemberEpoch,
    retentionMs: hasRetention ? request.retentionTimeMs : undefined,
    supportsGroupIdNotFound: version >= knowsMissingGroupsFrom,
    topics: authorized.allowed,
  };
  yield* commitOffsets(context.operations, commit, (ofAllowed) => {
    const outcomes = authorized.merge(ofAllowed, errorPerPartition);
    respond({
      topics: mapLazily(topics, (topic, at) => ({
        ...topicForResponse(topic),
        partitions: topic.partitions.map(({ partition }, index) => {
          return { partitionIndex: partition, errorCode: groupCode(outcomes[at]?.[index]) };
        }),
      })),
    });
  });
});
