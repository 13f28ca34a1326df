import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { listGroups } from '@millrace/protocol/kafka/schema/16-list-groups';
import { actions } from '@millrace/protocol/security/actions';
import { mapInSteps } from '../../operations/map-bounded.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

/** Far more than the names of all states and types. Every coordinator reads the filters, so they must be small. */
const filtersLengthMax = 1024;

export const listGroupsHandler = apiHandler(listGroups, ({ operations, access }, { statesFilter, typesFilter }, respond) => {
  const filtersCount = statesFilter.length + typesFilter.length;
  if (filtersCount > filtersLengthMax || [...statesFilter, ...typesFilter].join().length > filtersLengthMax)
    return respond({ errorCode: kafkaErrors.INVALID_REQUEST.code, groups: [] });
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
