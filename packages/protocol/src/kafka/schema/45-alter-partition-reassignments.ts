import { api } from '../api.js';
import { boolean, int16, int32, list, rows, string } from '../field.js';

// AlterPartitionReassignments gives partitions new replicas. A null list of replicas cancels the reassignment in progress.
//
//   1  a request can forbid changes of the replication factor

export const alterPartitionReassignments = api({
  key: 45,
  name: 'AlterPartitionReassignments',
  served: [0, 1],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32.default(60_000),
    allowReplicationFactorChange: boolean.since(1).default(true),
    topics: rows({ name: string, partitions: rows({ partitionIndex: int32, replicas: list(int32).nullable().default(null) }) }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    allowReplicationFactorChange: boolean.since(1).default(true).ignorable(),
    errorCode: int16,
    errorMessage: string.nullable(),
    responses: rows({
      name: string,
      partitions: rows({ partitionIndex: int32, errorCode: int16, errorMessage: string.nullable() }),
    }),
  },
});
