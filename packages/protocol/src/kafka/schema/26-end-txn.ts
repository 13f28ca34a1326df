import { api } from '../api.js';
import { boolean, int16, int32, int64, string } from '../field.js';

// EndTxn commits or aborts a transaction.
//
//   1  throttling delays later requests instead of this response
//   2  may return PRODUCER_FENCED
//   3  flexible
//   4  may return TRANSACTION_ABORTABLE
//   5  raises the producer's epoch, and returns the identity for its next transaction (KIP-890)

export const endTxn = api({
  key: 26,
  name: 'EndTxn',
  served: [0, 5],
  flexibleFrom: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, committed: boolean },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    producerId: int64.since(5).default(-1).ignorable(),
    producerEpoch: int16.since(5).default(-1).ignorable(),
  },
});
