import { deleteAcls } from '@millrace/protocol/kafka/schema/31-delete-acls';
import { aclOutcomeOf } from './29-describe-acls.js';
import { aclFields, filterOf } from './acl-codes.js';
import { apiHandler } from './handler.js';
import { succeeded } from './outcome.js';

export const deleteAclsHandler = apiHandler(deleteAcls, ({ operations, access }, { filters }, respond) => {
  return operations.acls.delete(access, filters.map(filterOf)).then((deleted) => {
    const filterResults = deleted.ok
      ? deleted.value.map((acls) => ({ ...succeeded, matchingAcls: acls.map((acl) => ({ ...succeeded, ...aclFields(acl) })) }))
      : filters.map(() => ({ ...aclOutcomeOf(deleted.error), matchingAcls: [] }));
    respond({ filterResults });
  });
});
