// The APIs for a share group's start offsets.

import { api } from '../api.js';
import { int16, int32, int64, lazyRows, list, rows, string, topicId } from '../field.js';

// DescribeShareGroupOffsets returns the start offsets of share groups. Version 1 adds their lag.

export const describeShareGroupOffsets = api({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  served: [0, 1],
  flexibleFrom: 0,
  request: {
    groups: rows({ groupId: string, topics: rows({ topicName: string, partitions: list(int32) }).nullable() }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    groups: rows({
      groupId: string,
      topics: rows({
        topicName: string,
        topicId,
        partitions: rows({
          partitionIndex: int32,
          startOffset: int64,
          leaderEpoch: int32,
          lag: int64.since(1).default(-1).ignorable(),
          errorCode: int16,
          errorMessage: string.nullable().default(null),
        }),
      }),
      errorCode: int16,
      errorMessage: string.nullable().default(null),
    }),
  },
});

// AlterShareGroupOffsets sets the start offsets of a share group that has no members.

export const alterShareGroupOffsets = api({
  key: 91,
  name: 'AlterShareGroupOffsets',
  served: [0, 0],
  flexibleFrom: 0,
  request: {
    groupId: string,
    topics: rows({ topicName: string, partitions: rows({ partitionIndex: int32, startOffset: int64 }) }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    responses: rows({
      topicName: string,
      topicId,
      partitions: rows({ partitionIndex: int32, errorCode: int16, errorMessage: string.nullable().default(null) }),
    }),
  },
});

// DeleteShareGroupOffsets removes whole topics from the state of a share group that has no members.

export const deleteShareGroupOffsets = api({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  served: [0, 0],
  flexibleFrom: 0,
  request: { groupId: string, topics: rows({ topicName: string }) },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    responses: lazyRows({ topicName: string, topicId, errorCode: int16, errorMessage: string.nullable().default(null) }),
  },
});
