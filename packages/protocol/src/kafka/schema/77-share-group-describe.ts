import { api } from '../api.js';
import { boolean, int16, int32, lazyRows, list, rows, string, struct, topicId } from '../field.js';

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
