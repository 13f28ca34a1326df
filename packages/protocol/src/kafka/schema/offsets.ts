// The APIs for committed offsets.

import { api } from '../api.js';
import { boolean, int16, int32, int64, lazyRows, list, rows, string, topicId } from '../field.js';

// OffsetCommit stores a consumer group's offsets.
//
// ```
//   2   oldest supported: offsets are stored in the log, with a per-request retention time
//   3   throttle time
//   4   throttling delays later requests instead of this response
//   5   the broker alone determines offset retention
//   6   the leader epoch of the last consumed record
//   7   static membership
//   8   flexible
//   9   the new consumer group protocol: the generation may be a member epoch
//   10  topic ids instead of names
// ```

export const offsetCommit = api({
  key: 8,
  name: 'OffsetCommit',
  served: [2, 10],
  flexibleFrom: 8,
  request: {
    groupId: string,
    generationIdOrMemberEpoch: int32.default(-1),
    memberId: string,
    groupInstanceId: string.since(7).nullable().default(null),
    retentionTimeMs: int64.upTo(4).default(-1).ignorable(),
    topics: rows({
      name: string.upTo(9).ignorable(),
      topicId: topicId.since(10).ignorable(),
      partitions: rows({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(6).default(-1).ignorable(),
        committedMetadata: string.nullable(),
      }),
    }),
  },
  response: {
    throttleTimeMs: int32.since(3).ignorable(),
    topics: lazyRows({
      name: string.upTo(9).ignorable(),
      topicId: topicId.since(10).ignorable(),
      partitions: rows({ partitionIndex: int32, errorCode: int16 }),
    }),
  },
});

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
