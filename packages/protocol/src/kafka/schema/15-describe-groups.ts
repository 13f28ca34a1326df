import { api } from '../api.js';
import { boolean, bytes, int16, int32, lazyRows, list, rows, string } from '../field.js';

// DescribeGroups returns classic groups and their members.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  authorized operations, if requested
//   4  static membership
//   5  flexible
//   6  an unknown group is an error, with an error message

export const describeGroups = api({
  key: 15,
  name: 'DescribeGroups',
  served: [0, 6],
  flexibleFrom: 5,
  request: { groups: list(string), includeAuthorizedOperations: boolean.since(3) },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    groups: lazyRows({
      errorCode: int16,
      errorMessage: string.since(6).nullable().default(null),
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolData: string,
      members: rows({
        memberId: string,
        groupInstanceId: string.since(4).nullable().default(null).ignorable(),
        clientId: string,
        clientHost: string,
        memberMetadata: bytes,
        memberAssignment: bytes,
      }),
      authorizedOperations: int32.since(3).default(-0x80000000),
    }),
  },
});
