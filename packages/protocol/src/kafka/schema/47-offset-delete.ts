import { api } from '../api.js';
import { int16, int32, lazyRows, rows, string } from '../field.js';

// OffsetDelete deletes a group's committed offsets for topics that it no longer subscribes to.

export const offsetDelete = api({
  key: 47,
  name: 'OffsetDelete',
  served: [0, 0],
  request: {
    groupId: string,
    topics: rows({
      name: string,
      partitions: rows({ partitionIndex: int32 }),
    }),
  },
  response: {
    errorCode: int16,
    throttleTimeMs: int32.default(0),
    topics: lazyRows({
      name: string,
      partitions: rows({ partitionIndex: int32, errorCode: int16 }),
    }),
  },
});
