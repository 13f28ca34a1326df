// The APIs that create, change, describe and delete topics.

import { api } from '../api.js';
import { boolean, int8, int16, int32, int64, lazyRows, list, rows, string, struct, topicId } from '../field.js';

// CreateTopics creates topics, or only validates the request.
//
//   2  oldest supported: throttle time
//   3  throttling delays later requests instead of this response
//   4  -1 partitions or replicas selects the broker's default
//   5  flexible; responses describe the created topic and its configs
//   6  may return THROTTLING_QUOTA_EXCEEDED
//   7  the topic id in responses

export const createTopics = api({
  key: 19,
  name: 'CreateTopics',
  served: [2, 7],
  flexibleFrom: 5,
  request: {
    topics: rows({
      name: string,
      numPartitions: int32,
      replicationFactor: int16,
      assignments: rows({ partitionIndex: int32, brokerIds: list(int32) }),
      configs: rows({ name: string, value: string.nullable() }),
    }),
    timeoutMs: int32.default(60000),
    validateOnly: boolean.default(false),
  },
  response: {
    throttleTimeMs: int32.default(0),
    topics: lazyRows({
      name: string,
      topicId: topicId.since(7).ignorable(),
      errorCode: int16,
      errorMessage: string.nullable(),
      topicConfigErrorCode: int16.since(5).tagged(0).ignorable(),
      numPartitions: int32.since(5).default(-1).ignorable(),
      replicationFactor: int16.since(5).default(-1).ignorable(),
      configs: rows({
        name: string,
        value: string.nullable(),
        readOnly: boolean,
        configSource: int8.default(-1).ignorable(),
        isSensitive: boolean,
      })
        .since(5)
        .nullable()
        .ignorable(),
    }),
  },
});

// DeleteTopics deletes topics.
//
//   1  oldest supported: throttle time
//   2  throttling delays later requests instead of this response
//   3  may return TOPIC_DELETION_DISABLED
//   4  flexible
//   5  error messages; may return THROTTLING_QUOTA_EXCEEDED
//   6  topics by id or by name, in a new field

export const deleteTopics = api({
  key: 20,
  name: 'DeleteTopics',
  served: [1, 6],
  flexibleFrom: 4,
  request: {
    topics: rows({ name: string.nullable().default(null), topicId }).since(6),
    topicNames: list(string).upTo(5).ignorable(),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: int32.default(0),
    responses: rows({
      name: string.nullable(6),
      topicId: topicId.since(6).ignorable(),
      errorCode: int16,
      errorMessage: string.since(5).nullable().default(null).ignorable(),
    }),
  },
});

// DeleteRecords advances the log start offset to a given offset, or to the high watermark if the offset is -1.
//
//   1  throttling delays later requests instead of this response
//   2  flexible

export const deleteRecords = api({
  key: 21,
  name: 'DeleteRecords',
  served: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: rows({
      name: string,
      partitions: rows({ partitionIndex: int32, offset: int64 }),
    }),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: int32.default(0),
    topics: rows({
      name: string,
      partitions: rows({ partitionIndex: int32, lowWatermark: int64, errorCode: int16 }),
    }),
  },
});

// CreatePartitions adds partitions to topics. `count` is the new total.
//
//   1  throttling delays later requests instead of this response
//   2  flexible
//   3  may return THROTTLING_QUOTA_EXCEEDED

export const createPartitions = api({
  key: 37,
  name: 'CreatePartitions',
  served: [0, 3],
  flexibleFrom: 2,
  request: {
    topics: rows({
      name: string,
      count: int32,
      assignments: rows({ brokerIds: list(int32) }).nullable(),
    }),
    timeoutMs: int32,
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32.default(0),
    results: rows({ name: string, errorCode: int16, errorMessage: string.nullable().default(null) }),
  },
});

// DescribeTopicPartitions returns topic partitions in pages. The response's cursor marks where the next request should continue.

export const describeTopicPartitions = api({
  key: 75,
  name: 'DescribeTopicPartitions',
  served: [0, 0],
  flexibleFrom: 0,
  request: {
    topics: rows({ name: string }),
    responsePartitionLimit: int32.default(2000),
    cursor: struct({ topicName: string, partitionIndex: int32 }).nullable().default(null),
  },
  response: {
    throttleTimeMs: int32.default(0),
    topics: rows({
      errorCode: int16,
      name: string.nullable(),
      topicId,
      isInternal: boolean.default(false),
      partitions: rows({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: int32.default(-1),
        replicaNodes: list(int32),
        isrNodes: list(int32),
        eligibleLeaderReplicas: list(int32).nullable().default(null),
        lastKnownElr: list(int32).nullable().default(null),
        offlineReplicas: list(int32),
      }),
      topicAuthorizedOperations: int32.default(-0x80000000),
    }),
    nextCursor: struct({ topicName: string, partitionIndex: int32 }).nullable().default(null),
  },
});
