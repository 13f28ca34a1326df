// Authorized-operations bit fields, with one bit per Kafka ACL operation code. There is no access control, so everything is
// allowed.

const operation = {
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const;

function all(...names: readonly (keyof typeof operation)[]): number {
  return names.reduce((bits, name) => bits | (1 << operation[name]), 0);
}

export const allTopicOperations = all(
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'describeConfigs',
  'alterConfigs',
);

const allGroupOperations = all('read', 'delete', 'describe', 'describeConfigs', 'alterConfigs');

/** Adds the field to a described group if the request asks for it. As in Kafka, a group with an error does not have it. */
export function withGroupOperations<Group extends { readonly errorCode: number }>(
  { includeAuthorizedOperations }: { readonly includeAuthorizedOperations: boolean },
  group: Group,
): Group & { readonly authorizedOperations?: number } {
  return includeAuthorizedOperations && group.errorCode === 0 ? { ...group, authorizedOperations: allGroupOperations } : group;
}

export const allClusterOperations = all(
  'create',
  'alter',
  'describe',
  'clusterAction',
  'describeConfigs',
  'alterConfigs',
  'idempotentWrite',
);
