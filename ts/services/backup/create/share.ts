// A share is a list of partitions that one node copies for one pass of a backup. The node that runs the backup sends it, and then
// asks for reports until the share has ended. A *pass* uploads what all logs have gained since the previous one
// (cluster-copy.ts). Each partition is a *task*, and its records go to the bucket in *chunks* of about 8 MiB. A *run* is one
// attempt to make a backup.
//
// 1. A node keeps nothing between shares. A task brings its partition's state along, so any node can continue the partition.
// 2. A report names only chunks that the bucket has stored. Losing a node loses the work since its last report, and nothing else.
// 3. A share uploads under keys of its own, so a node that is taken for dead and continues can only leave unused objects.

import { errorForName } from '@millrace/client/internal/core/errors';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import type { StoredBatch } from '@millrace/protocol/records/batches';
import { RateLimiter } from '../../rate-limiter.js';
import { storedPartOf } from '../bucket/manifest.js';
import { type ClusterClient, isTopicGone } from '../cluster-client.js';
import { type Commit, commitOf } from '../commits.js';
import { type FailureReason, reasonOf } from '../errors.js';
import { forEachConcurrently, type Job, JobProgress, repeatEvery } from '../job.js';
import { type CopyRequest, type CopyState, PartitionCopy, type SourcePartition } from './partition-copy.js';
import { type Destination, Uploader } from './uploader.js';

export interface CopyTask {
  readonly source: SourcePartition;
  readonly state: CopyState;
  readonly request: CopyRequest;
  /**
   * Set in the last pass, after the backup's end offsets have been chosen (cut.ts). The report then lists the commit markers from
   * this offset on, which show the transactions that reach beyond those ends.
   */
  readonly markersFrom?: number | undefined;
}

export interface Share extends Destination {
  readonly tasks: readonly CopyTask[];
}

export interface ReportRequest extends Pick<Share, 'runId' | 'number'> {
  /** This share's current part of the backup's own rate limit. */
  readonly maxBytesPerSecond?: number | undefined;
  readonly cancels?: boolean;
}

export interface TaskResult {
  readonly state: CopyState;
  /** True if the share has succeeded, and no record was gone before it was read. */
  readonly isComplete: boolean;
  readonly markers: readonly (Commit & { readonly offset: number })[];
}

export interface ShareReport extends Pick<JobProgress, 'size' | 'doneCount' | 'totalCount'> {
  readonly hasEnded: boolean;
  /** In the order of the tasks. */
  readonly results: readonly TaskResult[];
  /** The notices since the last report. */
  readonly notices: readonly string[];
  readonly failure?: { readonly message: string; readonly reason: FailureReason } | undefined;
}

/** The shares of one node, as the node that runs a backup calls them. */
export interface ShareApi {
  start(share: Share, limit: Pick<ReportRequest, 'maxBytesPerSecond'>): Promise<void>;
  /** Waits briefly for the share to end. The last report of a share is given only once. */
  report(request: ReportRequest): Promise<ShareReport>;
}

/** Runs a share with connections to the bucket and the cluster, and closes them afterwards. */
export type ShareConnector = (
  control: Pick<Job, 'signal' | 'progress' | 'notify'>,
  run: (job: Job, cluster: ClusterClient) => Promise<void>,
) => Promise<void>;

const partitionsInFlightMax = 4;
const sharesMax = 16;
const reportIntervalMs = 2000;
/**
 * A share is cancelled if no report is requested for this long, because the node that runs the backup is then presumably gone.
 */
const abandonedMs = 30_000;
/** Small chunks wait to share one object in the bucket. This often, that object is uploaded even if it is not full. */
const packIntervalMs = 5000;

const idOf = ({ runId, number }: ReportRequest) => `${runId}/${number}`;

/** The shares that this node is copying. */
export class Shares {
  readonly #running = new Map<string, { readonly copy: ShareCopy; readonly expiry: NodeJS.Timeout; reportedSize: number }>();
  readonly #nodeLimit: RateLimiter;
  readonly #onUploaded: (size: number) => void;

  /** `bytesPerSecond` returns the current limit for all uploads of this node. */
  constructor(bytesPerSecond: () => number | undefined, onUploaded: (size: number) => void) {
    this.#nodeLimit = new RateLimiter(systemClock, bytesPerSecond);
    this.#onUploaded = onUploaded;
  }

  start(share: Share, maxBytesPerSecond: number | undefined, connect: ShareConnector): void {
    if (this.#running.size >= sharesMax) throw errorForName('overloaded', `${sharesMax} backups are already running`);
    const copy = new ShareCopy(share, this.#nodeLimit, maxBytesPerSecond, connect);
    this.#running.set(idOf(share), {
      copy,
      reportedSize: 0,
      expiry: setTimeout(() => this.#remove(idOf(share)), abandonedMs).unref(),
    });
  }

  async report(request: ReportRequest): Promise<ShareReport> {
    const running = this.#running.get(idOf(request));
    if (running === undefined) throw errorForName('timed-out', 'the backup service has restarted');
    const { copy, expiry } = running;
    expiry.refresh();
    copy.maxBytesPerSecond = request.maxBytesPerSecond;
    if (request.cancels) copy.cancel();
    await sleep(systemClock, reportIntervalMs, copy.ended);
    const report = copy.report();
    this.#onUploaded(report.size - running.reportedSize);
    running.reportedSize = report.size;
    if (report.hasEnded) this.#remove(idOf(request));
    return report;
  }

  #remove(id: string): void {
    const running = this.#running.get(id);
    clearTimeout(running?.expiry);
    running?.copy.cancel();
    this.#running.delete(id);
  }
}

class ShareCopy {
  maxBytesPerSecond: number | undefined;
  readonly #share: Share;
  readonly #progress = new JobProgress();
  readonly #cancellation = new AbortController();
  readonly #end = new AbortController();
  readonly #notices: string[] = [];
  #copies: readonly PartitionCopy[] = [];
  #uploader: Uploader | undefined;
  /** The results of this share's tasks. Undefined until the share has succeeded. */
  #results: readonly TaskResult[] | undefined;
  #failure: ShareReport['failure'];

  constructor(share: Share, nodeLimit: RateLimiter, maxBytesPerSecond: number | undefined, connect: ShareConnector) {
    this.#share = share;
    this.maxBytesPerSecond = maxBytesPerSecond;
    const limits = [new RateLimiter(systemClock, () => this.maxBytesPerSecond), nodeLimit];
    const notify = (message: string) => this.#notices.push(message);
    connect({ signal: this.#cancellation.signal, progress: this.#progress, notify }, (job, cluster) =>
      this.#run(job, cluster, limits),
    )
      .catch((error: Error) => {
        this.#failure = { message: error.message, reason: reasonOf(error) };
      })
      .finally(() => this.#end.abort());
  }

  /** Aborts when the share has succeeded or failed. */
  get ended(): AbortSignal {
    return this.#end.signal;
  }

  cancel(): void {
    this.#cancellation.abort();
  }

  report(): ShareReport {
    const { size, doneCount, totalCount } = this.#progress;
    const storedSoFar = ({ state }: CopyTask, index: number): TaskResult => {
      const copy = this.#copies[index];
      const stored = copy && storedPartOf(copy.state, (chunk) => this.#uploader?.isPending(chunk) === true);
      return { state: stored ?? state, isComplete: false, markers: [] };
    };
    const results = this.#results ?? this.#share.tasks.map(storedSoFar);
    const notices = this.#notices.splice(0);
    return { size, doneCount, totalCount, hasEnded: this.ended.aborted, results, notices, failure: this.#failure };
  }

  async #run(job: Job, cluster: ClusterClient, limits: readonly RateLimiter[]): Promise<void> {
    const uploader = new Uploader(job, this.#share, limits);
    const work = this.#share.tasks.map((task) => ({
      task,
      copy: new PartitionCopy({ job, cluster, uploader }, task.source, task.state),
    }));
    this.#uploader = uploader;
    this.#copies = work.map(({ copy }) => copy);
    const results: TaskResult[] = [];
    const stopPacking = repeatEvery(packIntervalMs, async () => uploader.closePack());
    try {
      await forEachConcurrently(work.entries(), partitionsInFlightMax, async ([index, { task, copy }]) => {
        results[index] = await runTask(task, copy);
      });
      await uploader.flush();
      this.#results = results;
    } finally {
      await stopPacking();
      await uploader.settle();
    }
  }
}

async function runTask({ request, markersFrom }: CopyTask, copy: PartitionCopy): Promise<TaskResult> {
  const markers: TaskResult['markers'][number][] = [];
  const onBatch = (batch: StoredBatch) => {
    const offset = batch.header.baseOffset;
    const commit = markersFrom !== undefined && offset >= markersFrom && offset < request.endOffset ? commitOf(batch) : undefined;
    if (commit !== undefined) markers.push({ ...commit, offset });
  };
  try {
    const isComplete = await copy.copy(request, onBatch);
    return { state: copy.state, isComplete, markers };
  } catch (error) {
    if (!isTopicGone(error)) throw error;
    return { state: storedPartOf(copy.state, () => false), isComplete: false, markers: [] };
  }
}
