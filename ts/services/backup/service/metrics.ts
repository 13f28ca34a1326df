import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';
import { s3ErrorKinds } from '@millrace/common/s3/errors';

export const failureReasons: readonly string[] = ['cluster', ...s3ErrorKinds];

export const backupMetrics = {
  completed: counter('backups_completed', 'none', 'Backups that this node made, or that the CLI reported to it.'),
  failures: counter(
    'backup_failures',
    'none',
    'Backups that failed. Every reason except `cluster` concerns the bucket.',
    valuesOf('reason', failureReasons),
  ),
  requestErrors: counter(
    'backup_request_errors',
    'none',
    'Failed requests of scheduled backups to the bucket, including those that succeeded when repeated.',
    valuesOf('reason', s3ErrorKinds),
  ),
  pruneFailures: counter('backup_prune_failures', 'none', 'Scheduled backups after which the old ones could not be deleted.'),
  uploaded: counter('backup_uploaded', 'bytes', 'Bytes of records that completed backups uploaded.'),
  interval: gauge('backup_interval', 'seconds', 'Time between scheduled backups, or 0 without a schedule.'),
  age: gauge(
    'backup_age',
    'seconds',
    'Time since the last scheduled backup succeeded, or since the schedule was set if none has. 0 without a schedule.',
  ),
} as const;
