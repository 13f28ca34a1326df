import { api } from '../api.js';
import { int16, int32, int64, rows, string } from '../field.js';

// DeleteRecords advances the log start offset to a given offset, or to the high watermark if the offset is -1.
//
//   1  throttling delays later requests instead of this response
//   2  flexible

export const deleteRecords = api({
  key: 21,
  name: 'DeleteRecords',
  served: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: rows({
      name: string,
      partitions: rows({ partitionIndex: int32, offset: int64 }),
    }),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: int32.default(0),
    topics: rows({
      name: string,
      partitions: rows({ partitionIndex: int32, lowWatermark: int64, errorCode: int16 }),
    }),
  },
});
