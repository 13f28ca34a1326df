// The APIs of the classic group protocol.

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

// Heartbeat keeps a classic group member's session alive. The response tells the member whether it must rejoin.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  static membership
//   4  flexible

export const heartbeat = api({
  key: 12,
  name: 'Heartbeat',
  served: [0, 4],
  flexibleFrom: 4,
  request: { groupId: string, generationId: int32, memberId: string, groupInstanceId: string.since(3).nullable().default(null) },
  response: { throttleTimeMs: int32.since(1).ignorable(), errorCode: int16 },
});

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
