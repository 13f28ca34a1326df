import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Admin, BackupJob } from '@millrace/client/admin';
import { newDirectory } from '../directory.js';

/** Writes a file for --backup-encryption-key-file. */
export async function newKeyFile(): Promise<{ readonly path: string; readonly key: string }> {
  const [path, key] = [join(await newDirectory(), 'backup.key'), randomBytes(32).toString('base64')];
  writeFileSync(path, `${key}\n`, { mode: 0o600 });
  return { path, key };
}

/** Waits until a job has ended, in whatever state. */
export async function endOf(admin: Admin, starting: BackupJob | Promise<BackupJob>): Promise<BackupJob> {
  let job = await starting;
  while (job.state === 'running') job = await admin.describeBackupJob({ id: job.id, waitMs: 10_000 });
  return job;
}

/** Waits until a job has ended, and throws its error unless it has succeeded. */
export async function successOf(admin: Admin, starting: BackupJob | Promise<BackupJob>): Promise<BackupJob> {
  const job = await endOf(admin, starting);
  if (job.state !== 'succeeded') throw new Error(job.error ?? job.state);
  return job;
}
