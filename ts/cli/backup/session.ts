// Runs a backup command: as a job of the cluster, or directly against the bucket if it needs no cluster.

import { setMaxListeners } from 'node:events';
import { AuthorizationError, MillraceError } from '@millrace/client';
import type { Admin } from '@millrace/client/admin';
import { retry } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { credentialsIn } from '@millrace/common/s3/credentials';
import { isLostObject, S3Error } from '@millrace/common/s3/errors';
import { serverOf } from '@millrace/common/s3/settings';
import type { BackupBucket, BackupJob } from '@millrace/protocol/admin/backup';
import type { ExitReason } from '../../model/exit-codes.js';
import { type BackupAddress, type BucketConnection, connectBuckets } from '../../services/backup/bucket/connection.js';
import { Keyring } from '../../services/backup/bucket/encryption.js';
import { BackupError } from '../../services/backup/errors.js';
import { firstRetryNotifier, type Job, JobProgress } from '../../services/backup/job.js';
import { connectAdmin } from '../client/admin.js';
import type { ClientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { printable } from '../client/columns.js';
import { Progress } from '../client/progress.js';
import { interruptSignal, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const location = { kind: 'text', value: 's3://BUCKET/PREFIX' } as const;
const serverOptions = {
  endpoint: { kind: 'text', value: 'URL', help: 'the S3 server; by default AWS_ENDPOINT_URL, or else Amazon S3' },
  region: { kind: 'text', value: 'NAME', help: "the bucket's region; by default AWS_REGION, or else us-east-1" },
} as const;

export const toOptions = {
  to: { ...location, help: 'where to store backups' },
  ...serverOptions,
  rate: { kind: 'size', value: 'SIZE', min: 1024, help: 'upload at most this much per second, such as 50MiB' },
  'copy-tiered': { kind: 'flag', help: 'copy the records in tiered storage too, instead of referring to them' },
} as const;

export const fromOptions = {
  from: { ...location, help: 'where the backups are' },
  ...serverOptions,
  'tier-endpoint': {
    kind: 'text',
    value: 'URL',
    help: 'the S3 server of the tiered storage that backups refer to, if it is another one',
  },
} as const;

/** For the commands that need no cluster. They accept --bootstrap, so that a script can pass the same options to all. */
export const bucketOnlyOptions = {
  ...fromOptions,
  'backup-encryption-key-file': {
    kind: 'text',
    value: 'FILE',
    help: 'the keys of encrypted backups; by default MILLRACE_BACKUP_ENCRYPTION_KEY_FILE',
  },
  bootstrap: { kind: 'text', value: 'HOST:PORT', help: 'ignored, because this command needs no cluster' },
} as const;

type BucketOptions = Readonly<
  Partial<Record<'to' | 'from' | 'endpoint' | 'tier-endpoint' | 'region' | 'backup-encryption-key-file', string | undefined>>
>;

function bucketAddressOf(options: BucketOptions, name: 'to' | 'from'): BackupAddress {
  const url = options[name];
  if (url === undefined) throw new UsageError(`--${name} s3://BUCKET/PREFIX is required`);
  return { url, endpoint: options.endpoint, tierEndpoint: options['tier-endpoint'], region: options.region };
}

const interruptedText = 'interrupted; run the same command again to finish';
const lostObjectAdvice = '`millrace backup list` shows the other backups, and `millrace backup verify` checks one';
const pollMs = 500;
/** A job that is lost with its node is started again this many times. */
const restartsMax = 5;

/**
 * Runs a job in this process with a progress line, and reports its failure. The job must print through the terminal that it is
 * given.
 */
export async function withBucket(
  options: BucketOptions,
  terminal: Terminal,
  use: (job: Job, terminal: Terminal) => Promise<ExitReason>,
): Promise<ExitReason> {
  const address = bucketAddressOf(options, 'from');
  const keyFile = options['backup-encryption-key-file'] ?? (process.env['MILLRACE_BACKUP_ENCRYPTION_KEY_FILE'] || undefined);
  const progress = new JobProgress();
  const { output, notify, end } = showProgress(terminal, () => progress);
  const interruption = new AbortController();
  const { signal } = interruption;
  setMaxListeners(0, signal);
  terminal.onInterrupt(() => interruption.abort(new BackupError(interruptedText)));
  let buckets: BucketConnection | undefined;
  try {
    const keyring = keyFile === undefined ? undefined : await Keyring.read(keyFile);
    const onError = firstRetryNotifier(notify);
    const s3Options = { onStall: onError, onAttempt: (_: string, error: S3Error | undefined) => onError(error) };
    buckets = connectBuckets(address, { trustedEndpoints: [address.endpoint, address.tierEndpoint] }, s3Options);
    return await use({ ...buckets, keyring, signal, progress, notify }, output);
  } catch (thrown) {
    const error = signal.aborted ? signal.reason : thrown;
    if (!(error instanceof S3Error || error instanceof BackupError)) throw error;
    notify(error.message);
    if (isLostObject(error)) notify(lostObjectAdvice);
    return error instanceof S3Error && error.kind === 'settings' ? 'wrongUsage' : 'failed';
  } finally {
    end();
    buckets?.close();
  }
}

/** The bucket as this command's environment names it. An access key in that environment is passed on for the one job. */
export function bucketRequestOf(options: BucketOptions, name: 'to' | 'from'): BackupBucket {
  const { url, endpoint, tierEndpoint, region } = bucketAddressOf(options, name);
  return { url, tierEndpoint, ...serverOf({ endpoint, region }, process.env), credentials: credentialsIn(process.env) };
}

/** Starts a job in the cluster, and shows its progress and notices. An interrupt cancels it. `onSuccess` prints its result. */
export function followJob(
  options: ClientOptions,
  terminal: Terminal,
  start: (admin: Admin) => Promise<BackupJob>,
  onSuccess: (job: BackupJob, notify: Job['notify']) => ExitReason,
): Promise<ExitReason> {
  return withClient(options, terminal, async (_, addresses) => {
    const admin = connectAdmin(addresses, true);
    let job: BackupJob | undefined;
    const interruption = interruptSignal(terminal);
    const { notify, end } = showProgress(terminal, () => job ?? { size: 0, part: 0 });
    const follow = async () => {
      job = await start(admin);
      for (let shownCount = 0; ; job = await admin.describeBackupJob({ id: job.id, waitMs: pollMs })) {
        for (const notice of job.notices.slice(shownCount)) notify(notice);
        shownCount = job.notices.length;
        if (job.state !== 'running') return job;
        if (interruption.aborted) await admin.cancelBackupJob({ id: job.id });
      }
    };
    const restartIfLost = (error: unknown, restartsCount: number) => {
      const isLost = error instanceof MillraceError && error.code === 'unknown-backup-job';
      if (!isLost || interruption.aborted || restartsCount === restartsMax) return undefined;
      notify('the node that ran the job has stopped; continuing on another');
      return 0;
    };
    try {
      const ended = await retry(systemClock, follow, restartIfLost).finally(end);
      if (ended.state === 'succeeded') return onSuccess(ended, notify);
      notify(ended.error ?? (interruption.aborted ? interruptedText : 'the job was cancelled'));
      if (ended.reason === 'damaged' || ended.reason === 'no-object') notify(lostObjectAdvice);
      return ended.reason === 'settings' ? 'wrongUsage' : 'failed';
    } catch (error) {
      if (job !== undefined) notify(`the job ${job.id} may still be running; \`millrace backup schedule\` shows it`);
      if (!(error instanceof AuthorizationError)) throw error;
      notify('only a super user may make or restore backups; log in as one with --user');
      return 'failed';
    }
  });
}

/** Returns a terminal that clears the progress line before it prints. */
function showProgress(terminal: Terminal, progress: () => Pick<JobProgress, 'size' | 'part'>) {
  const snapshot = () => ({ count: Math.round(progress().size / 2 ** 20), part: progress().part });
  const line = new Progress(terminal, snapshot, { unit: 'MiB' });
  const printTo = (stream: 'out' | 'error') => (text: string) => {
    line.clear();
    terminal[stream](text);
  };
  const output: Terminal = { ...terminal, out: printTo('out'), error: printTo('error') };
  return { output, notify: (message: string) => output.error(`millrace: ${printable(message)}\n`), end: () => line.end() };
}
