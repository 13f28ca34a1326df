import { api } from '../api.js';
import { int16, int32, int64, list, rows, string, topicId } from '../field.js';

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
