import { api } from '../api.js';
import { int16, int32, list, rows, string } from '../field.js';

// AlterReplicaLogDirs moves replicas between the log directories of one broker.
//
//   2  flexible

export const alterReplicaLogDirs = api({
  key: 34,
  name: 'AlterReplicaLogDirs',
  served: [1, 2],
  flexibleFrom: 2,
  request: {
    dirs: rows({ path: string, topics: rows({ name: string, partitions: list(int32) }) }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    results: rows({ topicName: string, partitions: rows({ partitionIndex: int32, errorCode: int16 }) }),
  },
});
