// The APIs that describe producers and transactions.

import { api } from '../api.js';
import { int16, int32, int64, list, rows, string } from '../field.js';

// DescribeProducers returns the active producers of each partition.

export const describeProducers = api({
  key: 61,
  name: 'DescribeProducers',
  served: [0, 0],
  flexibleFrom: 0,
  request: { topics: rows({ name: string, partitionIndexes: list(int32) }) },
  response: {
    throttleTimeMs: int32.default(0),
    topics: rows({
      name: string,
      partitions: rows({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: string.nullable().default(null),
        activeProducers: rows({
          producerId: int64,
          producerEpoch: int32,
          lastSequence: int32.default(-1),
          lastTimestamp: int64.default(-1),
          coordinatorEpoch: int32,
          currentTxnStartOffset: int64.default(-1),
        }),
      }),
    }),
  },
});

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

// ListTransactions returns the transactional ids that one broker coordinates. Kafka's version 2 filters by a regular
// expression. It is not served, because a client's pattern could stall a data thread in JavaScript's backtracking engine.
//
//   1  filter by duration

export const listTransactions = api({
  key: 66,
  name: 'ListTransactions',
  served: [0, 1],
  flexibleFrom: 0,
  request: { stateFilters: list(string), producerIdFilters: list(int64), durationFilter: int64.since(1).default(-1) },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    unknownStateFilters: list(string),
    transactionStates: rows({ transactionalId: string, producerId: int64, transactionState: string }),
  },
});
