// Handlers of the admin API's backup and restore operations. Most pass the request on to the backup service, which runs on a
// worker thread of this node, and record it in the audit log. A request has already passed its operation's access rule and
// schemas.

import { ok } from '@millrace/common/result';
import {
  type BackupRequests,
  type BackupService,
  backupsTopic,
  type ExportedMetadata,
  type ExportedUser,
  type RestoredGroup,
} from '@millrace/protocol/admin/backup';
import { partitionKey } from '@millrace/protocol/ids';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import { listRuleSets } from '../../../model/security/rule-sets.js';
import { remoteService } from '../../../model/services.js';
import { hasDevelopmentLogin } from '../../../security/initial-users.js';
import type { Access } from '../../authorization/access.js';
import { groupConfigsOf, type Outcome, progressOf } from '../../operations/group-admin.js';
import { storeOffsets } from '../../operations/group-reset.js';
import type { Operations } from '../../operations/operations.js';
import { listAll } from '../../operations/transaction-admin.js';
import { type AdminContext, type AdminHandlers, audited, invalid } from './handler.js';

const service = ({ operations }: AdminContext) => remoteService<BackupService>(operations.services, 'backup');

/** The audit log gets the request without its credentials. */
function startJob<Kind extends keyof BackupRequests>(kind: Kind, request: BackupRequests[Kind], context: AdminContext) {
  const { credentials: _, ...details } = request;
  return audited(context.access, `${kind}-backup`, details, service(context).startJob(kind, request));
}

export const backupHandlers = {
  createBackup: (request, context) => startJob('create', request, context),
  verifyBackup: (request, context) => startJob('verify', request, context),
  pruneBackups: (request, context) => startJob('prune', request, context),
  restoreBackup: (request, context) =>
    request.newName !== undefined && request.topics?.length !== 1
      ? invalid('newName needs exactly one topic')
      : startJob('restore', request, context),
  listBackups: (bucket, context) => service(context).listBackups(bucket),
  describeBackupJob: ({ id, waitMs = 0 }, context) => service(context).describeJob(id, waitMs),
  cancelBackupJob: ({ id }, context) => audited(context.access, 'cancel-backup-job', { id }, service(context).cancelJob(id)),
  // Looking at the console's page should not start the service.
  describeBackups: (_, context) =>
    context.operations.routing.topic(backupsTopic) === undefined ? ok({ runs: [] }) : service(context).status(),
  setBackupSchedule: (schedule, context) =>
    audited(context.access, 'set-backup-schedule', schedule, service(context).setSchedule(schedule)),
  deleteBackupSchedule: (_, context) => audited(context.access, 'delete-backup-schedule', {}, service(context).setSchedule(null)),
  startBackup: (_, context) => audited(context.access, 'start-backup', {}, service(context).requestRun()),
  listPendingCommits: (_, { operations }) => listPendingCommits(operations),
  exportMetadata: (_, { operations, access }) => audited(access, 'export-credentials', {}, exportMetadata(operations, access)),
  describeRetentionDefaults: (_, { operations }) => ok(retentionDefaultsOf(operations)),
  restoreUsers: ({ users }, { operations, access }) => restoreUsers(operations, access, users),
  restoreGroup: (group, { operations, access }) =>
    audited(access, 'restore-offsets', { group: group.groupId }, restoreGroup(operations, group)),
  createSchemasTopic: (_, context) => audited(context.access, 'restore-schemas', {}, service(context).createSchemasTopic()),
  describeRestore: ({ id }, context) => service(context).getRestore(id),
  recordRestore: ({ id, ...restore }, context) =>
    audited(context.access, 'restore-backup', { backupId: restore.backupId }, service(context).setRestore(id, restore)),
  endRestore: ({ id }, context) => service(context).setRestore(id, null),
} satisfies Partial<AdminHandlers>;

// What a backup reads and a restore writes beyond the admin API. The caller must have checked that the client is a super user.

/** Names the transactions whose commit is decided but lacks markers. Fails unless every coordinator responds. */
async function listPendingCommits(operations: Operations): Outcome<{ readonly commits: readonly string[] }> {
  const listed = await listAll(operations, { states: ['PrepareCommit'] });
  if (!listed.ok) return listed;
  return ok({ commits: listed.value.map((each) => `${each.producerId}/${each.producerEpoch}/${each.startedMs}`) });
}

function retentionDefaultsOf({ routing }: Operations): ExportedMetadata['retentionDefaults'] {
  const names = ['cleanup.policy', 'retention.ms', 'retention.bytes'] as const;
  return Object.fromEntries(names.map((name) => [name, effectiveConfig({}, name, routing.view.topicDefaults)]));
}

/** Reads everything from one version of the cluster's metadata. */
function exportMetadata(operations: Operations, access: Access): Awaited<Outcome<ExportedMetadata>> {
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
async function restoreUsers(operations: Operations, access: Access, users: readonly ExportedUser[]): Outcome<unknown> {
  const isPublic = await Promise.all(users.map(hasDevelopmentLogin));
  const changes = users.filter((_, index) => !isPublic[index]).map((user) => ({ ...user, kind: 'create' }) as const);
  const results = await operations.users.alter(access.requester, changes);
  return results.find((result) => !result.ok && result.error.error !== 'user-exists') ?? ok(undefined);
}

/** Stores the offsets of those partitions in which the group has none. */
async function restoreGroup(operations: Operations, { groupId, isShareGroup, offsets }: RestoredGroup): Outcome<undefined> {
  const group = { groupId, type: isShareGroup ? 'share' : 'consumer' } as const;
  const current = await progressOf(operations, group, true);
  if (!current.ok && current.error.error !== 'group-id-not-found') return current;
  const taken = new Set(current.ok ? current.value.map(partitionKey) : []);
  const changes = offsets.filter((each) => !taken.has(partitionKey(each))).map((each) => ({ ...each, after: each.offset }));
  return changes.length === 0 ? ok(undefined) : storeOffsets(operations, group, changes);
}
