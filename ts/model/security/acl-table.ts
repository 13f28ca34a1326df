// Validation, filters and the stored form of ACLs. An ACL is a key of the security table `acls`, with an empty value.

import {
  type Acl,
  type AclFilter,
  aclOperations,
  clusterResourceName,
  coversName,
  patternTypes,
  permissions,
  resourceTypes,
  wildcard,
} from '@millrace/protocol/security/acl';
import { canonicalHost } from '@millrace/protocol/security/host';

/** Every thread of every node holds all ACLs, and the cluster thread tests each of them against each filter of a deletion. */
export const aclLimits = {
  countMax: 50_000,
  /** Total length of all keys. */
  tableLengthMax: 8 << 20,
  /** Length of a resource name or a principal. */
  nameLengthMax: 1_000,
  /** ACLs that one request may create or delete, as in Kafka. */
  changesMax: 10_000,
  /** Total length of their keys. A change is one entry of the metadata log, and one message between nodes. */
  changeLengthMax: 2 << 20,
  filtersMax: 1_000,
} as const;

/** A JSON array of the fields. These keys exist on users' disks, so neither the order nor the names may change. */
export function aclKey({ resourceType, patternType, resourceName, principal, host, operation, permission }: Acl): string {
  return JSON.stringify([resourceType, patternType, resourceName, principal, host, operation, permission]);
}

export function aclOfKey(key: string): Acl {
  const [resourceType, patternType, resourceName, principal, host, operation, permission] = JSON.parse(key);
  return { resourceType, patternType, resourceName, principal, host, operation, permission };
}

/** Says why an ACL cannot be stored, or returns `undefined`. It also checks the types of the fields, which may come from JSON. */
export function aclProblem(acl: Acl): string | undefined {
  const { resourceType, patternType, resourceName, principal, host } = acl;
  const problem =
    choiceProblem('resource type', resourceType, resourceTypes) ??
    choiceProblem('pattern type', patternType, patternTypes) ??
    choiceProblem('operation', acl.operation, aclOperations) ??
    choiceProblem('permission', acl.permission, permissions) ??
    nameProblem('resource name', resourceName) ??
    nameProblem('principal', principal) ??
    nameProblem('host', host);
  if (problem !== undefined) return problem;
  if (resourceType === 'cluster' && resourceName !== clusterResourceName)
    return `the only valid name for the cluster resource is ${clusterResourceName}`;
  if (!principal.includes(':')) return 'the principal is invalid; use the form User:NAME';
  // Kafka accepts any text, but a rule with a host name or a subnet would silently never apply.
  if (host !== wildcard && canonicalHost(host) === undefined) return 'the host is invalid; use an IP address, or * for all';
  return undefined;
}

/** Says why one request cannot create or delete all of these valid ACLs, or returns `undefined`. */
export function changeSizeProblem(acls: readonly Acl[]): string | undefined {
  const { changesMax, changeLengthMax } = aclLimits;
  if (acls.length <= changesMax && totalLength(acls.map(aclKey)) <= changeLengthMax) return undefined;
  return `a request may create or delete at most ${changesMax} ACLs, with ${changeLengthMax} characters in total; split it, or use narrower filters`;
}

export function totalLength(keys: Iterable<string>): number {
  let length = 0;
  for (const key of keys) length += key.length;
  return length;
}

/** Like `aclProblem`, for a filter. */
export function aclFilterProblem(filter: AclFilter): string | undefined {
  const { resourceType = 'topic', patternType = 'match', operation = 'all', permission = 'allow' } = filter;
  const { resourceName = '', principal = '', host = '' } = filter;
  if (![resourceName, principal, host].every((text) => typeof text === 'string' && text.length <= aclLimits.nameLengthMax))
    return `the names in a filter must be strings of at most ${aclLimits.nameLengthMax} characters`;
  return (
    choiceProblem('resource type', resourceType, resourceTypes) ??
    choiceProblem('pattern type', patternType, [...patternTypes, 'match']) ??
    choiceProblem('operation', operation, aclOperations) ??
    choiceProblem('permission', permission, permissions)
  );
}

function choiceProblem(field: string, value: string, choices: readonly string[]): string | undefined {
  return choices.includes(value) ? undefined : `the ${field} is invalid; use one of ${choices.join(', ')}`;
}

function nameProblem(field: string, value: unknown): string | undefined {
  if (typeof value !== 'string' || value === '' || value.length > aclLimits.nameLengthMax)
    return `the ${field} must have 1 to ${aclLimits.nameLengthMax} characters`;
  return value.isWellFormed() ? undefined : `the ${field} is not valid Unicode`;
}

export function matchesFilter(acl: Acl, filter: AclFilter): boolean {
  return (
    isSelected(acl.resourceType, filter.resourceType) &&
    isSelected(acl.principal, filter.principal) &&
    isSelected(acl.host, filter.host) &&
    isSelected(acl.operation, filter.operation) &&
    isSelected(acl.permission, filter.permission) &&
    matchesPattern(acl, filter)
  );
}

function matchesPattern(acl: Acl, { patternType, resourceName }: AclFilter): boolean {
  if (patternType === 'match') return resourceName === undefined || coversName(acl, resourceName);
  return isSelected(acl.patternType, patternType) && isSelected(acl.resourceName, resourceName);
}

function isSelected(value: string, wanted: string | undefined): boolean {
  return wanted === undefined || wanted === value;
}
