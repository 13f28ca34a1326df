import { api } from '../api.js';
import { int8, int16, int32, list, rows, string } from '../field.js';

// ElectLeaders moves the leadership of partitions. A null list of topics means all partitions.
//
//   1  the election type: preferred (0) or unclean (1), and a top-level error code
//   2  flexible

export const electLeaders = api({
  key: 43,
  name: 'ElectLeaders',
  served: [0, 2],
  flexibleFrom: 2,
  request: {
    electionType: int8.since(1),
    topicPartitions: rows({ topic: string, partitions: list(int32) }).nullable(),
    timeoutMs: int32.default(60_000),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16.since(1),
    replicaElectionResults: rows({
      topic: string,
      partitionResult: rows({ partitionId: int32, errorCode: int16, errorMessage: string.nullable() }),
    }),
  },
});
