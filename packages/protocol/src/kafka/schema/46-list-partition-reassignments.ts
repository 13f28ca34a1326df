import { api } from '../api.js';
import { int16, int32, list, rows, string } from '../field.js';

// ListPartitionReassignments returns the partitions whose replicas are being moved. A null list of topics means all topics.

export const listPartitionReassignments = api({
  key: 46,
  name: 'ListPartitionReassignments',
  served: [0, 0],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32.default(60_000),
    topics: rows({ name: string, partitionIndexes: list(int32) })
      .nullable()
      .default(null),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable(),
    topics: rows({
      name: string,
      partitions: rows({
        partitionIndex: int32,
        replicas: list(int32),
        addingReplicas: list(int32),
        removingReplicas: list(int32),
      }),
    }),
  },
});
