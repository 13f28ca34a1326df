import { api } from '../api.js';
import { int16, int32, int64, rows, string, topicId } from '../field.js';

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
