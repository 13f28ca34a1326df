// The APIs that describe and move replicas, and elect their leaders.

import { api } from '../api.js';
import { boolean, int8, int16, int32, int64, list, rows, string } from '../field.js';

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

// DescribeLogDirs returns the location and size of partition logs. Kafka's version 5 adds cordoned directories, which
// Millrace does not have.
//
//   1  oldest supported: throttling delays later requests instead of this response
//   2  flexible
//   3  a top-level error code
//   4  total and usable disk space

export const describeLogDirs = api({
  key: 35,
  name: 'DescribeLogDirs',
  served: [1, 4],
  flexibleFrom: 2,
  request: { topics: rows({ topic: string, partitions: list(int32) }).nullable() },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16.since(3).ignorable(),
    results: rows({
      errorCode: int16,
      logDir: string,
      topics: rows({
        name: string,
        partitions: rows({ partitionIndex: int32, partitionSize: int64, offsetLag: int64, isFutureKey: boolean }),
      }),
      totalBytes: int64.since(4).default(-1).ignorable(),
      usableBytes: int64.since(4).default(-1).ignorable(),
    }),
  },
});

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
