import { ok } from '@millrace/common/result';
import { type BackupRequests, type BackupService, backupsTopic } from '@millrace/protocol/admin/backup';
import { remoteService } from '../../../model/services.js';
import { exportMetadata, listPendingCommits, restoreGroup, restoreUsers, retentionDefaultsOf } from '../../operations/backups.js';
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
