import { mapStepwise } from '@millrace/common/stepwise';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { txnOffsetCommit } from '@millrace/protocol/kafka/schema/28-txn-offset-commit';
import { actions } from '@millrace/protocol/security/actions';
import { commitOffsets } from '../../operations/commit-offsets.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { AuthorizedItems, errorPerPartition, topicDenial } from './authorized.js';
import { groupCode, orUndefined, partitionCommitOf } from './group-codes.js';
import { apiHandler } from './handler.js';

const loadingFrom = 2;
const abortableFrom = 4;
const newFlowFrom = 5;

export const txnOffsetCommitHandler = apiHandler(txnOffsetCommit, function* (context, request, respond, version) {
  const { groupId, memberId, generationId, transactionalId, producerId, producerEpoch } = request;
  const topics = yield* mapStepwise(request.topics, ({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(partitionCommitOf),
  }));
  const authorized = yield* AuthorizedItems.check(topics, (topic) => topicDenial(context, actions.consume, topic));
  const commit = {
    groupId,
    memberId,
    instanceId: orUndefined(request.groupInstanceId),
    generationId,
    supportsGroupIdNotFound: false,
    transaction: { transactionalId, producerId, producerEpoch, transactionVersion: version >= newFlowFrom ? 2 : 0 },
    topics: authorized.allowed,
  } as const;
  yield* commitOffsets(context.operations, commit, (ofAllowed) => {
    const outcomes = authorized.merge(ofAllowed, errorPerPartition);
    respond({
      topics: mapLazily(topics, ({ name, partitions }, at) => ({
        name,
        partitions: partitions.map(({ partition }, index) => {
          return { partitionIndex: partition, errorCode: groupCode(forVersion(outcomes[at]?.[index], version)) };
        }),
      })),
    });
  });
});

/** Replaces the errors that the client's version does not know. */
function forVersion(error: PartitionError, version: number): PartitionError {
  if (error === 'coordinator-load-in-progress' && version < loadingFrom) return 'coordinator-not-available';
  return error === 'transaction-abortable' && version < abortableFrom ? 'no-transaction' : error;
}
