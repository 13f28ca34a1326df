import { api } from '../api.js';
import { boolean, int8, int16, int32, lazyRows, list, rows, string, struct, topicId } from '../field.js';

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
