import { createAcls } from '@millrace/protocol/kafka/schema/30-create-acls';
import { aclOutcomeOf } from './29-describe-acls.js';
import { aclOfCreation } from './acl-codes.js';
import { apiHandler } from './handler.js';

export const createAclsHandler = apiHandler(createAcls, ({ operations, access }, { creations }, respond) => {
  return operations.acls.create(access, creations.map(aclOfCreation)).then((created) => {
    respond({ results: creations.map((_, index) => aclOutcomeOf(created.ok ? created.value[index] : created.error)) });
  });
});
