// Handlers of the APIs for ACLs.

import type { Failure } from '@millrace/protocol/errors';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { type aclFilter, createAcls, deleteAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import {
  type Acl,
  type AclFilter,
  type AclOperation,
  aclOperations,
  patternTypes,
  permissions,
  resourceTypes,
} from '@millrace/protocol/security/acl';
import { apiHandler, type Outcome, outcomeOf, rejected, succeeded } from './handler.js';

// Converts between ACLs and the numeric codes of Kafka's ACL APIs. An unknown code becomes a name that validation rejects.

/** In a filter, the code that matches every value. */
const any = 1;

function codes<const Name extends string>(names: readonly Name[], first: number) {
  const nameOf = (code: number) => names[code - first] ?? ('unknown' as Name);
  return {
    codeOf: (name: Name) => first + names.indexOf(name),
    nameOf,
    filterOf: (code: number) => (code === any ? undefined : nameOf(code)),
  };
}

const resourceCodes = codes(resourceTypes, 2);
const operationCodes = codes(aclOperations, 2);
const permissionCodes = codes(permissions, 2);
const patternCodes = codes(patternTypes, 3);
const patternFilterCodes = codes(['match', ...patternTypes], 2);

export function operationCodeOf(operation: AclOperation): number {
  return operationCodes.codeOf(operation);
}

function aclOfCreation(creation: Decoded<typeof createAcls.request.fields>['creations'][number]): Acl {
  return {
    resourceType: resourceCodes.nameOf(creation.resourceType),
    patternType: patternCodes.nameOf(creation.resourcePatternType),
    resourceName: creation.resourceName,
    principal: creation.principal,
    host: creation.host,
    operation: operationCodes.nameOf(creation.operation),
    permission: permissionCodes.nameOf(creation.permissionType),
  };
}

function filterOf(filter: Decoded<typeof aclFilter>): AclFilter {
  return {
    resourceType: resourceCodes.filterOf(filter.resourceTypeFilter),
    patternType: patternFilterCodes.filterOf(filter.patternTypeFilter),
    resourceName: filter.resourceNameFilter ?? undefined,
    principal: filter.principalFilter ?? undefined,
    host: filter.hostFilter ?? undefined,
    operation: operationCodes.filterOf(filter.operation),
    permission: permissionCodes.filterOf(filter.permissionType),
  };
}

export function aclFields({ resourceType, patternType, resourceName, principal, host, operation, permission }: Acl) {
  return {
    resourceType: resourceCodes.codeOf(resourceType),
    resourceName,
    patternType: patternCodes.codeOf(patternType),
    principal,
    host,
    operation: operationCodes.codeOf(operation),
    permissionType: permissionCodes.codeOf(permission),
  };
}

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

export const createAclsHandler = apiHandler(createAcls, ({ operations, access }, { creations }, respond) => {
  return operations.acls.create(access, creations.map(aclOfCreation)).then((created) => {
    respond({ results: creations.map((_, index) => aclOutcomeOf(created.ok ? created.value[index] : created.error)) });
  });
});

export const deleteAclsHandler = apiHandler(deleteAcls, ({ operations, access }, { filters }, respond) => {
  return operations.acls.delete(access, filters.map(filterOf)).then((deleted) => {
    const filterResults = deleted.ok
      ? deleted.value.map((acls) => ({ ...succeeded, matchingAcls: acls.map((acl) => ({ ...succeeded, ...aclFields(acl) })) }))
      : filters.map(() => ({ ...aclOutcomeOf(deleted.error), matchingAcls: [] }));
    respond({ filterResults });
  });
});
