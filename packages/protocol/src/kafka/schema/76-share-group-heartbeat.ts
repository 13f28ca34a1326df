import { api } from '../api.js';
import { int16, int32, list, rows, string, struct, topicId } from '../field.js';

// ShareGroupHeartbeat joins a share group, keeps the membership alive and returns the member's assignment. Kafka has removed
// version 0, which was a preview.

export const shareGroupHeartbeat = api({
  key: 76,
  name: 'ShareGroupHeartbeat',
  served: [1, 1],
  flexibleFrom: 0,
  request: {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    rackId: string.nullable().default(null),
    subscribedTopicNames: list(string).nullable().default(null),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    memberId: string.nullable().default(null),
    memberEpoch: int32.default(0),
    heartbeatIntervalMs: int32.default(0),
    assignment: struct({ topicPartitions: rows({ topicId, partitions: list(int32) }) })
      .nullable()
      .default(null),
  },
});
