import { S3Error } from '@millrace/common/s3/errors';
import type { BackupRun } from '@millrace/protocol/admin/backup';
import { type Manifest, summaryOf } from './bucket/manifest.js';

/** Describes a run that has just ended, for the cluster's history. */
export function runRecordOf(url: string, startedMs: number, outcome: Manifest | Error, endedMs = Date.now()): BackupRun {
  const run = { url, startedMs, durationMs: Math.max(0, endedMs - startedMs) };
  if (outcome instanceof Error) {
    return { ...run, error: outcome.message.slice(0, 1000), reason: outcome instanceof S3Error ? outcome.kind : 'cluster' };
  }
  const { id, size, uploadedSize } = summaryOf(outcome);
  return { ...run, backupId: id, size, uploadedSize };
}
