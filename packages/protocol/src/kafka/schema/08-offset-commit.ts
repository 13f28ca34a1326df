import { api } from '../api.js';
import { int16, int32, int64, lazyRows, rows, string, topicId } from '../field.js';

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
