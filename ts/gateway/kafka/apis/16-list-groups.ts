import { actions } from '../../../model/security/actions.js';
import { listGroups } from '../../../wire/kafka/schema/16-list-groups.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const listGroupsHandler = apiHandler(listGroups, ({ operations, access }, { statesFilter, typesFilter }, respond) => {
  operations.groups.list({ states: statesFilter, types: typesFilter }, (listed) => {
    if (!listed.ok) {
      respond({ errorCode: groupCode(listed.error.error), groups: [] });
      return;
    }
    const visible = listed.value.filter(({ groupId }) => access.allows(actions.listGroup(groupId)));
    const groups = visible.map(({ groupId, protocolType, state, type }) => {
      return { groupId, protocolType, groupState: state, groupType: type };
    });
    respond({ errorCode: 0, groups });
  });
});
