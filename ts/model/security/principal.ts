import { type AclOperation, aclOperations, patternTypes, type ResourcePattern, resourceTypes } from './acl.js';

/** Something that a scoped token permits. As in an ACL, `read` implies `describe`, and so on. */
export interface ScopeEntry extends ResourcePattern {
  readonly operation: AclOperation;
}

/** Every request of a scoped token searches its entries, so their number is limited. */
export const scopeEntriesMax = 100;

/** Validates a scope that came as JSON, and copies its known fields. Returns `undefined` if it is invalid. */
export function parseScope(value: unknown): readonly ScopeEntry[] | undefined {
  if (!Array.isArray(value) || value.length > scopeEntriesMax || !value.every(isScopeEntry)) return undefined;
  return value.map(({ resourceType, patternType, resourceName, operation }) => ({
    resourceType,
    patternType,
    resourceName,
    operation,
  }));
}

function isScopeEntry(value: unknown): value is ScopeEntry {
  if (typeof value !== 'object' || value === null) return false;
  const { resourceType, patternType, resourceName, operation } = value as ScopeEntry;
  const hasName = typeof resourceName === 'string' && resourceName !== '';
  return (
    hasName && resourceTypes.includes(resourceType) && patternTypes.includes(patternType) && aclOperations.includes(operation)
  );
}

/** The identity behind a connection's requests. Immutable: logging in again creates a new one. */
export interface Principal {
  /** Kafka's form, such as `User:alice`. */
  readonly name: string;
  /** The client's IP address, without a port. */
  readonly host: string;
  /** The wall-clock time at which the session ends. The connection's owner enforces it, not the authorizer. */
  readonly expiresAtMs?: number | undefined;
  /**
   * The limits of a scoped token. An action is allowed only if an entry covers it and the current ACLs allow it to `name`.
   * It limits super users too.
   */
  readonly scope?: readonly ScopeEntry[] | undefined;
}

/** The principal of a node's own services, a super user. No client can have it, because every login yields a `User:` name. */
export const nodePrincipalName = 'Node:services';

export const anonymousName = 'User:ANONYMOUS';

/** The principal of a client that has not authenticated. */
export function anonymous(host: string): Principal {
  return { name: anonymousName, host };
}

/** Splits the value of `super.users`. The separator is a semicolon, because certificate subjects contain commas. */
export function parseSuperUsers(text = ''): readonly string[] {
  return text
    .split(';')
    .map((name) => name.trim())
    .filter((name) => name !== '');
}
