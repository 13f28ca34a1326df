// The APIs that the members of a share group use, and its description.

import { api } from '../api.js';
import { boolean, int8, int16, int32, int64, lazyRows, list, records, rows, string, struct, topicId } from '../field.js';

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

// ShareGroupDescribe returns the members of share groups and their assignments.

export const shareGroupDescribe = api({
  key: 77,
  name: 'ShareGroupDescribe',
  served: [1, 1],
  flexibleFrom: 0,
  request: { groupIds: list(string), includeAuthorizedOperations: boolean.default(false) },
  response: {
    throttleTimeMs: int32.default(0),
    groups: lazyRows({
      errorCode: int16,
      errorMessage: string.nullable().default(null),
      groupId: string,
      groupState: string.default(''),
      groupEpoch: int32.default(0),
      assignmentEpoch: int32.default(0),
      assignorName: string.default(''),
      members: rows({
        memberId: string,
        rackId: string.nullable().default(null),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: list(string),
        assignment: struct({ topicPartitions: rows({ topicId, topicName: string, partitions: list(int32) }) }),
      }),
      authorizedOperations: int32.default(-0x80000000),
    }),
  },
});

// ShareFetch acquires records for a member of a share group, and may acknowledge earlier ones. A share session holds the
// partitions to fetch, so a request lists only the changes.
//
// ```
//   1   the first stable version
//   2   a strict limit on the number of records, and acknowledgements that renew a lock
// ```

export const acknowledgedTopics = rows({
  topicId,
  partitions: rows({
    partitionIndex: int32,
    acknowledgementBatches: rows({ firstOffset: int64, lastOffset: int64, acknowledgeTypes: list(int8) }),
  }),
});

const currentLeader = struct({ leaderId: int32, leaderEpoch: int32 });
const nodeEndpoints = rows({ nodeId: int32, host: string, port: int32, rack: string.nullable().default(null) });

export const shareFetch = api({
  key: 78,
  name: 'ShareFetch',
  served: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: string.nullable().default(null),
    memberId: string.nullable(),
    shareSessionEpoch: int32,
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32.default(0x7fffffff),
    maxRecords: int32,
    batchSize: int32,
    shareAcquireMode: int8.since(2).ignorable(),
    isRenewAck: boolean.since(2),
    topics: acknowledgedTopics,
    forgottenTopicsData: rows({ topicId, partitions: list(int32) }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    acquisitionLockTimeoutMs: int32.default(0),
    responses: rows({
      topicId,
      partitions: rows({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: string.nullable().default(null),
        acknowledgeErrorCode: int16,
        acknowledgeErrorMessage: string.nullable().default(null),
        currentLeader,
        records: records.nullable(Number.POSITIVE_INFINITY),
        acquiredRecords: rows({ firstOffset: int64, lastOffset: int64, deliveryCount: int16 }),
      }),
    }),
    nodeEndpoints,
  },
});

// ShareAcknowledge acknowledges records in a share session without fetching more.
//
// ```
//   1   the first stable version
//   2   acknowledgements that renew a lock
// ```

export const shareAcknowledge = api({
  key: 79,
  name: 'ShareAcknowledge',
  served: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: string.nullable().default(null),
    memberId: string.nullable(),
    shareSessionEpoch: int32,
    isRenewAck: boolean.since(2),
    topics: acknowledgedTopics,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    acquisitionLockTimeoutMs: int32.since(2).ignorable(),
    responses: rows({
      topicId,
      partitions: rows({ partitionIndex: int32, errorCode: int16, errorMessage: string.nullable().default(null), currentLeader }),
    }),
    nodeEndpoints,
  },
});
