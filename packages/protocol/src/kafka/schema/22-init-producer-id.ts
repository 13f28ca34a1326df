import { api } from '../api.js';
import { int16, int32, int64, string } from '../field.js';

// InitProducerId returns a producer id and epoch for an idempotent or transactional producer. Kafka's version 6 is not
// stable yet.
//
//   1  throttling delays later requests instead of this response
//   2  flexible
//   3  a producer can send its current id and epoch to recover from being wrongly fenced
//   4  may return PRODUCER_FENCED
//   5  may return TRANSACTION_ABORTABLE

export const initProducerId = api({
  key: 22,
  name: 'InitProducerId',
  served: [0, 5],
  flexibleFrom: 2,
  request: {
    transactionalId: string.nullable(),
    transactionTimeoutMs: int32,
    producerId: int64.since(3).default(-1),
    producerEpoch: int16.since(3).default(-1),
  },
  response: { throttleTimeMs: int32.default(0), errorCode: int16, producerId: int64.default(-1), producerEpoch: int16 },
});
