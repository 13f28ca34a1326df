import { api } from '../api.js';
import { boolean, int16, int32, rows, string, topicId } from '../field.js';
import { acknowledgedTopics, currentLeader, nodeEndpoints } from './78-share-fetch.js';

// ShareAcknowledge acknowledges records in a share session without fetching more.
//
// ```
//   1   the first stable version
//   2   acknowledgements that renew a lock
// ```

export const shareAcknowledge = api({
  key: 79,
  name: 'ShareAcknowledge',
  served: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: string.nullable().default(null),
    memberId: string.nullable(),
    shareSessionEpoch: int32,
    isRenewAck: boolean.since(2),
    topics: acknowledgedTopics,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable().default(null),
    acquisitionLockTimeoutMs: int32.since(2).ignorable(),
    responses: rows({
      topicId,
      partitions: rows({ partitionIndex: int32, errorCode: int16, errorMessage: string.nullable().default(null), currentLeader }),
    }),
    nodeEndpoints,
  },
});
