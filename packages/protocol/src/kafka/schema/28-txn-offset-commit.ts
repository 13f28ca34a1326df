import { api } from '../api.js';
import { int16, int32, int64, lazyRows, rows, string } from '../field.js';

// TxnOffsetCommit stores a consumer group's offsets as part of a producer's transaction.
//
// ```
//   1   throttling delays later requests instead of this response
//   2   the leader epoch of the last consumed record
//   3   flexible; the member and its generation, so that the group can fence a former member (KIP-447)
//   4   may return TRANSACTION_ABORTABLE
//   5   adds the group to the transaction, without a separate AddOffsetsToTxn (KIP-890)
// ```

export const txnOffsetCommit = api({
  key: 28,
  name: 'TxnOffsetCommit',
  served: [0, 5],
  flexibleFrom: 3,
  request: {
    transactionalId: string,
    groupId: string,
    producerId: int64,
    producerEpoch: int16,
    generationId: int32.since(3).default(-1),
    memberId: string.since(3),
    groupInstanceId: string.since(3).nullable().default(null),
    topics: rows({
      name: string,
      partitions: rows({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(2).default(-1).ignorable(),
        committedMetadata: string.nullable(),
      }),
    }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    topics: lazyRows({ name: string, partitions: rows({ partitionIndex: int32, errorCode: int16 }) }),
  },
});
