import { api } from '../api.js';
import { int16, int32, list, rows, string, topicId } from '../field.js';

// DeleteTopics deletes topics.
//
//   1  oldest supported: throttle time
//   2  throttling delays later requests instead of this response
//   3  may return TOPIC_DELETION_DISABLED
//   4  flexible
//   5  error messages; may return THROTTLING_QUOTA_EXCEEDED
//   6  topics by id or by name, in a new field

export const deleteTopics = api({
  key: 20,
  name: 'DeleteTopics',
  served: [1, 6],
  flexibleFrom: 4,
  request: {
    topics: rows({ name: string.nullable().default(null), topicId }).since(6),
    topicNames: list(string).upTo(5).ignorable(),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: int32.default(0),
    responses: rows({
      name: string.nullable(6),
      topicId: topicId.since(6).ignorable(),
      errorCode: int16,
      errorMessage: string.since(5).nullable().default(null).ignorable(),
    }),
  },
});
