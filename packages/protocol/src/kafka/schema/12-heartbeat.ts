import { api } from '../api.js';
import { int16, int32, string } from '../field.js';

// Heartbeat keeps a classic group member's session alive. The response tells the member whether it must rejoin.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  static membership
//   4  flexible

export const heartbeat = api({
  key: 12,
  name: 'Heartbeat',
  served: [0, 4],
  flexibleFrom: 4,
  request: { groupId: string, generationId: int32, memberId: string, groupInstanceId: string.since(3).nullable().default(null) },
  response: { throttleTimeMs: int32.since(1).ignorable(), errorCode: int16 },
});
