import { api } from '../api.js';
import { int16, int32, int64, string } from '../field.js';

// AddOffsetsToTxn adds a group's partition of `__consumer_offsets` to a transaction in the classic flow.
//
//   1  throttling delays later requests instead of this response
//   2  may return PRODUCER_FENCED
//   3  flexible
//   4  may return TRANSACTION_ABORTABLE

export const addOffsetsToTxn = api({
  key: 25,
  name: 'AddOffsetsToTxn',
  served: [0, 4],
  flexibleFrom: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, groupId: string },
  response: { throttleTimeMs: int32.default(0), errorCode: int16 },
});
