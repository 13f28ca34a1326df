// Kafka's ACL model. In each list of names, a name's index plus the list's first code is its code in the Kafka protocol.

export const resourceTypes = ['topic', 'group', 'cluster', 'transactional-id', 'delegation-token', 'user'] as const;
export type ResourceType = (typeof resourceTypes)[number];

export const aclOperations = [
  'all',
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'cluster-action',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
  'create-tokens',
  'describe-tokens',
  'two-phase-commit',
] as const;
export type AclOperation = (typeof aclOperations)[number];

/** An operation that a request can need. `all` appears only in ACLs. */
export type Operation = Exclude<AclOperation, 'all'>;

export const patternTypes = ['literal', 'prefixed'] as const;
export type PatternType = (typeof patternTypes)[number];

export const permissions = ['deny', 'allow'] as const;
export type Permission = (typeof permissions)[number];

/** The name of the only resource of type `cluster`. */
export const clusterResourceName = 'kafka-cluster';

/** As a literal resource name it matches every resource of the type, and as a host every address. */
export const wildcard = '*';

/** Matches every principal. On the gateway, an ACL that allows something to it leaves out `User:ANONYMOUS`. */
export const wildcardPrincipal = 'User:*';

export interface ResourcePattern {
  readonly resourceType: ResourceType;
  readonly patternType: PatternType;
  readonly resourceName: string;
}

/** Allows or denies one operation on the matching resources to one principal from one host. */
export interface Acl extends ResourcePattern {
  /** Such as `User:alice`. */
  readonly principal: string;
  /** An IP address, or `*`. */
  readonly host: string;
  readonly operation: AclOperation;
  readonly permission: Permission;
}

export const aclFields = [
  'resourceType',
  'patternType',
  'resourceName',
  'principal',
  'host',
  'operation',
  'permission',
] as const satisfies readonly (keyof Acl)[];

/** An ACL to create. By default it is literal, applies to every host and allows. One on the cluster needs no name. */
export type NewAcl = Pick<Acl, 'resourceType' | 'principal' | 'operation'> & Partial<Acl>;

/** Asks whether a principal, which need not exist, may perform an operation on a resource. */
export interface AccessQuestion {
  /** Such as `User:alice`. */
  readonly principal: string;
  readonly operation: Operation;
  readonly resourceType: ResourceType;
  /** If absent, the question is about at least one resource of the type. */
  readonly resourceName?: string | undefined;
  /** The principal's IP address. By default, that of the client that asks. */
  readonly host?: string | undefined;
}

export const verdictReasons = [
  'outside-scope',
  'super-user',
  'service-topic',
  'denying-acl',
  'allowing-acl',
  'unprotected-resource',
  'no-denying-acl',
  'no-allowing-acl',
] as const;

export interface Verdict {
  readonly isAllowed: boolean;
  /** The rule that decided. */
  readonly reason: (typeof verdictReasons)[number];
  /** The ACL that decided, if one did. */
  readonly acl?: Acl;
}

export interface Explanation extends Verdict {
  /** One sentence for a person. */
  readonly message: string;
}

/** Selects ACLs. An absent field matches every ACL, and a present one must be equal. */
export interface AclFilter {
  readonly resourceType?: ResourceType | undefined;
  /** `match` selects the patterns of either type that apply to the resource `resourceName`. */
  readonly patternType?: PatternType | 'match' | undefined;
  readonly resourceName?: string | undefined;
  readonly principal?: string | undefined;
  readonly host?: string | undefined;
  readonly operation?: AclOperation | undefined;
  readonly permission?: Permission | undefined;
}

/** Whether the pattern applies to the resource of its type that has this name. */
export function coversName({ patternType, resourceName }: ResourcePattern, name: string): boolean {
  return patternType === 'prefixed' ? name.startsWith(resourceName) : resourceName === name || resourceName === wildcard;
}

/** Whether allowing `allowed` also allows `needed`. Denying an operation implies nothing about the others. */
export function impliesOperation(allowed: AclOperation, needed: Operation): boolean {
  if (allowed === needed || allowed === 'all') return true;
  if (needed === 'describe') return allowed === 'read' || allowed === 'write' || allowed === 'delete' || allowed === 'alter';
  return needed === 'describe-configs' && allowed === 'alter-configs';
}
