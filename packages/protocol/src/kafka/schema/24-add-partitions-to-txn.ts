import { api } from '../api.js';
import { int16, int32, int64, lazyRows, list, rows, string } from '../field.js';

// AddPartitionsToTxn adds partitions to a transaction in the classic flow. Versions 4 and 5 are only sent between Kafka's
// brokers, and Millrace's nodes use the peer port instead.
//
//   1  throttling delays later requests instead of this response
//   2  may return PRODUCER_FENCED
//   3  flexible

export const addPartitionsToTxn = api({
  key: 24,
  name: 'AddPartitionsToTxn',
  served: [0, 3],
  flexibleFrom: 3,
  request: {
    v3AndBelowTransactionalId: string,
    v3AndBelowProducerId: int64,
    v3AndBelowProducerEpoch: int16,
    v3AndBelowTopics: rows({ name: string, partitions: list(int32) }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    resultsByTopicV3AndBelow: lazyRows({
      name: string,
      resultsByPartition: lazyRows({ partitionIndex: int32, partitionErrorCode: int16 }),
    }),
  },
});
