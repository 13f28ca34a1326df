import { api } from '../api.js';
import { int16, int32, list, rows, string } from '../field.js';

// DeleteGroups deletes groups that have no members.
//
//   1  throttling delays later requests instead of this response
//   2  flexible

export const deleteGroups = api({
  key: 42,
  name: 'DeleteGroups',
  served: [0, 2],
  flexibleFrom: 2,
  request: { groupsNames: list(string) },
  response: { throttleTimeMs: int32.default(0), results: rows({ groupId: string, errorCode: int16 }) },
});
