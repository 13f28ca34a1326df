// The options that the acl commands share. Each may be repeated, and a command covers every combination.

import { suggestion } from '@millrace/common/nearest';
import {
  type Acl,
  type AclFilter,
  type AclOperation,
  aclOperations,
  clusterResourceName,
  permissions,
  type ResourceType,
} from '@millrace/protocol/security/acl';
import { principalFromInput } from '@millrace/protocol/security/acl-mistakes';
import { aclKey } from '../../model/security/acl-table.js';
import { listing } from '../client/columns.js';
import type { OptionTable, OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

export const selectionOptions = {
  principal: { kind: 'list', value: 'NAME', help: "a user's name, or a principal such as User:alice or 'User:*'" },
  operation: { kind: 'list', value: 'NAME', help: `one of ${aclOperations.join(', ')}` },
  topic: { kind: 'list', value: 'NAME', help: "a topic, or '*'" },
  group: { kind: 'list', value: 'NAME', help: "a consumer group or share group, or '*'" },
  'transactional-id': { kind: 'list', value: 'NAME', help: "a transactional id, or '*'" },
  cluster: { kind: 'flag', help: 'the cluster' },
} as const satisfies OptionTable;

export const filterOptions = {
  ...selectionOptions,
  host: { kind: 'text', value: 'ADDRESS', help: "only ACLs with this IP address, or '*'" },
  permission: { kind: 'choice', choices: permissions, help: 'only ACLs that deny, or that allow' },
} as const satisfies OptionTable;

type Selection = OptionValues<typeof selectionOptions>;

interface Resource {
  readonly resourceType: ResourceType;
  readonly resourceName: string;
}

function parse(options: Selection) {
  const named = (['topic', 'group', 'transactional-id'] as const).flatMap((resourceType) =>
    options[resourceType].map((resourceName): Resource => ({ resourceType, resourceName })),
  );
  const cluster: readonly Resource[] = options.cluster ? [{ resourceType: 'cluster', resourceName: clusterResourceName }] : [];
  const principals = options.principal.map(principalFromInput);
  if (principals.includes('User:')) throw new UsageError('--principal must not be empty');
  return { resources: [...named, ...cluster], principals, operations: options.operation.map(operationOf) };
}

/** Also accepts the spellings of Kafka's tools, such as DescribeConfigs and DESCRIBE_CONFIGS. */
function operationOf(text: string): AclOperation {
  const letters = (name: string) => name.toLowerCase().replace(/[-_]/g, '');
  const operation = aclOperations.find((each) => letters(each) === letters(text));
  if (operation !== undefined) return operation;
  throw new UsageError(`--operation must be one of ${aclOperations.join(', ')}, not "${text}"${suggestion(text, aclOperations)}`);
}

function combine<R, P, O>(resources: readonly R[], principals: readonly P[], operations: readonly O[]) {
  return resources.flatMap((resource) =>
    principals.flatMap((principal) => operations.map((operation) => ({ ...resource, principal, operation }))),
  );
}

/** For a command that needs a principal, an operation and a resource. */
export function combinationsOf(options: Selection) {
  const { resources, principals, operations } = parse(options);
  if (principals.length === 0) throw new UsageError('--principal is required');
  if (operations.length === 0) throw new UsageError('--operation is required, such as read or write');
  if (resources.length === 0) throw new UsageError('name a resource with --topic, --group, --transactional-id or --cluster');
  return combine(resources, principals, operations);
}

/** An option that is absent matches every ACL. `namePattern` applies if the options name a resource, but no pattern. */
export function filtersOf(
  options: OptionValues<typeof filterOptions> & { readonly pattern: AclFilter['patternType'] },
  namePattern: AclFilter['patternType'],
): readonly AclFilter[] {
  const { resources, principals, operations } = parse(options);
  const { host, permission, pattern: patternType = resources.length > 0 ? namePattern : undefined } = options;
  const orAny = <T>(values: readonly T[]) => (values.length > 0 ? values : [undefined]);
  const combinations = combine<object, string | undefined, AclOperation | undefined>(
    resources.length > 0 ? resources : [{}],
    orAny(principals),
    orAny(operations),
  );
  return combinations.map((each) => ({ ...each, patternType, host, permission }));
}

/** Runs a request for each filter in turn, and returns the distinct ACLs. */
export async function aclsOfEach(
  filters: readonly AclFilter[],
  request: (filter: AclFilter) => Promise<readonly Acl[]>,
): Promise<readonly Acl[]> {
  const byKey = new Map<string, Acl>();
  for (const filter of filters) for (const acl of await request(filter)) byKey.set(aclKey(acl), acl);
  return [...byKey.values()];
}

export function aclTable(acls: readonly Acl[], options = { tsv: false }, ifEmpty?: string): string {
  const fields = ['principal', 'permission', 'operation', 'resourceType', 'patternType', 'resourceName', 'host'] as const;
  const rows = acls.map((acl) => fields.map((field) => acl[field]));
  return listing(options, ['principal', 'permission', 'operation', 'resource', 'pattern', 'name', 'host'], rows, ifEmpty);
}
