import { api } from '../api.js';
import { int8, int16, int32, int64, rows, string } from '../field.js';

// ListOffsets returns the offset for a timestamp. Negative timestamps select special offsets, such as the start or end of
// the log.
//
// ```
//   1   one offset per partition, with its timestamp
//   2   isolation level: with read_committed, the end is the last stable offset
//   3   throttling delays later requests instead of this response
//   4   leader epochs in requests and responses
//   5   may return OFFSET_NOT_AVAILABLE after a leader election
//   6   flexible
//   7   -3 selects the record with the largest timestamp
//   8   -4 selects the local log start offset
//   9   -5 selects the last offset in tiered storage
//   10  a timeout for tiered storage lookups
//   11  -6 selects the first offset not yet uploaded
// ```

export const listOffsets = api({
  key: 2,
  name: 'ListOffsets',
  served: [1, 11],
  flexibleFrom: 6,
  request: {
    replicaId: int32,
    isolationLevel: int8.since(2),
    topics: rows({
      name: string,
      partitions: rows({
        partitionIndex: int32,
        currentLeaderEpoch: int32.since(4).default(-1).ignorable(),
        timestamp: int64,
      }),
    }),
    timeoutMs: int32.since(10).ignorable(),
  },
  response: {
    throttleTimeMs: int32.since(2).ignorable(),
    topics: rows({
      name: string,
      partitions: rows({
        partitionIndex: int32,
        errorCode: int16,
        timestamp: int64.default(-1),
        offset: int64.default(-1),
        leaderEpoch: int32.since(4).default(-1),
      }),
    }),
  },
});
