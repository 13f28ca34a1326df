import { api } from '../api.js';
import { boolean, int8, int16, int32, int64, list, rows, string } from '../field.js';

// WriteTxnMarkers ends a transaction on single partitions. Admin clients send it to abort a hanging transaction.
//
//   1  flexible; Kafka 4.0 removed version 0
//   2  the marker's transaction version (KIP-1228)

export const writeTxnMarkers = api({
  key: 27,
  name: 'WriteTxnMarkers',
  served: [1, 2],
  flexibleFrom: 1,
  request: {
    markers: rows({
      producerId: int64,
      producerEpoch: int16,
      transactionResult: boolean,
      topics: rows({ name: string, partitionIndexes: list(int32) }),
      coordinatorEpoch: int32,
      transactionVersion: int8.since(2).default(0).ignorable(),
    }),
  },
  response: {
    markers: rows({
      producerId: int64,
      topics: rows({ name: string, partitions: rows({ partitionIndex: int32, errorCode: int16 }) }),
    }),
  },
});
