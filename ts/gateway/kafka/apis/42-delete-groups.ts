import type { GroupResponse } from '../../../model/group-requests.js';
import { deleteGroups } from '../../../wire/kafka/schema/42-delete-groups.js';
import { mapBounded } from '../../operations/map-bounded.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const deleteGroupsHandler = apiHandler(deleteGroups, ({ operations }, { groupsNames }, respond) => {
  mapBounded<string, GroupResponse<'deleteGroup'>>(
    groupsNames,
    (groupId, done) => operations.groups.send('deleteGroup', { groupId }, done),
    (deleted) => {
      const results = deleted.map((each, index) => {
        return { groupId: groupsNames[index] ?? '', errorCode: each.ok ? 0 : groupCode(each.error.error) };
      });
      respond({ results });
    },
  );
});
