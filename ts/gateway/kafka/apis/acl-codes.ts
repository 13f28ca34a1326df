// Converts between ACLs and the numeric codes of Kafka's ACL APIs. An unknown code becomes a name that validation rejects.

import type { Decoded } from '@millrace/protocol/kafka/field';
import type { aclFilter } from '@millrace/protocol/kafka/schema/29-describe-acls';
import type { createAcls } from '@millrace/protocol/kafka/schema/30-create-acls';
import {
  type Acl,
  type AclFilter,
  type AclOperation,
  aclOperations,
  patternTypes,
  permissions,
  resourceTypes,
} from '@millrace/protocol/security/acl';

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

export function aclOfCreation(creation: Decoded<typeof createAcls.request.fields>['creations'][number]): Acl {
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

export function filterOf(filter: Decoded<typeof aclFilter>): AclFilter {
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
