import type { Failure } from '@millrace/protocol/errors';
import { describeAcls } from '@millrace/protocol/kafka/schema/29-describe-acls';
import type { Acl } from '@millrace/protocol/security/acl';
import { aclFields, filterOf } from './acl-codes.js';
import { apiHandler } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

/**
 * The response of a Kafka broker without an authorizer. Tools treat it as "no ACLs", whereas an unsupported API would make
 * them fail.
 */
const noAcls = rejected('SECURITY_DISABLED', 'No Authorizer is configured on the broker.');

export function aclOutcomeOf(failure: Failure | undefined): Outcome {
  if (failure === undefined) return succeeded;
  return failure.error === 'security-disabled' ? noAcls : outcomeOf(failure);
}

export const describeAclsHandler = apiHandler(describeAcls, ({ operations, access }, filter, respond) => {
  const listed = operations.acls.list(access, filterOf(filter));
  respond(listed.ok ? { ...succeeded, resources: byPattern(listed.value) } : { ...aclOutcomeOf(listed.error), resources: [] });
});

function byPattern(acls: readonly Acl[]) {
  type Fields = ReturnType<typeof aclFields>;
  const patterns = new Map<string, Fields & { readonly acls: Fields[] }>();
  for (const fields of acls.map(aclFields)) {
    const key = `${fields.resourceType} ${fields.patternType} ${fields.resourceName}`;
    const pattern = patterns.get(key) ?? { ...fields, acls: [] };
    pattern.acls.push(fields);
    patterns.set(key, pattern);
  }
  return [...patterns.values()];
}
