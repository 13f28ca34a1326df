import { api } from '../api.js';
import { boolean, int16, int32, int64, list, rows, string } from '../field.js';

// DescribeLogDirs returns the location and size of partition logs. Kafka's version 5 adds cordoned directories, which
// Millrace does not have.
//
//   1  oldest supported: throttling delays later requests instead of this response
//   2  flexible
//   3  a top-level error code
//   4  total and usable disk space

export const describeLogDirs = api({
  key: 35,
  name: 'DescribeLogDirs',
  served: [1, 4],
  flexibleFrom: 2,
  request: { topics: rows({ topic: string, partitions: list(int32) }).nullable() },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16.since(3).ignorable(),
    results: rows({
      errorCode: int16,
      logDir: string,
      topics: rows({
        name: string,
        partitions: rows({ partitionIndex: int32, partitionSize: int64, offsetLag: int64, isFutureKey: boolean }),
      }),
      totalBytes: int64.since(4).default(-1).ignorable(),
      usableBytes: int64.since(4).default(-1).ignorable(),
    }),
  },
});
