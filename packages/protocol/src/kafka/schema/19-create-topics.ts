import { api } from '../api.js';
import { boolean, int8, int16, int32, lazyRows, list, rows, string, topicId } from '../field.js';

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
