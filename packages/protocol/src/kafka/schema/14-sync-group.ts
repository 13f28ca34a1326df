import { api } from '../api.js';
import { bytes, int16, int32, rows, string } from '../field.js';

// SyncGroup distributes a classic group's assignment: the leader submits it and each member receives its share. The
// assignment is opaque here.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  static membership
//   4  flexible
//   5  protocol type and name, which must match the group's

export const syncGroup = api({
  key: 14,
  name: 'SyncGroup',
  served: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: string.since(3).nullable().default(null),
    protocolType: string.since(5).nullable().default(null).ignorable(),
    protocolName: string.since(5).nullable().default(null).ignorable(),
    assignments: rows({ memberId: string, assignment: bytes }),
  },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16,
    protocolType: string.since(5).nullable().default(null).ignorable(),
    protocolName: string.since(5).nullable().default(null).ignorable(),
    assignment: bytes,
  },
});
