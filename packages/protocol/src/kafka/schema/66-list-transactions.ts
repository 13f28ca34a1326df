import { api } from '../api.js';
import { int16, int32, int64, list, rows, string } from '../field.js';

// ListTransactions returns the transactional ids that one broker coordinates. Kafka's version 2 filters by a regular
// expression. It is not served, because a client's pattern could stall a data thread in JavaScript's backtracking engine.
//
//   1  filter by duration

export const listTransactions = api({
  key: 66,
  name: 'ListTransactions',
  served: [0, 1],
  flexibleFrom: 0,
  request: { stateFilters: list(string), producerIdFilters: list(int64), durationFilter: int64.since(1).default(-1) },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    unknownStateFilters: list(string),
    transactionStates: rows({ transactionalId: string, producerId: int64, transactionState: string }),
  },
});
