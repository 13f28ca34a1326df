import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';
import { s3ErrorKinds } from '@millrace/common/s3/errors';

export const failureReasons: readonly string[] = ['cluster', ...s3ErrorKinds];

export const backupMetrics = {
  completed: counter('backups_completed', 'Backups that this node has run.'),
  failures: counter(
    'backup_failures',
    'Backups that failed. Every reason except `cluster` concerns the bucket.',
    valuesOf('reason', failureReasons),
  ),
  requestErrors: counter(
    'backup_request_errors',
    'Failed requests of backups and restores to the bucket, including those that succeeded when repeated. The reason stalled counts every 5 seconds in which a request has moved no data.',
    valuesOf('reason', s3ErrorKinds),
  ),
  pruneFailures: counter('backup_prune_failures', 'Backups after which the old ones could not be deleted.'),
  uploaded: counter('backup_uploaded_bytes', 'Bytes of records that this node has uploaded for backups.'),
  interval: gauge('backup_interval_seconds', 'Time between scheduled backups, or 0 without a schedule.'),
  age: gauge(
    'backup_age_seconds',
    'Time since the last scheduled backup succeeded, or since the schedule was set if none has. 0 without a schedule.',
  ),
} as const;
