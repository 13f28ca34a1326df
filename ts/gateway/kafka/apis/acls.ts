// Handlers of the APIs for ACLs.

import type { Failure } from '@millrace/protocol/errors';
import { aclFields, aclFilterOf, aclOfFields } from '@millrace/protocol/kafka/acl-codes';
import { createAcls, deleteAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import type { Acl } from '@millrace/protocol/security/acl';
import { apiHandler, type Outcome, outcomeOf, rejected, succeeded } from './handler.js';

/**
 * The response of a Kafka broker without an authorizer. Tools treat it as "no ACLs", whereas an unsupported API would make
 * them fail.
 */
const noAcls = rejected('SECURITY_DISABLED', 'No Authorizer is configured on the broker.');

function aclOutcomeOf(failure: Failure | undefined): Outcome {
  if (failure === undefined) return succeeded;
  return failure.error === 'security-disabled' ? noAcls : outcomeOf(failure);
}

export const describeAclsHandler = apiHandler(describeAcls, ({ operations, access }, filter, respond) => {
  const listed = operations.acls.list(access, aclFilterOf(filter));
  respond(listed.ok ? { ...succeeded, resources: byPattern(listed.value) } : { ...aclOutcomeOf(listed.error), resources: [] });
});

function byPattern(acls: readonly Acl[]) {
  const patterns = Map.groupBy(acls.map(aclFields), (each) => `${each.resourceType} ${each.patternType} ${each.resourceName}`);
  return Array.from(patterns.values(), (same) => ({ ...(same[0] as ReturnType<typeof aclFields>), acls: same }));
}

export const createAclsHandler = apiHandler(createAcls, ({ operations, access }, { creations }, respond) => {
  const acls = creations.map((each) => aclOfFields({ ...each, patternType: each.resourcePatternType }));
  return operations.acls.create(access, acls).then((created) => {
    respond({ results: creations.map((_, index) => aclOutcomeOf(created.ok ? created.value[index] : created.error)) });
  });
});

export const deleteAclsHandler = apiHandler(deleteAcls, ({ operations, access }, { filters }, respond) => {
  return operations.acls.delete(access, filters.map(aclFilterOf)).then((deleted) => {
    const filterResults = deleted.ok
      ? deleted.value.map((acls) => ({ ...succeeded, matchingAcls: acls.map((acl) => ({ ...succeeded, ...aclFields(acl) })) }))
      : filters.map(() => ({ ...aclOutcomeOf(deleted.error), matchingAcls: [] }));
    respond({ filterResults });
  });
});
