import { api } from '../api.js';
import { boolean, int16, int32, int64, lazyRows, list, rows, string, topicId } from '../field.js';

// OffsetFetch returns a consumer group's committed offsets. From version 8, one request can cover several groups, using
// separate fields.
//
// ```
//   1   offsets are stored in the log
//   2   null requests all topics; a top-level error code
//   3   throttle time
//   4   throttling delays later requests instead of this response
//   5   the committed leader epoch
//   6   flexible
//   7   whether to wait for offsets of open transactions
//   8   several groups per request
//   9   the new consumer group protocol: member id and member epoch
//   10  topic ids instead of names
// ```

export const offsetFetch = api({
  key: 9,
  name: 'OffsetFetch',
  served: [1, 10],
  flexibleFrom: 6,
  request: {
    groupId: string.upTo(7),
    topics: rows({ name: string, partitionIndexes: list(int32) })
      .upTo(7)
      .nullable(2),
    groups: rows({
      groupId: string,
      memberId: string.since(9).nullable().default(null).ignorable(),
      memberEpoch: int32.since(9).default(-1).ignorable(),
      topics: rows({
        name: string.upTo(9).ignorable(),
        topicId: topicId.since(10).ignorable(),
        partitionIndexes: list(int32),
      }).nullable(),
    }).since(8),
    requireStable: boolean.since(7),
  },
  response: {
    throttleTimeMs: int32.since(3).ignorable(),
    topics: lazyRows({
      name: string,
      partitions: lazyRows({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(5).default(-1).ignorable(),
        metadata: string.nullable(),
        errorCode: int16,
      }),
    }).upTo(7),
    errorCode: int16.since(2).upTo(7).ignorable(),
    groups: lazyRows({
      groupId: string,
      topics: lazyRows({
        name: string.upTo(9).ignorable(),
        topicId: topicId.since(10).ignorable(),
        partitions: lazyRows({
          partitionIndex: int32,
          committedOffset: int64,
          committedLeaderEpoch: int32.default(-1).ignorable(),
          metadata: string.nullable(),
          errorCode: int16,
        }),
      }),
      errorCode: int16.default(0),
    }).since(8),
  },
});
