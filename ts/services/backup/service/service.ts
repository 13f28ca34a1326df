// The entry point of the backup service, which runs on a worker thread of every node and implements the admin API for backups.
//
// A *job* is one operation that makes, restores, verifies or prunes backups (jobs.ts). Jobs run on the node that leads the
// internal topic __backups, and other nodes pass requests on to its methods that end in `Here`. That node also starts a backup
// whenever the *schedule* is due. The topic stores the schedule, the history of backup runs, and the state of unfinished
// restores.
//
// During a failover two nodes may run a backup at once, which is safe (../bucket/lease.ts).

import { isDeepStrictEqual } from 'node:util';
import { errorForName } from '@millrace/client/internal/core/errors';
import {
  type BackupBucket,
  type BackupJob,
  type BackupJobSummary,
  type BackupList,
  type BackupRequests,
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
import { reasonOf } from '../errors.js';
import { repeatEvery } from '../job.js';
import { NodeEngine, type ShareService } from './engine.js';
import { type JobControl, type JobResults, Jobs, nodeOfJob, unknownJob } from './jobs.js';
import { failureReasons } from './metrics.js';
import { afterRun, isDue, type ScheduleState, type StoredValue } from './state.js';

const tickMs = 250;
const progressIntervalMs = 2000;
const runsMax = 50;
/** Beyond this, the oldest unfinished restore is forgotten. */
const restoresMax = 100;

export const startBackupService: StartService = (context) => new Backups(context);

class Backups implements BackupService, ShareService {
  readonly #context: ServiceContext;
  readonly #engine: NodeEngine;
  readonly #jobs: Jobs;
  readonly #state: StateTopic<StoredValue>;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.#engine = new NodeEngine(context);
    this.#jobs = new Jobs(context);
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
    // If the leader is unreachable, only its list of jobs is left out. An operator needs the rest of the status most at such a
    // time.
    const jobs = await this.#on(this.#leaderId)
      .listJobsHere()
      .catch(() => undefined);
    return { schedule: scheduled?.schedule, nextRunMs: scheduled?.dueMs, running: scheduled?.running, runs: this.#runs, jobs };
  }

  startJob: BackupService['startJob'] = async (kind, request) => {
    await this.#state.ensureTopic();
    return this.#on(this.#leaderId).startJobHere(kind, request);
  };

  async describeJob(id: string, waitMs: number): Promise<BackupJob> {
    return this.#ownerOf(id).describeJobHere(id, waitMs);
  }

  async cancelJob(id: string): Promise<void> {
    await this.#ownerOf(id).cancelJobHere(id);
  }

  listBackups(bucket: BackupBucket): Promise<BackupList> {
    return this.#engine.list(bucket);
  }

  // The next six methods are called by the backup services of other nodes.

  startShare: ShareService['startShare'] = (...args) => this.#engine.startShare(...args);
  reportShare: ShareService['reportShare'] = (request) => this.#engine.reportShare(request);
  listJobsHere = async (): Promise<readonly BackupJobSummary[]> => this.#jobs.unfinished;
  describeJobHere = (id: string, waitMs: number) => this.#jobs.describe(id, waitMs);
  cancelJobHere = async (id: string) => this.#jobs.cancel(id);

  startJobHere: BackupService['startJob'] = async (kind, request) => {
    this.#engine.check(request);
    const run = (control: JobControl) =>
      kind === 'create' ? this.#create(request, control, false) : this.#engine[kind](request, control);
    // A request with the identity of a running job gets that job instead of a new one. A backup has no identity, because the
    // running one may already have chosen its end offsets, and would lack records that were acknowledged before this request.
    const identity = kind === 'create' ? undefined : JSON.stringify([kind, { ...request, credentials: undefined }]);
    return this.#jobs.start({ kind, url: request.url, identity, run });
  };

  async setSchedule(schedule: BackupSchedule | null): Promise<void> {
    if (schedule !== null) this.#engine.check(schedule);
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

  async #recordRun(run: BackupRun): Promise<void> {
    const { metrics } = this.#context;
    if (run.error === undefined) metrics.counter('completed').add();
    else metrics.counter('failures', Math.max(0, failureReasons.indexOf(run.reason ?? ''))).add();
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

  /** The node that runs jobs: the leader of __backups, or this node while that topic has no leader. */
  get #leaderId(): number {
    const { view } = this.#context.cluster;
    const leader = view.topic(backupsTopic)?.partitions[0]?.leader;
    return view.nodes.some(({ nodeId }) => nodeId === leader) ? (leader as number) : view.nodeId;
  }

  #on(nodeId: number): Backups {
    return nodeId === this.#context.cluster.view.nodeId ? this : this.#context.serviceOn<Backups>(nodeId, 'backup');
  }

  /** The jobs of a fenced node count as lost. */
  #ownerOf(jobId: string): Backups {
    const { view } = this.#context.cluster;
    const owner = view.nodes.find(({ nodeId }) => nodeId === nodeOfJob(jobId));
    const isReachable = owner !== undefined && owner.state !== 'fenced';
    if (owner?.nodeId === view.nodeId || isReachable) return this.#on(nodeOfJob(jobId));
    throw unknownJob();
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
    return this.#state.isLeader && scheduled !== undefined && isDue(scheduled, this.#context.clock.wallMs())
      ? scheduled
      : undefined;
  }

  async #runIfDue(): Promise<void> {
    if (this.#findDue() !== undefined) await this.#state.sync();
    const started = this.#findDue();
    if (started === undefined) return;
    const { schedule, needsFullBackup: full } = started;
    const run = (control: JobControl) => this.#create({ ...schedule, full }, control, true);
    const { nodeId } = this.#context.cluster.view;
    let job = this.#jobs.start({ kind: 'create', url: schedule.url, run });
    const isObsolete = () => !this.#state.isLeader || !isDeepStrictEqual(this.#scheduled?.schedule, schedule);
    for (; job.state === 'running'; job = await this.#jobs.describe(job.id, progressIntervalMs)) {
      const running = { nodeId, startedMs: job.startedMs, size: job.size, part: job.part };
      if (isObsolete()) this.#jobs.cancel(job.id);
      // The progress is for information only.
      else await this.#changeSchedule((current) => ({ ...current, running })).catch(() => undefined);
    }
    // A run that the operator has cancelled counts as failed. If it was cancelled above, because the schedule or the leader has
    // changed, nothing is recorded, so the backup stays due.
    if (job.state === 'cancelled' && isObsolete()) return;
    const failure = job.state === 'succeeded' ? {} : { error: job.error ?? job.state, reason: job.reason };
    const ended = { startedMs: job.startedMs, durationMs: this.#context.clock.wallMs() - job.startedMs, ...failure };
    await this.#changeSchedule((current) => afterRun(current, started, ended));
  }

  /** Makes a backup, and adds it to the history unless it is cancelled. */
  async #create(request: BackupRequests['create'], control: JobControl, isScheduled: boolean): Promise<JobResults> {
    const { clock, cluster, log } = this.#context;
    const startedMs = Math.floor(clock.wallMs());
    const record = (outcome: Partial<BackupRun>) => {
      const durationMs = Math.max(0, Math.floor(clock.wallMs()) - startedMs);
      const run = { url: request.url, startedMs, durationMs, ...outcome, ...(isScheduled && { nodeId: cluster.view.nodeId }) };
      return this.#recordRun(run).catch((error: Error) => log.warn({ reason: error.message }, 'could not record a backup run'));
    };
    try {
      const results = await this.#engine.create(request, control);
      await record({ backupId: results.backup?.id, size: results.backup?.size, uploadedSize: results.backup?.uploadedSize });
      return results;
    } catch (error) {
      if (!control.signal.aborted) await record({ error: (error as Error).message.slice(0, 1000), reason: reasonOf(error) });
      throw error;
    }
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
