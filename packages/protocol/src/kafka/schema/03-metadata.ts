import { api } from '../api.js';
import { boolean, int16, int32, lazyRows, list, rows, string, topicId } from '../field.js';

// Metadata returns the brokers and the leader of each partition. To request all topics, send an empty list in version 0 and
// null from version 1.
//
// ```
//   1   racks, the controller, and which topics are internal
//   2   the cluster id
//   3   throttle time
//   4   whether the request may auto-create topics
//   5   offline replicas
//   6   throttling delays later requests instead of this response
//   7   leader epochs
//   8   authorized operations, if requested
//   9   flexible
//   10  topic ids in responses (usable in requests from 12)
//   11  cluster authorized operations moved to DescribeCluster
//   12  topics may be requested by id, with a null name
//   13  a top-level error code
// ```

export const metadata = api({
  key: 3,
  name: 'Metadata',
  served: [0, 13],
  flexibleFrom: 9,
  request: {
    topics: rows({ topicId: topicId.since(10).ignorable(), name: string.nullable(10) }).nullable(1),
    allowAutoTopicCreation: boolean.since(4).default(true),
    includeClusterAuthorizedOperations: boolean.since(8).upTo(10),
    includeTopicAuthorizedOperations: boolean.since(8),
  },
  response: {
    throttleTimeMs: int32.since(3).ignorable(),
    brokers: rows({
      nodeId: int32,
      host: string,
      port: int32,
      rack: string.since(1).nullable().default(null).ignorable(),
    }),
    clusterId: string.since(2).nullable().default(null).ignorable(),
    controllerId: int32.since(1).default(-1).ignorable(),
    topics: lazyRows({
      errorCode: int16,
      name: string.nullable(12),
      topicId: topicId.since(10).ignorable(),
      isInternal: boolean.since(1).ignorable(),
      partitions: lazyRows({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: int32.since(7).default(-1).ignorable(),
        replicaNodes: list(int32),
        isrNodes: list(int32),
        offlineReplicas: list(int32).since(5).ignorable(),
      }),
      topicAuthorizedOperations: int32.since(8).default(-0x80000000),
    }),
    clusterAuthorizedOperations: int32.since(8).upTo(10).default(-0x80000000),
    errorCode: int16.since(13).ignorable(),
  },
});
