// The APIs of consumer groups (KIP-848).

import { api } from '../api.js';
import { boolean, int8, int16, int32, lazyRows, list, rows, string, struct, topicId } from '../field.js';

// ConsumerGroupHeartbeat joins, stays in and leaves a consumer group (KIP-848). A null field has not changed.
//
//   1  subscriptions by regular expression; the client chooses its member id

const topicPartitions = rows({ topicId, partitions: list(int32) });

export const consumerGroupHeartbeat = api({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  served: [0, 1],
  flexibleFrom: 0,
  request: {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: string.nullable().default(null),
    rackId: string.nullable().default(null),
    rebalanceTimeoutMs: int32.default(-1),
    subscribedTopicNames: list(string).nullable().default(null),
    subscribedTopicRegex: string.since(1).nullable(1).default(null),
    serverAssignor: string.nullable().default(null),
    topicPartitions: topicPartitions.nullable().default(null),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    memberId: string.nullable().default(null),
    memberEpoch: int32.default(0),
    heartbeatIntervalMs: int32.default(0),
    assignment: struct({ topicPartitions }).nullable().default(null),
  },
});

// ConsumerGroupDescribe returns consumer groups (KIP-848) and their members.
//
//   1  each member's protocol

const assignment = struct({ topicPartitions: rows({ topicId, topicName: string, partitions: list(int32) }) });

export const consumerGroupDescribe = api({
  key: 69,
  name: 'ConsumerGroupDescribe',
  served: [0, 1],
  flexibleFrom: 0,
  request: { groupIds: list(string), includeAuthorizedOperations: boolean },
  response: {
    throttleTimeMs: int32.default(0),
    groups: lazyRows({
      errorCode: int16,
      errorMessage: string.nullable().default(null),
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: rows({
        memberId: string,
        instanceId: string.nullable().default(null),
        rackId: string.nullable().default(null),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: list(string),
        subscribedTopicRegex: string.nullable().default(null),
        assignment,
        targetAssignment: assignment,
        memberType: int8.since(1).default(-1).ignorable(),
      }),
      authorizedOperations: int32.default(-0x80000000),
    }),
  },
});
