// Keeps track of the backup *jobs* that this node runs. A job is one operation that makes, restores, verifies or prunes backups.
// It can take hours, so a client starts it, gets an ID, and then polls for its progress.
//
// Jobs exist only in memory, because a request can bring credentials that must not be stored. A job that is lost with its node
// can be started again, and continues from what the bucket and the cluster have recorded.

import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { errorForName } from '@millrace/client/internal/core/errors';
import { sleep } from '@millrace/common/async';
import type { BackupJob, BackupJobSummary } from '@millrace/protocol/admin/backup';
import type { ServiceContext } from '../../service.js';
import { BackupError, reasonOf } from '../errors.js';
import { type Job, JobProgress } from '../job.js';

export type JobControl = Pick<Job, 'signal' | 'progress' | 'notify'>;
export type JobResults = Pick<BackupJob, 'backup' | 'pruned' | 'pruneError' | 'verified' | 'restored'>;

export interface JobRequest extends Pick<BackupJob, 'kind' | 'url'> {
  /** A request with the same identity as an unfinished job joins that job. */
  readonly identity?: string | undefined;
  run(control: JobControl): Promise<JobResults>;
}

interface Entry extends Omit<JobRequest, 'run'> {
  readonly startedMs: number;
  readonly progress: JobProgress;
  readonly notices: string[];
  readonly cancellation: AbortController;
  readonly end: AbortController;
  outcome: Pick<BackupJob, 'state' | 'error' | 'reason'> & JobResults;
}

const unfinishedMax = 8;
/** Beyond this, the oldest finished job is forgotten. */
const jobsMax = 100;
const noticesMax = 200;
const noticeLengthMax = 2000;
const waitMsMax = 30_000;

/** A job's ID starts with the ID of its node. */
export const nodeOfJob = (id: string) => Number.parseInt(id, 10);

export const unknownJob = () =>
  errorForName(
    'unknown-backup-job',
    'the job does not exist, or was lost when its node restarted; start it again to continue it',
  );

export class Jobs {
  readonly #context: Pick<ServiceContext, 'clock' | 'cluster' | 'log'>;
  readonly #entries = new Map<string, Entry>();

  constructor(context: Pick<ServiceContext, 'clock' | 'cluster' | 'log'>) {
    this.#context = context;
  }

  get unfinished(): readonly BackupJobSummary[] {
    return this.#unfinished.map(([id, entry]) => summaryOf(id, entry));
  }

  /** Backups to the same location run one after another, so that each builds on the one before. */
  start({ run, ...request }: JobRequest): BackupJob {
    const unfinished = this.#unfinished;
    const isSame = ({ identity, cancellation }: Entry) => identity === request.identity && !cancellation.signal.aborted;
    const same = request.identity === undefined ? undefined : unfinished.find(([, entry]) => isSame(entry));
    if (same !== undefined) return this.#describe(same[0]);
    if (unfinished.length >= unfinishedMax)
      throw errorForName('overloaded', `${unfinishedMax} backup jobs are unfinished; wait for one, or cancel it`);
    const earlier = unfinished.filter(([, { kind, url }]) => kind === 'create' && request.kind === kind && url === request.url);
    const id = `${this.#context.cluster.view.nodeId}-${randomBytes(8).toString('hex')}`;
    const entry: Entry = {
      ...request,
      startedMs: Math.floor(this.#context.clock.wallMs()),
      progress: new JobProgress(),
      notices: [],
      cancellation: new AbortController(),
      end: new AbortController(),
      outcome: { state: 'running' },
    };
    const [oldest] = [...this.#entries].find(([, { end }]) => end.signal.aborted) ?? [];
    if (oldest !== undefined && this.#entries.size >= jobsMax) this.#entries.delete(oldest);
    this.#entries.set(id, entry);
    void this.#run(id, entry, run, earlier);
    return this.#describe(id);
  }

  /** Resolves when the job has ended, or after `waitMs`. */
  async describe(id: string, waitMs = 0): Promise<BackupJob> {
    await sleep(this.#context.clock, Math.min(waitMs, waitMsMax), this.#require(id).end.signal);
    return this.#describe(id);
  }

  /** Asks the job to stop. It may run a little longer, to clean up in the bucket. */
  cancel(id: string): void {
    this.#require(id).cancellation.abort(new BackupError('the job was cancelled'));
  }

  get #unfinished(): readonly (readonly [string, Entry])[] {
    return [...this.#entries].filter(([, { end }]) => !end.signal.aborted);
  }

  async #run(id: string, entry: Entry, run: JobRequest['run'], earlier: readonly (readonly [string, Entry])[]): Promise<void> {
    const { clock, log } = this.#context;
    const { kind, url, progress, notices, cancellation, end } = entry;
    const { signal } = cancellation;
    setMaxListeners(0, signal, end.signal);
    const notify = (message: string) => {
      log.warn({ job: id, url }, message);
      if (notices.length < noticesMax) notices.push(message.slice(0, noticeLengthMax));
      else if (notices.length === noticesMax) notices.push(`further notices are only in the log of node ${nodeOfJob(id)}`);
    };
    try {
      for (const [earlierId, other] of earlier) {
        if (!other.end.signal.aborted) notify(`waiting for the backup job ${earlierId} to end`);
        while (!other.end.signal.aborted && !signal.aborted) await sleep(clock, 1000, other.end.signal);
      }
      signal.throwIfAborted();
      entry.outcome = { state: 'succeeded', ...(await run({ signal, progress, notify })) };
      log.info({ job: id, kind, url }, 'finished a backup job');
    } catch (error) {
      const failure = { error: (error as Error).message, reason: reasonOf(error) };
      entry.outcome = signal.aborted ? { state: 'cancelled' } : { state: 'failed', ...failure };
      if (!signal.aborted) log.error({ job: id, kind, url, ...failure }, 'a backup job failed');
    }
    end.abort();
  }

  #require(id: string): Entry {
    const entry = this.#entries.get(id);
    if (entry === undefined) throw unknownJob();
    return entry;
  }

  #describe(id: string): BackupJob {
    const entry = this.#require(id);
    return { ...summaryOf(id, entry), notices: entry.notices, ...entry.outcome };
  }
}

function summaryOf(id: string, { kind, url, startedMs, progress }: Entry): BackupJobSummary {
  return { id, kind, url, startedMs, size: progress.size, part: progress.part };
}
