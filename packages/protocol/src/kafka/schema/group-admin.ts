// The APIs that find, describe and delete groups.

import { api } from '../api.js';
import { boolean, bytes, int8, int16, int32, lazyRows, list, rows, string } from '../field.js';

// FindCoordinator returns the coordinator of a group (key type 0), a transaction (1) or a share group partition (2).
//
//   1  key types, throttle time, an error message
//   2  throttling delays later requests instead of this response
//   3  flexible
//   4  several keys per request
//   5  may return TRANSACTION_ABORTABLE
//   6  share groups

export const findCoordinator = api({
  key: 10,
  name: 'FindCoordinator',
  served: [0, 6],
  flexibleFrom: 3,
  request: { key: string.upTo(3), keyType: int8.since(1), coordinatorKeys: list(string).since(4) },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16.upTo(3),
    errorMessage: string.since(1).upTo(3).nullable().ignorable(),
    nodeId: int32.upTo(3),
    host: string.upTo(3),
    port: int32.upTo(3),
    coordinators: lazyRows({
      key: string,
      nodeId: int32,
      host: string,
      port: int32,
      errorCode: int16,
      errorMessage: string.nullable().ignorable(),
    }).since(4),
  },
});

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

// ListGroups returns the groups that this broker coordinates.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  flexible
//   4  group states, as a filter and in responses
//   5  group types, as a filter and in responses

export const listGroups = api({
  key: 16,
  name: 'ListGroups',
  served: [0, 5],
  flexibleFrom: 3,
  request: { statesFilter: list(string).since(4), typesFilter: list(string).since(5) },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16,
    groups: rows({
      groupId: string,
      protocolType: string,
      groupState: string.since(4).ignorable(),
      groupType: string.since(5).ignorable(),
    }),
  },
});

// DeleteGroups deletes groups that have no members.
//
//   1  throttling delays later requests instead of this response
//   2  flexible

export const deleteGroups = api({
  key: 42,
  name: 'DeleteGroups',
  served: [0, 2],
  flexibleFrom: 2,
  request: { groupsNames: list(string) },
  response: { throttleTimeMs: int32.default(0), results: rows({ groupId: string, errorCode: int16 }) },
});
