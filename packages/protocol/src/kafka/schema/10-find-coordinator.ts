import { api } from '../api.js';
import { int8, int16, int32, lazyRows, list, string } from '../field.js';

// FindCoordinator returns the coordinator of a group (key type 0), a transaction (1) or a share group partition (2).
//
//   1  key types, throttle time, an error message
//   2  throttling delays later requests instead of this response
//   3  flexible
//   4  several keys per request
//   5  may return TRANSACTION_ABORTABLE
//   6  share groups

export const findCoordinator = api({
  key: 10,
  name: 'FindCoordinator',
  served: [0, 6],
  flexibleFrom: 3,
  request: { key: string.upTo(3), keyType: int8.since(1), coordinatorKeys: list(string).since(4) },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16.upTo(3),
    errorMessage: string.since(1).upTo(3).nullable().ignorable(),
    nodeId: int32.upTo(3),
    host: string.upTo(3),
    port: int32.upTo(3),
    coordinators: lazyRows({
      key: string,
      nodeId: int32,
      host: string,
      port: int32,
      errorCode: int16,
      errorMessage: string.nullable().ignorable(),
    }).since(4),
  },
});
