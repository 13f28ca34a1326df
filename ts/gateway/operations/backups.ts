// What a backup reads and a restore writes beyond the admin API. The caller must have checked that the client is a super user.

import { ok } from '@millrace/common/result';
import type { ExportedMetadata, ExportedUser, RestoredGroup } from '@millrace/protocol/admin/backup';
import { partitionKey } from '@millrace/protocol/ids';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import { listRuleSets } from '../../model/security/rule-sets.js';
import { hasDevelopmentLogin } from '../../security/initial-users.js';
import type { Access } from '../authorization/access.js';
import { groupConfigsOf, type Outcome, progressOf } from './group-admin.js';
import { storeOffsets } from './group-reset.js';
import type { Operations } from './operations.js';
import { listAll } from './transaction-admin.js';

/** Names the transactions whose commit is decided but lacks markers. Fails unless every coordinator responds. */
export async function listPendingCommits(operations: Operations): Outcome<{ readonly commits: readonly string[] }> {
  const listed = await listAll(operations, { states: ['PrepareCommit'] });
  if (!listed.ok) return listed;
  return ok({ commits: listed.value.map((each) => `${each.producerId}/${each.producerEpoch}/${each.startedMs}`) });
}

export function retentionDefaultsOf({ routing }: Operations): ExportedMetadata['retentionDefaults'] {
  const names = ['cleanup.policy', 'retention.ms', 'retention.bytes'] as const;
  return Object.fromEntries(names.map((name) => [name, effectiveConfig({}, name, routing.view.topicDefaults)]));
}

/** Reads everything from one version of the cluster's metadata. */
export function exportMetadata(operations: Operations, access: Access): Awaited<Outcome<ExportedMetadata>> {
  const { view } = operations.routing;
  const acls = access.isEnforced ? operations.acls.list(access, {}) : ok([]);
  if (!acls.ok) return acls;
  const quotas = operations.quotas.list(access);
  if (!quotas.ok) return quotas;
  const groupConfigs = Array.from(view.groupConfigs.groupIds(), (groupId) => {
    const own = groupConfigsOf(operations, groupId).filter(({ source }) => source === 'group');
    return { groupId, configs: Object.fromEntries(own.map(({ name, value }) => [name, value])) };
  });
  const users = operations.users.exportCredentials();
  return ok({
    clusterId: view.clusterId,
    retentionDefaults: retentionDefaultsOf(operations),
    users,
    acls: acls.value,
    quotas: quotas.value,
    ruleSets: listRuleSets(view.security.tables),
    groupConfigs,
  });
}

/** Creates the users that do not exist, except for the user of `--dev` while its password is public. */
export async function restoreUsers(operations: Operations, access: Access, users: readonly ExportedUser[]): Outcome<unknown> {
  const isPublic = await Promise.all(users.map(hasDevelopmentLogin));
  const changes = users.filter((_, index) => !isPublic[index]).map((user) => ({ ...user, kind: 'create' }) as const);
  const results = await operations.users.alter(access.requester, changes);
  return results.find((result) => !result.ok && result.error.error !== 'user-exists') ?? ok(undefined);
}

/** Stores the offsets of those partitions in which the group has none. */
export async function restoreGroup(
  operations: Operations,
  { groupId, isShareGroup, offsets }: RestoredGroup,
): Outcome<undefined> {
  const group = { groupId, type: isShareGroup ? 'share' : 'consumer' } as const;
  const current = await progressOf(operations, group, true);
  if (!current.ok && current.error.error !== 'group-id-not-found') return current;
  const taken = new Set(current.ok ? current.value.map(partitionKey) : []);
  const changes = offsets.filter((each) => !taken.has(partitionKey(each))).map((each) => ({ ...each, after: each.offset }));
  return changes.length === 0 ? ok(undefined) : storeOffsets(operations, group, changes);
}
