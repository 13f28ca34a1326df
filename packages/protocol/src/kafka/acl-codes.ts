// Converts between ACLs and the numeric codes of Kafka's ACL APIs. An unknown code becomes a name that validation rejects.

import { type Acl, type AclFilter, aclOperations, patternTypes, permissions, resourceTypes } from '../security/acl.js';
import type { Decoded } from './field.js';
import type { aclFilter } from './schema/acls.js';

/** In a filter, the code that matches every value. */
const any = 1;

/** The filter that matches every ACL. */
export const everyAcl = {
  resourceTypeFilter: any,
  resourceNameFilter: null,
  patternTypeFilter: any,
  principalFilter: null,
  hostFilter: null,
  operation: any,
  permissionType: any,
};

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

export const operationCodeOf = operationCodes.codeOf;

export function aclOfFields(fields: ReturnType<typeof aclFields>): Acl {
  return {
    resourceType: resourceCodes.nameOf(fields.resourceType),
    patternType: patternCodes.nameOf(fields.patternType),
    resourceName: fields.resourceName,
    principal: fields.principal,
    host: fields.host,
    operation: operationCodes.nameOf(fields.operation),
    permission: permissionCodes.nameOf(fields.permissionType),
  };
}

export function aclFilterOf(filter: Decoded<typeof aclFilter>): AclFilter {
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
