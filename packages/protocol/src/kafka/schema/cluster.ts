// The APIs that describe the cluster and its quorum.

import { api } from '../api.js';
import { boolean, int8, int16, int32, int64, lazyRows, rows, string, uint16, uuid } from '../field.js';

// DescribeQuorum returns the state of the metadata quorum, whose log Kafka presents as partition 0 of `__cluster_metadata`.
//
//   1  when each replica last fetched, and when it was last caught up
//   2  error messages, directory ids and the voters' addresses

const replicaStates = rows({
  replicaId: int32,
  replicaDirectoryId: uuid.since(2),
  logEndOffset: int64,
  lastFetchTimestamp: int64.since(1).default(-1).ignorable(),
  lastCaughtUpTimestamp: int64.since(1).default(-1).ignorable(),
});

export const describeQuorum = api({
  key: 55,
  name: 'DescribeQuorum',
  served: [0, 2],
  flexibleFrom: 0,
  request: { topics: rows({ topicName: string, partitions: rows({ partitionIndex: int32 }) }) },
  response: {
    errorCode: int16,
    errorMessage: string.since(2).nullable().ignorable(),
    topics: lazyRows({
      topicName: string,
      partitions: lazyRows({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: string.since(2).nullable().ignorable(),
        leaderId: int32,
        leaderEpoch: int32,
        highWatermark: int64,
        currentVoters: replicaStates,
        observers: replicaStates,
      }),
    }),
    nodes: rows({ nodeId: int32, listeners: rows({ name: string, host: string, port: uint16 }) }).since(2),
  },
});

// DescribeCluster returns the brokers and the controller, without topic metadata.
//
//   1  the endpoint type: brokers (1) or controllers (2)
//   2  can include fenced brokers

export const describeCluster = api({
  key: 60,
  name: 'DescribeCluster',
  served: [0, 2],
  flexibleFrom: 0,
  request: {
    includeClusterAuthorizedOperations: boolean,
    endpointType: int8.since(1).default(1),
    includeFencedBrokers: boolean.since(2),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    endpointType: int8.since(1).default(1),
    clusterId: string,
    controllerId: int32.default(-1),
    brokers: rows({
      brokerId: int32,
      host: string,
      port: int32,
      rack: string.nullable().default(null),
      isFenced: boolean.since(2),
    }),
    clusterAuthorizedOperations: int32.default(-0x80000000),
  },
});
