// Backup jobs, the backup schedule, and the steps that the backup service calls while it runs a backup or a restore.

import { actions } from '../../security/actions.js';
import { scramMechanisms } from '../../security/credentials.js';
import { backupsTopic } from '../backup.js';
import * as is from './schema.js';
import { acl, quotaEntry, ruleSet } from './security.js';

const shortText = (description?: string) => is.string(description, { maxLength: 1024 });

const location = { url: shortText('s3://BUCKET/PREFIX'), endpoint: is.optional(shortText()), region: is.optional(shortText()) };

const bucket = {
  ...location,
  tierEndpoint: is.optional(shortText('Allows access to tiered storage on this other server, if a backup refers to it')),
  credentials: is.optional(
    is.object(
      { accessKeyId: shortText(), secretAccessKey: is.password, sessionToken: is.optional(is.password) },
      'The S3 credentials for this request, which the nodes keep only in memory. By default, each node uses its own',
    ),
  ),
};

const backupOptions = {
  verify: is.optional(is.boolean('Whether the backup is read back before older ones are deleted')),
  maxBytesPerSecond: is.optional(is.count('The upload rate of all nodes together', 1024)),
  copyTiered: is.optional(is.boolean('Whether records in tiered storage are copied too. By default, the backup refers to them')),
};

const schedule = is.named('BackupSchedule', {
  ...location,
  intervalMs: is.count(undefined, 1000),
  keep: is.count('How many backups to keep', 1),
  ...backupOptions,
});

const summary = is.named('BackupSummary', {
  id: is.string(),
  clusterId: is.string(),
  timeMs: is.number('The backup has what was acknowledged before this time'),
  topics: is.array(is.string()),
  size: is.integer("Bytes of records in the backup's bucket"),
  uploadedSize: is.integer('The part of size that no earlier backup had'),
  tieredSize: is.integer('Bytes of records in tiered storage that the backup refers to'),
  tierUrl: is.optional(is.string('The location of that tiered storage')),
  keyId: is.optional(is.string('A hash of the key that encrypts the backup. Absent if it is not encrypted')),
});

const jobFields = {
  id: is.string(),
  kind: is.oneOf(['create', 'restore', 'verify', 'prune']),
  url: is.string(),
  startedMs: is.integer(),
  size: is.integer('Bytes of records that have been copied or checked'),
  part: is.number('The fraction that is done, from 0 to 1'),
};

const job = is.named('BackupJob', {
  ...jobFields,
  state: is.oneOf(['running', 'succeeded', 'failed', 'cancelled']),
  notices: is.array(is.string(), 'Messages for the operator that did not stop the job, oldest first'),
  error: is.optional(is.string('Why the job failed')),
  reason: is.optional(is.string('A short name for the cause of the failure, which the backup metrics use as their label reason')),
  backup: is.optional(summary),
  pruned: is.optional(
    is.named('PruneResult', { deletedBackups: is.array(is.string()), ...is.integers('deletedObjects', 'deletedSize') }),
  ),
  pruneError: is.optional(is.string('Why old backups could not be deleted after the new one was made')),
  verified: is.optional(
    is.named('VerifyResult', {
      id: is.string(),
      ...is.integers('chunks', 'size'),
      problemsCount: is.integer('The backup is intact only if this is 0'),
      problems: is.array(is.object({ ...is.topicPartition, message: is.string() }), 'The first 100'),
    }),
  ),
  restored: is.optional(
    is.named('RestoreResult', {
      backupId: is.string(),
      timeMs: is.number('The time whose state was restored'),
      topics: is.array(is.string()),
      groups: is.integer(),
    }),
  ),
});

const run = is.named('BackupRun', {
  url: shortText(),
  startedMs: is.count(),
  durationMs: is.count(),
  backupId: is.optional(shortText('The ID of the backup that the run made. Absent if it failed')),
  size: is.optional(is.count()),
  uploadedSize: is.optional(is.count()),
  error: is.optional(shortText()),
  reason: is.optional(shortText('A short name for the cause of the failure, which the backup metrics use as their label reason')),
  nodeId: is.optional(is.integer('The node that ran it for the schedule. Absent for a backup that was requested')),
});

const running = is.named('RunningBackup', {
  ...is.integers('nodeId', 'startedMs', 'size'),
  part: is.number('The fraction that is done, from 0 to 1'),
});

const scramKeys = is.object({ salt: is.string(), iterations: is.integer(), storedKey: is.string(), serverKey: is.string() });
const credentials = is.map(scramKeys, 'SCRAM keys by mechanism', scramMechanisms);
const users = is.array(
  is.named('ExportedUser', {
    name: shortText(),
    firstId: is.optional(shortText()),
    credentials: is.checkedByHandler(credentials, is.anyObject),
  }),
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
const startsJob = { ...step, response: job, status: 202 } as const;
const jobId = is.string('ID of the job');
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
      jobs: is.optional(is.array(is.named('BackupJobSummary', jobFields), 'The unfinished jobs. Absent if they are unknown')),
    }),
    timeoutMs,
  },
  createBackup: {
    ...startsJob,
    route: 'POST /api/v1/backups/create',
    summary: 'Start a job that backs the cluster up. Each node uploads the partitions that it leads',
    body: is.object({
      ...bucket,
      ...backupOptions,
      full: is.optional(is.boolean('Whether everything is uploaded again')),
      keep: is.optional(is.count("How many of this cluster's backups to keep afterwards. By default, all", 1)),
    }),
  },
  listBackups: {
    ...step,
    mayArriveLate: true,
    route: 'POST /api/v1/backups/list',
    summary: 'List the backups in a bucket',
    body: is.object(bucket),
    response: is.named('BackupList', {
      backups: is.array(summary, 'Oldest first'),
      problems: is.array(is.string(), 'A message for each backup whose manifest cannot be read'),
    }),
    timeoutMs: 120_000,
  },
  verifyBackup: {
    ...startsJob,
    route: 'POST /api/v1/backups/verify',
    summary: 'Start a job that downloads every object of a backup and reports those that are missing or damaged',
    body: is.object({ ...bucket, backupId: is.optional(shortText('By default, the newest')) }),
  },
  restoreBackup: {
    ...startsJob,
    route: 'POST /api/v1/backups/restore',
    summary: 'Start a job that restores the whole cluster or some topics, or continue an unfinished one',
    body: is.object({
      ...bucket,
      backupId: is.optional(shortText('By default, the newest backup that has the topics')),
      topics: is.optional(is.array(shortText(), 'Without any, the whole cluster is restored')),
      newName: is.optional(shortText('Another name for the only topic')),
      untilMs: is.optional(is.count('The point in time after which records are left out')),
      allowCompacted: is.optional(is.boolean('Whether to accept a point in time that compaction had passed')),
      allowUnencrypted: is.optional(is.boolean('Whether nodes that have a backup key accept a backup that is not encrypted')),
      configs: is.optional(is.map(is.string(), 'Configs that are replaced in every restored topic')),
    }),
  },
  pruneBackups: {
    ...startsJob,
    route: 'POST /api/v1/backups/prune',
    summary: 'Start a job that deletes old backups, and the objects that no backup uses',
    body: is.object({ ...bucket, keep: is.optional(is.count('How many of the newest backups stay. By default, all', 1)) }),
  },
  describeBackupJob: {
    ...step,
    route: 'GET /api/v1/backups/jobs/{id}',
    summary: 'Show the progress or the result of a job',
    parameters: { id: jobId, waitMs: is.optional(is.count('How long to wait for the job to end, up to 30 seconds')) },
    response: job,
    errors: { 404: 'The job does not exist, or was lost with its node' },
  },
  cancelBackupJob: {
    ...step,
    route: 'DELETE /api/v1/backups/jobs/{id}',
    summary: 'Stop a job. Starting the same backup or restore again continues it',
    parameters: { id: jobId },
  },
  setBackupSchedule: {
    ...forSuperUsers,
    route: 'PUT /api/v1/backups/schedule',
    summary: 'Set the backup schedule, and start its first backup. Each node uses its own S3 credentials',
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
  listPendingCommits: {
    ...step,
    route: 'GET /api/v1/backups/pending-commits',
    summary: 'List the transactions whose commit markers are still being written',
    response: is.object({ commits: is.array(is.string(), 'An opaque name for each') }),
  },
  exportMetadata: {
    ...step,
    route: 'GET /api/v1/backups/metadata',
    summary: 'Export the users with their credentials, the ACLs, the quotas, the rule sets and the group configs',
    response: is.named('ExportedMetadata', {
      clusterId: is.string(),
      retentionDefaults,
      users,
      acls: is.array(acl),
      quotas: is.array(quotaEntry),
      ruleSets: is.array(ruleSet),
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
