import { api } from '../api.js';
import { int16, int32, int64, records, rows, string, struct, topicId } from '../field.js';

// Produce appends record batches to partitions. With acks=0 there is no response.
//
// ```
//   0–2  legacy message sets, not supported; advertised because librdkafka only compresses if it sees version 0
//   3    record batch v2, and the transactional id for authorization
//   4    may return KAFKA_STORAGE_ERROR
//   5    log start offset in responses, so a producer can distinguish lost sequences from deleted ones
//   7    zstd
//   8    responses identify the records that caused a batch to be rejected
//   9    flexible
//   10   responses include the new leader, which saves a Metadata request
//   11   may return TRANSACTION_ABORTABLE
//   12   a transactional produce implicitly adds its partition to the transaction
//   13   topic ids instead of names
// ```

export const produce = api({
  key: 0,
  name: 'Produce',
  served: [3, 13],
  advertised: [0, 13],
  flexibleFrom: 9,
  request: {
    transactionalId: string.nullable().default(null),
    acks: int16,
    timeoutMs: int32,
    topicData: rows({
      name: string.upTo(12).ignorable(),
      topicId: topicId.since(13).ignorable(),
      partitionData: rows({ index: int32, records }),
    }),
  },
  response: {
    responses: rows({
      name: string.upTo(12).ignorable(),
      topicId: topicId.since(13).ignorable(),
      partitionResponses: rows({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: int64.default(-1),
        logStartOffset: int64.since(5).default(-1).ignorable(),
        recordErrors: rows({ batchIndex: int32, batchIndexErrorMessage: string.nullable().default(null) })
          .since(8)
          .ignorable(),
        errorMessage: string.since(8).nullable().default(null).ignorable(),
        currentLeader: struct({ leaderId: int32.default(-1), leaderEpoch: int32.default(-1) })
          .since(10)
          .tagged(0),
      }),
    }),
    throttleTimeMs: int32.default(0),
    nodeEndpoints: rows({ nodeId: int32, host: string, port: int32, rack: string.nullable().default(null) })
      .since(10)
      .tagged(0),
  },
});
