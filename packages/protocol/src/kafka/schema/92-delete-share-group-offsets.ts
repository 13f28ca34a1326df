import { api } from '../api.js';
import { int16, int32, lazyRows, rows, string, topicId } from '../field.js';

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
