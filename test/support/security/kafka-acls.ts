import { aclFields } from '@millrace/protocol/kafka/acl-codes';
import { createAcls, deleteAcls } from '@millrace/protocol/kafka/schema/acls';
import { type Acl, type AclOperation, aclOperations, type ResourceType, resourceTypes } from '@millrace/protocol/security/acl';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import type { KafkaSocket } from '../kafka/socket.js';
import { errorName } from '../kafka/transactions.js';

/** An ACL that allows Alice something, unless `changes` say otherwise. */
export function aclOf(
  resourceType: ResourceType,
  resourceName: string,
  operation: AclOperation,
  changes: Partial<Acl> = {},
): Acl {
  return {
    resourceType,
    patternType: 'literal',
    resourceName,
    principal: 'User:alice',
    host: '*',
    operation,
    permission: 'allow',
    ...changes,
  };
}

/** A scope that permits everything, except that it may read and write only the topics' records with one key. */
export const keyLimitedScope: readonly ScopeEntry[] = resourceTypes.flatMap((resourceType) => {
  const resources = { resourceType, patternType: 'literal', resourceName: '*' } as const;
  if (resourceType !== 'topic') return [{ ...resources, operation: 'all' }];
  return aclOperations
    .filter((operation) => operation !== 'all')
    .map((operation): ScopeEntry => ({ ...resources, operation, ...(/^(read|write)$/.test(operation) && { keys: ['own'] }) }));
});

/** A scope that permits everything, except reading the past of a state topic. */
export const currentRowsScope: readonly ScopeEntry[] = resourceTypes.map((resourceType) => ({
  resourceType,
  patternType: 'literal',
  resourceName: '*',
  operation: 'all',
}));

/** The configs that make a topic of one partition a state topic. */
export const stateConfigs = { 'cleanup.policy': 'compact', 'key.partitioner': 'murmur2' };

/** The permission of a request that `currentRowsScope` limits, if it has one. */
export function readNeedOf(needs: readonly Acl[]): Acl | undefined {
  return needs.find(({ resourceType, operation }) => resourceType === 'topic' && operation === 'read');
}

/** The permission of a request that `keyLimitedScope` limits, if it has one. */
export function recordsNeedOf(needs: readonly Acl[]): Acl | undefined {
  return needs.find(({ resourceType, operation }) => resourceType === 'topic' && /^(read|write)$/.test(operation));
}

export function creationOf(acl: Acl) {
  const { patternType: resourcePatternType, ...fields } = aclFields(acl);
  return { ...fields, resourcePatternType };
}

export const anyAcl = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
} as const;

export async function addAcls(admin: KafkaSocket, acls: readonly Acl[]): Promise<void> {
  if (acls.length > 0) throwOnError(await admin.request(createAcls, 3, { creations: acls.map(creationOf) }));
}

/** Replaces all ACLs. */
export async function setAcls(admin: KafkaSocket, acls: readonly Acl[]): Promise<void> {
  throwOnError(await admin.request(deleteAcls, 3, { filters: [anyAcl] }));
  await addAcls(admin, acls);
}

export function throwOnError<T>(response: T): T {
  const errors = errorsIn(response);
  if (errors.length > 0) throw new Error(`the request failed with ${errors.join(', ')}`);
  return response;
}

/** The values of all fields, at any depth, whose name matches. */
export function fieldsIn(value: unknown, name: RegExp): readonly unknown[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([key, field]) => (name.test(key) ? [field] : fieldsIn(field, name)));
}

/** The distinct errors anywhere in a response, by name and in alphabetical order. */
export function errorsIn(response: unknown): readonly string[] {
  const codes = fieldsIn(response, /errorCode$/i).filter((code) => code !== 0);
  return [...new Set(codes.map((code) => errorName(code as number) ?? String(code)))].sort();
}

export function denialsIn(response: unknown): readonly string[] {
  return errorsIn(response).filter((name) => name.endsWith('_AUTHORIZATION_FAILED'));
}
