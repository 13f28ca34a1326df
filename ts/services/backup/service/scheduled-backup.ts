import { setMaxListeners } from 'node:events';
import { S3Client } from '@millrace/common/s3/client';
import { S3Error, s3ErrorKinds } from '@millrace/common/s3/errors';
import { s3SettingsOf } from '@millrace/common/s3/settings';
import type { ServiceContext } from '../../service.js';
import type { Manifest } from '../bucket/manifest.js';
import { pruneBackups } from '../bucket/prune.js';
import { verifyBackup } from '../bucket/verify.js';
import { ClusterClient, type SendRequest } from '../cluster-client.js';
import { createBackup } from '../create/create.js';
import { type Job, JobProgress } from '../job.js';
import type { ScheduleState } from './state.js';

/** Creates a backup with the node's own credentials. Old backups are pruned only once the new one has passed its check. */
export async function runScheduledBackup(
  context: ServiceContext,
  { schedule, needsFullBackup }: ScheduleState,
  { signal, progress }: Pick<Job, 'signal' | 'progress'>,
): Promise<Manifest> {
  const { client, clock, log, metrics } = context;
  setMaxListeners(0, signal);
  const countError = ({ kind }: S3Error) => metrics.counter('requestErrors', s3ErrorKinds.indexOf(kind)).add();
  const wallMs = () => clock.wallMs();
  const store = new S3Client(s3SettingsOf(schedule, process.env), {
    wallMs,
    onAttempt: (_, error) => error && countError(error),
  });
  const job: Job = { store, signal, progress, wallMs, notify: (message) => log.warn({ url: schedule.url }, message) };
  try {
    const cluster = new ClusterClient(client.admin, senderOf(context), signal);
    const manifest = await createBackup(job, cluster, { isFull: needsFullBackup, maxBytesPerSecond: schedule.maxBytesPerSecond });
    const [problem] = schedule.verify ? await verifyBackup({ ...job, progress: new JobProgress() }, manifest) : [];
    if (problem !== undefined) throw new S3Error('damaged', `${problem.message}; the next backup uploads everything again`);
    await pruneBackups(job, { keep: schedule.keep, clusterId: manifest.clusterId }).catch((error: Error) => {
      // The backup itself is good, so this must not lead to another one.
      metrics.counter('pruneFailures').add();
      log.warn({ url: schedule.url, reason: error.message }, 'could not delete old backups');
    });
    return manifest;
  } finally {
    store.close();
  }
}

function senderOf({ fetch }: ServiceContext): SendRequest {
  return async (method, path, body) => {
    const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(path, { method, ...content });
    return { status: response.status, text: await response.text() };
  };
}
