import { api } from '../api.js';
import { int16, int32, rows, string } from '../field.js';

// LeaveGroup removes members from a classic group: one member up to version 2, and several from version 3, which admin tools
// use to remove other members.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  several members, with static ones identified by instance id
//   4  flexible
//   5  the reason for leaving

export const leaveGroup = api({
  key: 13,
  name: 'LeaveGroup',
  served: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string,
    memberId: string.upTo(2),
    members: rows({
      memberId: string,
      groupInstanceId: string.nullable().default(null),
      reason: string.since(5).nullable().default(null).ignorable(),
    }).since(3),
  },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16,
    members: rows({ memberId: string, groupInstanceId: string.nullable(), errorCode: int16 }).since(3),
  },
});
