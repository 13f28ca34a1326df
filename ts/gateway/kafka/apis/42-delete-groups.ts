import { deleteGroups } from '@millrace/protocol/kafka/schema/42-delete-groups';
import { actions } from '@millrace/protocol/security/actions';
import { mapBounded } from '../../operations/map-bounded.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const deleteGroupsHandler = apiHandler(deleteGroups, ({ operations, access }, { groupsNames }, respond) => {
  mapBounded<string, PartitionError>(
    groupsNames,
    (groupId, done) => {
      const denial = access.check(actions.deleteGroup(groupId));
      if (denial !== undefined) return done(denial.error);
      operations.groups.send('deleteGroup', { groupId }, (deleted) => {
        const error = deleted.ok ? undefined : deleted.error.error;
        access.recordChange('delete-group', { group: groupId }, error);
        done(error);
      });
    },
    (deleted) => {
      const results = deleted.map((each, index) => {
        return { groupId: groupsNames[index] ?? '', errorCode: groupCode(each) };
      });
      respond({ results });
    },
  );
});
