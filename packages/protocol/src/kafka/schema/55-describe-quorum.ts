import { api } from '../api.js';
import { int16, int32, int64, lazyRows, rows, string, uint16, uuid } from '../field.js';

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
