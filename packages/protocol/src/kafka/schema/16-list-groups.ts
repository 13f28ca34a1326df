import { api } from '../api.js';
import { int16, int32, list, rows, string } from '../field.js';

// ListGroups returns the groups that this broker coordinates.
//
//   1  throttle time
//   2  throttling delays later requests instead of this response
//   3  flexible
//   4  group states, as a filter and in responses
//   5  group types, as a filter and in responses

export const listGroups = api({
  key: 16,
  name: 'ListGroups',
  served: [0, 5],
  flexibleFrom: 3,
  request: { statesFilter: list(string).since(4), typesFilter: list(string).since(5) },
  response: {
    throttleTimeMs: int32.since(1).ignorable(),
    errorCode: int16,
    groups: rows({
      groupId: string,
      protocolType: string,
      groupState: string.since(4).ignorable(),
      groupType: string.since(5).ignorable(),
    }),
  },
});
