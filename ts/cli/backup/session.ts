// Connects a backup command to its bucket and its cluster.

import { setMaxListeners } from 'node:events';
import { S3Client } from '@millrace/common/s3/client';
import { isLostObject, S3Error } from '@millrace/common/s3/errors';
import { type S3Address, s3SettingsOf } from '@millrace/common/s3/settings';
import type { ExitReason } from '../../model/exit-codes.js';
import { ClusterClient } from '../../services/backup/cluster-client.js';
import { BackupError, type Job, JobProgress } from '../../services/backup/job.js';
import { connectAdmin } from '../client/admin.js';
import type { ClientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { printable } from '../client/columns.js';
import { Progress } from '../client/progress.js';
import type { Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const location = { kind: 'text', value: 's3://BUCKET/PREFIX' } as const;
const serverOptions = {
  endpoint: { kind: 'text', value: 'URL', help: 'the S3 server; by default AWS_ENDPOINT_URL, or else Amazon S3' },
  region: { kind: 'text', value: 'NAME', help: "the bucket's region; by default AWS_REGION, or else us-east-1" },
} as const;

export const toOptions = {
  to: { ...location, help: 'where to store backups; needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY' },
  ...serverOptions,
  rate: { kind: 'size', value: 'SIZE', min: 1024, help: 'upload at most this much per second, such as 50MiB' },
} as const;

export const fromOptions = {
  from: { ...location, help: 'where the backups are; needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY' },
  ...serverOptions,
} as const;

/** For the commands that need no cluster. They accept --bootstrap, so that a script can pass the same options to all. */
export const bucketOnlyOptions = {
  ...fromOptions,
  bootstrap: { kind: 'text', value: 'HOST:PORT', help: 'ignored, because this command needs no cluster' },
} as const;

type BucketOptions = Readonly<Partial<Record<'to' | 'from' | 'endpoint' | 'region', string | undefined>>>;

export function bucketAddressOf(options: BucketOptions, name: 'to' | 'from'): S3Address {
  const url = options[name];
  if (url === undefined) throw new UsageError(`--${name} s3://BUCKET/PREFIX is required`);
  return { url, endpoint: options.endpoint, region: options.region };
}

/** Runs a job with a progress line, and reports its failure. The job must print through the terminal that it is given. */
export async function withJob(
  address: S3Address,
  terminal: Terminal,
  use: (job: Job, terminal: Terminal) => Promise<ExitReason>,
): Promise<ExitReason> {
  const progress = new JobProgress();
  const { output, end } = showProgress(terminal, progress);
  const notify = (message: string) => output.error(`millrace: ${printable(message)}\n`);
  const interruption = new AbortController();
  const { signal } = interruption;
  setMaxListeners(0, signal);
  terminal.onInterrupt(() => interruption.abort(new BackupError('interrupted; run the same command again to finish')));
  let store: S3Client | undefined;
  try {
    store = new S3Client(s3SettingsOf(address, process.env), { onAttempt: firstRetryNotifier(notify) });
    return await use({ store, signal, progress, notify }, output);
  } catch (thrown) {
    const error = signal.aborted ? signal.reason : thrown;
    if (!(error instanceof S3Error || error instanceof BackupError)) throw error;
    notify(error.message);
    if (isLostObject(error)) notify('`millrace backup list` shows the other backups, and `millrace backup verify` checks one');
    return error instanceof S3Error && error.kind === 'settings' ? 'wrongUsage' : 'failed';
  } finally {
    end();
    store?.close();
  }
}

export function withCluster(
  options: ClientOptions,
  terminal: Terminal,
  signal: AbortSignal,
  use: (cluster: ClusterClient) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withClient(options, terminal, ({ admin }, addresses) =>
    use(new ClusterClient(admin, connectAdmin(addresses, false), signal)),
  );
}

function firstRetryNotifier(notify: Job['notify']): (method: string, error: S3Error | undefined) => void {
  let hasNotified = false;
  return (_, error) => {
    if (hasNotified || error?.isRetriable !== true) return;
    hasNotified = true;
    notify(`retrying: ${error.message}`);
  };
}

/** Returns a terminal that clears the progress line before it prints. */
function showProgress(terminal: Terminal, progress: JobProgress): { readonly output: Terminal; end(): void } {
  const startMs = performance.now();
  const snapshot = () => ({
    count: Math.round(progress.size / 2 ** 20),
    elapsedMs: performance.now() - startMs,
    part: progress.part,
  });
  const line = new Progress(terminal, snapshot, { unit: 'MiB' });
  const printTo = (stream: 'out' | 'error') => (text: string) => {
    line.clear();
    terminal[stream](text);
  };
  return { output: { ...terminal, out: printTo('out'), error: printTo('error') }, end: () => line.end() };
}
