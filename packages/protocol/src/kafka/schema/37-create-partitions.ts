import { api } from '../api.js';
import { boolean, int16, int32, list, rows, string } from '../field.js';

// CreatePartitions adds partitions to topics. `count` is the new total.
//
//   1  throttling delays later requests instead of this response
//   2  flexible
//   3  may return THROTTLING_QUOTA_EXCEEDED

export const createPartitions = api({
  key: 37,
  name: 'CreatePartitions',
  served: [0, 3],
  flexibleFrom: 2,
  request: {
    topics: rows({
      name: string,
      count: int32,
      assignments: rows({ brokerIds: list(int32) }).nullable(),
    }),
    timeoutMs: int32,
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32.default(0),
    results: rows({ name: string, errorCode: int16, errorMessage: string.nullable().default(null) }),
  },
});
