// Runs the backup schedule on the node that leads __backups, and keeps the history of runs and the state of restores.
// During a failover two nodes may run a backup at once, which is safe (bucket/lease.ts).

import { setMaxListeners } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { createAdminClient } from '@millrace/client/internal/admin/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { sendWith } from '@millrace/client/internal/http/client';
import { S3Client } from '@millrace/common/s3/client';
import { S3Error, s3ErrorKinds } from '@millrace/common/s3/errors';
import { s3SettingsOf } from '@millrace/common/s3/settings';
import {
  type BackupRun,
  type BackupSchedule,
  type BackupService,
  type BackupStatus,
  backupsTopic,
  type RestoreState,
} from '@millrace/protocol/admin/backup';
import { schemasTopic } from '../../../model/schema-registry.js';
import type { ServiceContext, StartService } from '../../service.js';
import { StateTopic } from '../../state-topic.js';
import type { Manifest } from '../bucket/manifest.js';
import { pruneBackups } from '../bucket/prune.js';
import { verifyBackup } from '../bucket/verify.js';
import { ClusterClient } from '../cluster-client.js';
import { createBackup } from '../create/create.js';
import { type Job, JobProgress, repeatEvery } from '../job.js';
import { runRecordOf } from '../run-record.js';
import { failureReasons } from './metrics.js';
import { afterRun, type ScheduleState, type StoredValue } from './state.js';

/** Creates a backup with the node's own credentials. Old backups are pruned only once the new one has passed its check. */
async function runScheduledBackup(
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
    // The service's `fetch` ignores the address.
    const api = createAdminClient('localhost', { retry: false }, sendWith(context.fetch));
    const cluster = new ClusterClient(client.admin, api, signal);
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

const tickMs = 250;
const progressIntervalMs = 2000;
const runsMax = 50;
/** Beyond this, the oldest unfinished restore is forgotten. */
const restoresMax = 100;

export const startBackupService: StartService = (context) => new Backups(context);

class Backups implements BackupService {
  readonly #context: ServiceContext;
  readonly #state: StateTopic<StoredValue>;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.#state = new StateTopic(context, backupsTopic);
    setInterval(() => this.#updateGauges(), tickMs);
    repeatEvery(tickMs, () =>
      this.#runIfDue().catch((error: Error) =>
        context.log.warn({ reason: error.message }, 'could not update the backup schedule'),
      ),
    );
  }

  async status(): Promise<BackupStatus> {
    await this.#state.sync();
    const scheduled = this.#scheduled;
    return { schedule: scheduled?.schedule, nextRunMs: scheduled?.dueMs, running: scheduled?.running, runs: this.#runs };
  }

  async setSchedule(schedule: BackupSchedule | null): Promise<void> {
    if (schedule !== null) checkBucketSettings(schedule);
    const nowMs = this.#context.clock.wallMs();
    await this.#state.update(() => {
      const { succeededMs = nowMs, needsFullBackup = false } = this.#scheduled ?? {};
      const value = schedule && { scheduled: { schedule, dueMs: nowMs, succeededMs, needsFullBackup } };
      return { changes: [['schedule', value]], result: undefined };
    });
  }

  async requestRun(): Promise<void> {
    if (await this.#changeSchedule((current) => ({ ...current, dueMs: this.#context.clock.wallMs() }))) return;
    throw errorForName(
      'invalid-request',
      'there is no backup schedule; set one with `millrace backup schedule --to s3://BUCKET/PREFIX`',
    );
  }

  async recordRun(run: BackupRun): Promise<void> {
    const { metrics } = this.#context;
    if (run.error === undefined) metrics.counter('completed').add();
    else metrics.counter('failures', Math.max(0, failureReasons.indexOf(run.reason ?? ''))).add();
    metrics.counter('uploaded').add(run.uploadedSize ?? 0);
    await this.#state.update(() => ({
      changes: [['runs', { runs: [run, ...this.#runs].slice(0, runsMax) }]],
      result: undefined,
    }));
  }

  async getRestore(id: string): Promise<Pick<StoredValue, 'restore'>> {
    await this.#state.sync();
    return this.#state.entries.get(`restore/${id}`) ?? {};
  }

  setRestore(id: string, restore: RestoreState | null): Promise<void> {
    return this.#state.update((entries) => {
      const forgotten = [...entries.keys()].filter((key) => key.startsWith('restore/')).slice(0, -restoresMax);
      const deletions = forgotten.map((key) => [key, null] as const);
      return { changes: [...deletions, [`restore/${id}`, restore && { restore }]], result: undefined };
    });
  }

  createSchemasTopic(): Promise<void> {
    return this.#context.createServiceTopic(schemasTopic);
  }

  get #scheduled(): ScheduleState | undefined {
    return this.#state.entries.get('schedule')?.scheduled;
  }

  get #runs(): readonly BackupRun[] {
    return this.#state.entries.get('runs')?.runs ?? [];
  }

  /** Returns false if there is no schedule. */
  #changeSchedule(change: (current: ScheduleState) => ScheduleState): Promise<boolean> {
    return this.#state.update(() => {
      const current = this.#scheduled;
      return {
        changes: current === undefined ? [] : [['schedule', { scheduled: change(current) }]],
        result: current !== undefined,
      };
    });
  }

  #findDue(): ScheduleState | undefined {
    const scheduled = this.#scheduled;
    return this.#state.isLeader && scheduled !== undefined && scheduled.dueMs <= this.#context.clock.wallMs()
      ? scheduled
      : undefined;
  }

  async #runIfDue(): Promise<void> {
    if (this.#findDue() !== undefined) await this.#state.sync();
    const started = this.#findDue();
    const run = started && (await this.#run(started));
    if (started === undefined || run === undefined) return;
    if (run.error === undefined) this.#context.log.info(run, 'finished a scheduled backup');
    else this.#context.log.error(run, 'a scheduled backup failed');
    await this.#changeSchedule((current) => afterRun(current, started, run));
    await this.recordRun(run);
  }

  /** Returns undefined if the run was cancelled, because the schedule or the leader has changed. */
  async #run(started: ScheduleState): Promise<BackupRun | undefined> {
    const { nodeId } = this.#context.cluster.view;
    const startedMs = this.#context.clock.wallMs();
    const progress = new JobProgress();
    const cancellation = new AbortController();
    const report = async () => {
      if (!this.#state.isLeader || !isDeepStrictEqual(this.#scheduled?.schedule, started.schedule)) return cancellation.abort();
      await this.#changeSchedule((current) => ({
        ...current,
        running: { nodeId, startedMs, size: progress.size, part: progress.part },
      }));
    };
    await report();
    const stopReports = repeatEvery(progressIntervalMs, report);
    const { signal } = cancellation;
    const outcome = await runScheduledBackup(this.#context, started, { signal, progress }).catch((error: Error) => error);
    await stopReports();
    const run = runRecordOf(started.schedule.url, startedMs, outcome, this.#context.clock.wallMs());
    return signal.aborted ? undefined : { ...run, nodeId };
  }

  #updateGauges(): void {
    const { metrics } = this.#context;
    const scheduled = this.#scheduled;
    metrics.gauge('interval').set((scheduled?.schedule.intervalMs ?? 0) / 1000);
    metrics
      .gauge('age')
      .set(scheduled === undefined ? 0 : Math.max(0, this.#context.clock.wallMs() - scheduled.succeededMs) / 1000);
  }
}

function checkBucketSettings(schedule: BackupSchedule): void {
  try {
    s3SettingsOf(schedule, process.env);
  } catch (error) {
    const where = error instanceof S3Error && error.kind === 'credentials' ? ' in the environment of every node' : '';
    throw errorForName('invalid-request', `${(error as Error).message}${where}`);
  }
}
