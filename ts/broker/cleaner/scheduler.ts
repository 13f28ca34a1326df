// Schedules log compaction. A *pass* compacts the closed segments of one partition. The logs belong to *shards*, the stores of
// the data threads, so each step is a message:
//
// First a *survey* asks every shard for its compacted logs and their dirty bytes. For the most urgent log, its shard then makes a
// *plan*, which names the segments to read. A cleaner thread runs the pass. Finally the shard ends the plan, by swapping the new
// segments in or discarding them.

import type { Clock } from '@millrace/common/clock';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { CleaningPlan, PassReport } from '../../native/cleaning.js';
import type { CompactedLog, PlanEnd } from '../../shard/cleaning.js';

/** One shard's `Cleaning`, reached through messages. */
export interface CleanedShard {
  surveyCleaning(): Promise<readonly CompactedLog[]>;
  planCleaning(log: CompactedLog): Promise<CleaningPlan | undefined>;
  endCleaning(log: CompactedLog, planId: number, end: PlanEnd): Promise<boolean>;
}

export interface FinishedPass {
  readonly log: CompactedLog;
  readonly plan: CleaningPlan;
  readonly report: PassReport;
  readonly isSwapped: boolean;
  readonly durationMs: number;
  /** How many passes over this log have failed in a row, including this one. */
  readonly failuresCount: number;
}

export interface SchedulerPorts {
  readonly clock: Clock;
  readonly shards: readonly CleanedShard[];
  /** Runs a pass on another thread. It never rejects. */
  run(planId: number, log: PartitionName): Promise<PassReport>;
  cancel(planId: number): void;
  onSurvey(logs: readonly CompactedLog[], uncleanableCount: number): void;
  onPass(pass: FinishedPass): void;
}

export interface SchedulerSettings {
  readonly threadsCount: number;
  /** Time between surveys, and the least time between two complete passes over one log. */
  readonly backoffMs: number;
}

/** A failed log is tried again, because disk space may have been freed or retention may have removed a corrupt segment. */
const retryMs = { first: 60_000, max: 3_600_000 };

interface Candidate {
  readonly shard: CleanedShard;
  readonly log: CompactedLog;
}

interface RunningPass extends Candidate {
  planId: number | undefined;
  isCancelled: boolean;
}

function dirtyRatio({ cleanSize, dirtySize }: CompactedLog): number {
  return dirtySize / Math.max(1, cleanSize + dirtySize);
}

/**
 * Decides which compacted log is cleaned next, for all shards of the node. The stores say which logs are due. Of those, the one
 * furthest beyond `max.compaction.lag.ms` goes first, and otherwise the dirtiest. Runs on the cluster thread.
 */
export class CleanerScheduler {
  readonly #ports: SchedulerPorts;
  readonly #settings: SchedulerSettings;
  /** The due logs of the latest survey, with the most urgent last. */
  #queue: Candidate[] = [];
  readonly #running = new Map<string, RunningPass>();
  /** The logs that have had a pass, for as long as the surveys list them. */
  readonly #history = new Map<string, { readonly notBeforeMs: number; readonly failuresCount: number }>();
  #isSurveying = false;
  #cancelTimer: (() => void) | undefined;
  /** Set by `stop`, and called when no pass is left. */
  #onStopped: (() => void) | undefined;

  constructor(ports: SchedulerPorts, settings: SchedulerSettings) {
    this.#ports = ports;
    this.#settings = settings;
  }

  start(): void {
    if (this.#onStopped !== undefined) return;
    this.#cancelTimer = this.#ports.clock.after(this.#settings.backoffMs, () => this.start());
    void this.#survey();
  }

  /** Cancels the passes over a deleted topic, whose disk space is not free while they hold its files open. */
  forgetTopic(topicId: TopicId): void {
    for (const pass of this.#running.values()) if (pass.log.topicId === topicId) this.#cancel(pass);
  }

  /** Cancels the running passes, and resolves when their shards have taken their plans back. */
  stop(): Promise<void> {
    this.#cancelTimer?.();
    for (const pass of this.#running.values()) this.#cancel(pass);
    return new Promise((resolve) => {
      this.#onStopped = resolve;
      this.#advance();
    });
  }

  #cancel(pass: RunningPass): void {
    pass.isCancelled = true;
    if (pass.planId !== undefined) this.#ports.cancel(pass.planId);
  }

  async #survey(): Promise<void> {
    if (this.#isSurveying || this.#onStopped !== undefined) return;
    this.#isSurveying = true;
    const surveys = this.#ports.shards.map(async (shard) => (await shard.surveyCleaning()).map((log) => ({ shard, log })));
    const candidates = (await Promise.all(surveys)).flat();
    this.#isSurveying = false;
    const listed = new Set(candidates.map(({ log }) => partitionIdKey(log)));
    for (const key of this.#history.keys()) if (!listed.has(key)) this.#history.delete(key);
    // The topic is no longer compacted, or the replica is gone.
    for (const [key, pass] of this.#running) if (!listed.has(key)) this.#cancel(pass);
    this.#queue = candidates
      .filter(({ log }) => log.isDue && !this.#running.has(partitionIdKey(log)))
      .sort((one, other) => one.log.overdueMs - other.log.overdueMs || dirtyRatio(one.log) - dirtyRatio(other.log));
    const uncleanable = [...this.#history.values()].filter(({ failuresCount }) => failuresCount > 0);
    const logs = candidates.map(({ log }) => log);
    this.#ports.onSurvey(logs, uncleanable.length);
    this.#advance();
  }

  #advance(): void {
    if (this.#onStopped !== undefined) {
      if (this.#running.size === 0) this.#onStopped();
      return;
    }
    while (this.#running.size < this.#settings.threadsCount) {
      const next = this.#queue.pop();
      if (next === undefined) return;
      const notBeforeMs = this.#history.get(partitionIdKey(next.log))?.notBeforeMs ?? Number.NEGATIVE_INFINITY;
      if (notBeforeMs <= this.#ports.clock.monotonicMs()) void this.#clean({ ...next, planId: undefined, isCancelled: false });
    }
  }

  async #clean(pass: RunningPass): Promise<void> {
    const key = partitionIdKey(pass.log);
    this.#running.set(key, pass);
    const plan = await pass.shard.planCleaning(pass.log);
    const finished = plan && (await this.#run(pass, plan));
    const failuresCount = finished?.failuresCount ?? this.#failuresOf(pass.log);
    this.#history.set(key, { notBeforeMs: this.#ports.clock.monotonicMs() + this.#pauseAfter(finished), failuresCount });
    this.#running.delete(key);
    if (finished !== undefined) this.#ports.onPass(finished);
    this.#advance();
    // This brings the metrics up to date, and continues a partial pass.
    if (this.#running.size === 0) void this.#survey();
  }

  async #run(pass: RunningPass, plan: CleaningPlan): Promise<FinishedPass> {
    const { shard, log } = pass;
    const { clock } = this.#ports;
    const startMs = clock.monotonicMs();
    pass.planId = plan.planId;
    if (pass.isCancelled) this.#cancel(pass);
    const report = await this.#ports.run(plan.planId, log);
    const end = ({ complete: 'swap', partial: 'swap', abandoned: 'discard', failed: 'fail' } as const)[report.outcome];
    const isSwapped = await shard.endCleaning(log, plan.planId, end);
    const failuresCount = { swap: 0, discard: this.#failuresOf(log), fail: this.#failuresOf(log) + 1 }[end];
    return { log, plan, report, isSwapped, durationMs: clock.monotonicMs() - startMs, failuresCount };
  }

  #failuresOf(log: CompactedLog): number {
    return this.#history.get(partitionIdKey(log))?.failuresCount ?? 0;
  }

  /** Only a pass that advanced and left work is followed at once, so a log that stays due cannot keep the cleaner spinning. */
  #pauseAfter(pass: FinishedPass | undefined): number {
    if (pass?.report.outcome === 'failed') return Math.min(retryMs.first * 2 ** (pass.failuresCount - 1), retryMs.max);
    return pass?.report.outcome === 'partial' && pass.isSwapped ? 0 : this.#settings.backoffMs;
  }
}
