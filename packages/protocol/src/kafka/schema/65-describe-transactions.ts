import { api } from '../api.js';
import { int16, int32, int64, list, rows, string } from '../field.js';

// DescribeTransactions returns the state of transactional ids, from their coordinator.

export const describeTransactions = api({
  key: 65,
  name: 'DescribeTransactions',
  served: [0, 0],
  flexibleFrom: 0,
  request: { transactionalIds: list(string) },
  response: {
    throttleTimeMs: int32.default(0),
    transactionStates: rows({
      errorCode: int16,
      transactionalId: string,
      transactionState: string,
      transactionTimeoutMs: int32,
      transactionStartTimeMs: int64,
      producerId: int64,
      producerEpoch: int16,
      topics: rows({ topic: string, partitions: list(int32) }),
    }),
  },
});
