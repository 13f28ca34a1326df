import { actions } from '../../../model/security/actions.js';
import { listGroups } from '../../../wire/kafka/schema/16-list-groups.js';
import { mapInSteps } from '../../operations/map-bounded.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const listGroupsHandler = apiHandler(listGroups, ({ operations, access }, { statesFilter, typesFilter }, respond) => {
  operations.groups.list({ states: statesFilter, types: typesFilter }, (listed) => {
    if (!listed.ok) {
      respond({ errorCode: groupCode(listed.error.error), groups: [] });
      return;
    }
    mapInSteps(
      listed.value,
      ({ groupId, protocolType, state, type }) =>
        access.allows(actions.listGroup(groupId)) ? { groupId, protocolType, groupState: state, groupType: type } : undefined,
      (groups) => respond({ errorCode: 0, groups: groups.filter((each) => each !== undefined) }),
    );
  });
});
