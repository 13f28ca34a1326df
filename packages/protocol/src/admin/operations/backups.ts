// The backup schedule, and the steps that a running backup or restore calls from the CLI or from the backup service.

import { actions } from '../../security/actions.js';
import { scramMechanisms } from '../../security/credentials.js';
import { backupsTopic } from '../backup.js';
import * as is from './schema.js';
import { acl, quotaEntry } from './security.js';

const shortText = (description?: string) => is.string(description, { maxLength: 1024 });

const schedule = is.named('BackupSchedule', {
  url: shortText('s3://BUCKET/PREFIX'),
  endpoint: is.optional(shortText()),
  region: is.optional(shortText()),
  intervalMs: is.count(undefined, 1000),
  keep: is.count('How many backups to keep', 1),
  verify: is.optional(is.boolean('Whether each backup is read back')),
  maxBytesPerSecond: is.optional(is.count(undefined, 1024)),
});

const runFields = {
  url: shortText(),
  startedMs: is.count(),
  durationMs: is.count(),
  backupId: is.optional(shortText('The ID of the backup that the run made. Absent if it failed')),
  size: is.optional(is.count()),
  uploadedSize: is.optional(is.count()),
  error: is.optional(shortText()),
  reason: is.optional(shortText('The label under which the failure is counted')),
};

const run = is.named('BackupRun', {
  ...runFields,
  nodeId: is.optional(is.integer('The node that ran it for the schedule. Absent for millrace backup create')),
});

const running = is.named('RunningBackup', {
  ...is.integers('nodeId', 'startedMs', 'size'),
  part: is.number('The fraction that is done, from 0 to 1'),
});

const scramKeys = is.object({ salt: is.string(), iterations: is.integer(), storedKey: is.string(), serverKey: is.string() });
const credentials = is.map(scramKeys, 'SCRAM keys by mechanism', scramMechanisms);
const users = is.array(
  is.named('ExportedUser', { name: shortText(), credentials: is.checkedByHandler(credentials, is.anyObject) }),
);
const retentionDefaults = is.map(is.string(), 'The defaults of the topic configs that delete records');

const restore = is.named(
  'RestoreState',
  { backupId: shortText(), topicIds: is.array(shortText(), 'Empty until all topics have been created') },
  'An unfinished restore. It tells the topics that the restore has created from those that it must not touch',
);

const timeoutMs = 40_000;
/** A backup holds every record and credential. Only super users may write to a service topic, whatever the ACLs say. */
const forSuperUsers = { access: () => [actions.alterCluster, actions.produce(backupsTopic)], timeoutMs };
const step = { ...forSuperUsers, isRepeatable: true } as const;
const ofRestore = { ...step, parameters: { id: is.string('Id of the restore') } };

export const backupOperations: is.AdminOperations = {
  describeBackups: {
    route: 'GET /api/v1/backups',
    summary: 'Show the backup schedule, the running backup and the latest runs',
    access: () => [actions.describeCluster],
    response: is.named('BackupStatus', {
      schedule: is.optional(schedule),
      nextRunMs: is.optional(is.integer()),
      running: is.optional(running),
      runs: is.array(run, 'Newest first'),
    }),
    timeoutMs,
  },
  setBackupSchedule: {
    ...forSuperUsers,
    route: 'PUT /api/v1/backups/schedule',
    summary: "Set the backup schedule, and start its first backup. The nodes' AWS_* variables supply the credentials",
    body: schedule,
  },
  deleteBackupSchedule: {
    ...forSuperUsers,
    route: 'DELETE /api/v1/backups/schedule',
    summary: 'Stop making scheduled backups. Those in the bucket stay',
    isRepeatable: true,
  },
  startBackup: {
    ...forSuperUsers,
    route: 'POST /api/v1/backups/schedule/run',
    summary: 'Start the next scheduled backup now',
    body: is.object({}),
  },
  recordBackupRun: {
    ...forSuperUsers,
    route: 'POST /api/v1/backups/runs',
    summary: 'Add a run of `millrace backup create` to the history and the metrics',
    body: is.object(runFields),
  },
  listPendingCommits: {
    ...step,
    route: 'GET /api/v1/backups/pending-commits',
    summary: 'List the transactions whose commit markers are still being written',
    response: is.object({ commits: is.array(is.string(), 'An opaque name for each') }),
  },
  exportMetadata: {
    ...step,
    route: 'GET /api/v1/backups/metadata',
    summary: 'Export the users with their credentials, the ACLs, the quotas and the group configs',
    response: is.named('ExportedMetadata', {
      clusterId: is.string(),
      retentionDefaults,
      users,
      acls: is.array(acl),
      quotas: is.array(quotaEntry),
      groupConfigs: is.array(is.object({ groupId: is.string(), configs: is.map(is.string()) })),
    }),
  },
  describeRetentionDefaults: {
    ...step,
    route: 'GET /api/v1/backups/retention-defaults',
    summary: 'List the defaults of the topic configs that delete records',
    response: retentionDefaults,
  },
  restoreUsers: {
    ...step,
    route: 'POST /api/v1/backups/users',
    summary: 'Create users from exported credentials. Existing users are not changed',
    body: is.object({ users }),
  },
  restoreGroup: {
    ...step,
    route: 'POST /api/v1/backups/groups',
    summary: "Restore a group's offsets. Existing offsets are not changed",
    body: is.named('RestoredGroup', {
      groupId: is.string(),
      isShareGroup: is.optional(is.boolean()),
      offsets: is.array(is.named('RestoredOffset', { ...is.topicPartition, offset: is.count(), metadata: is.string() })),
    }),
    errors: { 409: 'The group has members' },
  },
  createSchemasTopic: {
    ...step,
    route: 'PUT /api/v1/backups/schemas-topic',
    summary: "Create the schema registry's topic, so that a restore can fill it",
  },
  describeRestore: {
    ...ofRestore,
    route: 'GET /api/v1/backups/restores/{id}',
    summary: 'Look up an unfinished restore',
    response: is.object({ restore: is.optional(restore) }),
  },
  recordRestore: {
    ...ofRestore,
    route: 'PUT /api/v1/backups/restores/{id}',
    summary: 'Record which topics a restore has created',
    body: restore,
  },
  endRestore: { ...ofRestore, route: 'DELETE /api/v1/backups/restores/{id}', summary: 'Record that a restore has finished' },
};
