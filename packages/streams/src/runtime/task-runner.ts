import { setImmediate as yieldToIo } from 'node:timers/promises';
import { type BatchFailure, type BatchMetadata, BatchRejectedError, type GroupOffset } from '@millrace/client';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { ActiveTask } from './active-task.js';
import { Assignment, type Input } from './assignment.js';
import { AssignmentChangedError, type Context, isFatal, rootCauseOf } from './context.js';
import { GlobalTables } from './global-tables.js';
import { createGuarantee, type Guarantee, type Output } from './guarantees.js';
import { ProgressFollower } from './progress-follower.js';
import { Tasks } from './tasks.js';

// The loop of an instance. Each cycle processes records for one commit interval, and then commits for all tasks together:
//
//   1. Tasks finish their asynchronous calls and forward the updates that they held back.
//   2. Stores write their changes to the changelogs, and to LMDB transactions that stay open.
//   3. The cluster commits output, changelogs and input offsets: in one transaction, or else in that order.
//   4. The LMDB transactions commit, with the changelog offsets as their checkpoints.
//
// Invariants:
//
//   A. On disk, a table holds exactly the committed records of its changelog below its checkpoint. A crash between 3 and 4 only
//      leaves the checkpoint behind, and the restore reads the rest.
//   B. A task starts at the group's stable offsets, with the changelog restored to an end that was looked up after those offsets.
//      The restore waits for the transactions that are open below that end, so state and offsets come from the same commit.
//   C. A task that wrote anything commits its offsets as the member that owns them, so the group rejects a former owner.
//   D. Nothing is processed between steps 1 and 4, or after a failure. Every failure is handled in one way: close all tasks, roll
//      back LMDB, replace the producer, and start the tasks again as in B.
//   E. A partition is handed over only after its task has committed or rolled back, and has closed.
//   F. Memory is bounded: a full input queue pauses its partition, and a full cache or output buffer ends the cycle early.
//   G. A task reports its progress in step 2, so a report never precedes the output that it covers. See watermarks.ts.

/** How long a task may process before the next one, and the event loop, get a turn. */
const sliceMs = 5;
/** The resolution of wall-clock timers. */
const pollIntervalMs = 50;
const outputSizeMax = 32 * 1024 * 1024;
const recordOverhead = 16;
const backoffMsMax = 5000;

const isRevoked = ({ inputs }: ActiveTask) => inputs.some((input) => input.isRevoked);

export class TaskRunner {
  readonly assignment: Assignment;
  readonly tasks: Tasks;
  readonly globalTables: GlobalTables;
  readonly #context: Context;
  readonly #onAssignment: () => void;
  /** Aborts when the current cycle is to be the last. */
  readonly #stopping = new AbortController();
  /** The current producer and its way of committing. Undefined before the first cycle, and after a failure. */
  #guarantee: Guarantee | undefined;
  #output: Output | undefined;
  #outputSize = 0;
  /** The offset after the last record that this cycle wrote, by topic and partition. */
  readonly #writtenEnds = new Map<string, number>();
  #failure: { readonly error: unknown } | undefined;
  /** The first batch of this cycle that the broker rejected. */
  #rejection: BatchFailure | undefined;
  #isAssignmentChanged = true;
  #isAwake = false;
  #resume: (() => void) | undefined;
  #yieldedAt = 0;
  #lastCommitMs = 0;

  constructor(context: Context, onAssignment: () => void) {
    const wake = () => this.#wake();
    const onFailed = (error: unknown) => this.fail(error);
    this.#context = context;
    this.#onAssignment = onAssignment;
    this.assignment = new Assignment(context, {
      onChange: () => this.#handleAssignment(),
      onLost: (input) => this.#handleLost(input),
      onRecords: wake,
      onFailed,
    });
    this.globalTables = new GlobalTables(context, this.#stopping.signal, { wake, onFailed });
    this.tasks = new Tasks({
      context,
      assignment: this.assignment,
      globalStore: (spec) => this.globalTables.store(spec),
      write: (record) => {
        this.#outputSize += recordOverhead + (record.key?.length ?? 0) + (record.value?.length ?? 0);
        context.metrics.written.add();
        (this.#output as Output).write(record);
      },
      wake,
      onFailed,
    });
    new ProgressFollower(context, this.tasks.active).follow(this.#stopping.signal).catch(onFailed);
  }

  /** Whether every assigned task is running. */
  get isReady(): boolean {
    return this.globalTables.areLoaded && this.assignment.inputs.every(({ queue }) => queue !== undefined);
  }

  /** Resolves after `stop` and the last commit. Rejects with an error that a retry would not cure. */
  async run(afterLastCommit: () => Promise<void>): Promise<void> {
    try {
      for (let failuresCount = 0, isLast = false; !isLast;) {
        try {
          isLast = await this.#cycle(failuresCount > 0);
          failuresCount = 0;
        } catch (error) {
          const hasNewLimits = await this.#rollBack(error);
          if (hasNewLimits) failuresCount = 0;
          await sleep(systemClock, Math.min(backoffMsMax, 50 * (2 ** failuresCount++ - 1)), this.#stopping.signal);
        }
      }
      await afterLastCommit();
    } finally {
      this.#stopping.abort();
      this.tasks.closeStandbys();
      this.#closeTasks(() => true);
      await Promise.all([this.#guarantee?.close(), this.assignment.close()]);
    }
  }

  stop(): void {
    this.#stopping.abort();
    this.#wake();
  }

  /** Makes the current cycle roll back. */
  fail(error: unknown): void {
    if (this.#failure === undefined || (isFatal(error) && !isFatal(this.#failure.error))) this.#failure = { error };
    for (const task of this.tasks.active.values()) task.interrupt(error);
    this.#wake();
  }

  /** Processes records for one commit interval, and commits. Returns whether the instance is stopping, so no cycle follows. */
  async #cycle(isAfterFailure: boolean): Promise<boolean> {
    const { metrics, settings, topics } = this.#context;
    if (this.#guarantee === undefined && this.#stopping.signal.aborted) return true;
    const guarantee = this.#guarantee ?? (await this.#prepare(isAfterFailure));
    let isLast = false;
    let pausedAt = 0;
    let offsets: readonly GroupOffset[] = [];
    await guarantee.commit(async (output) => {
      this.#output = output;
      // The interval grows to the duration of the last commit. Slow commits would otherwise leave almost no time for processing.
      const stretchedMs = Math.min(this.#lastCommitMs, settings.transactionTimeoutMs / 10);
      await this.#process(performance.now() + Math.max(settings.commitIntervalMs, stretchedMs));
      pausedAt = performance.now();
      isLast = this.#stopping.signal.aborted;
      offsets = await this.#flush(output, isLast);
      return offsets;
    });
    for (const task of this.tasks.active.values())
      task.confirm((topic, partition) => this.#writtenEnds.get(`${topic}-${partition}`));
    this.#writtenEnds.clear();
    this.#outputSize = 0;
    this.#lastCommitMs = performance.now() - pausedAt;
    if (offsets.length > 0) {
      metrics.commits.add();
      metrics.commitTime.observe(this.#lastCommitMs / 1000);
    }
    this.#closeTasks(isRevoked);
    this.tasks.balanceCache();
    topics.expireRejections();
    return isLast;
  }

  async #prepare(isAfterFailure: boolean): Promise<Guarantee> {
    const onDelivery = ({ topic, partition, baseOffset, count }: BatchMetadata) => {
      // If the acknowledgement has no offset, the store's checkpoint stays lower, and the next restore reads these records again.
      if (baseOffset !== undefined && this.#guarantee === guarantee)
        this.#writtenEnds.set(`${topic}-${partition}`, baseOffset + count);
    };
    const guarantee = createGuarantee(this.#context, this.assignment.consumer, {
      onDelivery,
      onError: (failure) => {
        if (failure.error instanceof BatchRejectedError) this.#rejection ??= failure;
      },
      onFailed: (error) => this.fail(error),
    });
    this.#guarantee = guarantee;
    // The consumer hands a partition over only after the next batch has been asked for.
    this.assignment.pull();
    await guarantee.prepare();
    if (isAfterFailure) await Promise.all([this.#context.topics.prepare(), this.assignment.reloadOffsets()]);
    return guarantee;
  }

  async #process(deadline: number): Promise<void> {
    const { assignment, tasks } = this;
    for (;;) {
      this.#throwIfFailed();
      this.#isAwake = false;
      if (this.#stopping.signal.aborted || assignment.hasRevoked) return;
      if (this.#isAssignmentChanged) tasks.addAssigned();
      this.#isAssignmentChanged = false;
      let hasMore = false;
      if (this.globalTables.areLoaded) {
        tasks.startRestored();
        for (const task of tasks.active.values()) hasMore = task.process(sliceMs) || hasMore;
      }
      // Read more input only when no task can continue with what it has. So a queue grows only while its own task is blocked.
      if (!hasMore) assignment.pull();
      if (performance.now() - this.#yieldedAt >= sliceMs) {
        await yieldToIo();
        this.#yieldedAt = performance.now();
      }
      const leftMs = deadline - performance.now();
      if (leftMs <= 0 || this.#outputSize > outputSizeMax || tasks.cacheSize > this.#context.settings.cacheSize) return;
      if (!hasMore) await this.#sleep(Math.min(leftMs, pollIntervalMs));
    }
  }

  /** Runs steps 1 and 2 of a commit, as numbered at the top of this file, and returns the offsets to commit. */
  async #flush(output: Output, isLast: boolean): Promise<readonly GroupOffset[]> {
    const tasks = [...this.tasks.active.values()];
    const drainsAll = isLast || this.#context.settings.guarantee === 'exactly-once';
    this.#throwIfFailed();
    // A failure ends the other drains too. All must have ended before a rollback, because they can write to LMDB.
    await Promise.all(tasks.map((task) => task.drain(drainsAll || isRevoked(task))?.catch((error: unknown) => this.fail(error))));
    this.#throwIfFailed();
    for (const task of tasks) task.flushOperators();
    // If the state were stored and its output lost, processing the input again might not repeat that output.
    await output.barrier();
    this.#throwIfFailed();
    const offsets = tasks.flatMap((task) => task.flushStores());
    await output.barrier();
    this.#throwIfFailed();
    return offsets;
  }

  /**
   * Discards the work since the last commit, and throws if the instance must stop. Returns whether a rejected batch has changed
   * the limits of a topic, in which case the work can be repeated without a pause.
   */
  async #rollBack(thrown: unknown): Promise<boolean> {
    const { metrics, settings, topics } = this.#context;
    const guarantee = this.#guarantee;
    this.fail(thrown);
    this.#closeTasks(() => true);
    await guarantee?.close();
    const error = this.#failure?.error;
    const rejection = this.#rejection;
    this.#guarantee = undefined;
    this.#failure = undefined;
    this.#rejection = undefined;
    this.#writtenEnds.clear();
    this.#outputSize = 0;
    const cause = rootCauseOf(error);
    // With the new limits, the task rejects the record itself, and the error policy handles it. If the limits cannot be read
    // right now, the broker rejects the batch again, and they are read then.
    const hasNewLimits =
      rejection !== undefined &&
      cause instanceof BatchRejectedError &&
      (await topics.reviseLimits(rejection).catch((failure: unknown) => !isFatal(failure)));
    if (isFatal(error) && !hasNewLimits) throw cause;
    metrics.rollbacks.add();
    settings.onEvent({ type: 'rolled-back', message: `returning to the last commit: ${messageOf(error)}`, error });
    return hasNewLimits;
  }

  #closeTasks(isClosed: (task: ActiveTask) => boolean): void {
    const count = this.tasks.active.size;
    this.tasks.closeActive(isClosed);
    this.assignment.releaseRevoked();
    if (this.tasks.active.size === count) return;
    this.#isAssignmentChanged = true;
    this.#onAssignment();
  }

  #handleAssignment(): void {
    if (this.tasks.active.size === 0) this.assignment.releaseRevoked();
    this.#isAssignmentChanged = true;
    this.#onAssignment();
    this.#wake();
  }

  #handleLost(input: Input): void {
    if (![...this.tasks.active.values()].some(({ inputs }) => inputs.includes(input))) return;
    this.fail(new AssignmentChangedError(`this instance has lost ${input.topic}-${input.partition}`));
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #wake(): void {
    this.#isAwake = true;
    this.#resume?.();
  }

  async #sleep(ms: number): Promise<void> {
    if (this.#isAwake) return;
    const timer = setTimeout(() => this.#wake(), ms);
    await new Promise<void>((resolve) => {
      this.#resume = resolve;
    });
    this.#resume = undefined;
    clearTimeout(timer);
  }
}
