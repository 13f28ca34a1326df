import { api } from '../api.js';
import { boolean, bytes, int16, int32, rows, string } from '../field.js';

// JoinGroup joins a classic consumer group and waits for the other members. The metadata belongs to the assignor and is
// opaque here.
//
//   0  the session timeout is also the rebalance timeout; librdkafka requires this version to enable consumer groups
//   1  a separate rebalance timeout
//   2  throttle time
//   3  throttling delays later requests instead of this response
//   4  a member without an id is assigned one and must rejoin with it
//   5  static membership
//   6  flexible
//   7  the protocol type in responses
//   8  the reason for joining
//   9  a returning leader may be told to skip the assignment

export const joinGroup = api({
  key: 11,
  name: 'JoinGroup',
  served: [0, 9],
  flexibleFrom: 6,
  request: {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: int32.since(1).default(-1).ignorable(),
    memberId: string,
    groupInstanceId: string.since(5).nullable().default(null),
    protocolType: string,
    protocols: rows({ name: string, metadata: bytes }),
    reason: string.since(8).nullable().default(null).ignorable(),
  },
  response: {
    throttleTimeMs: int32.since(2).ignorable(),
    errorCode: int16,
    generationId: int32.default(-1),
    protocolType: string.since(7).nullable().default(null).ignorable(),
    protocolName: string.nullable(7),
    leader: string,
    skipAssignment: boolean.since(9),
    memberId: string,
    members: rows({
      memberId: string,
      groupInstanceId: string.since(5).nullable().default(null).ignorable(),
      metadata: bytes,
    }),
  },
});
