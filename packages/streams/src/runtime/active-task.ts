import type { Client, GroupOffset, ProducerRecord } from '@millrace/client';
import type { DecodedRecord, GlobalStore, GlobalTableSpec, StoreSpec, Subtopology, Task, TaskHost } from '../contract.js';
import { CachedStore } from '../state/cached-store.js';
import type { Assignment, Input } from './assignment.js';
import { type Context, warn } from './context.js';
import type { InputQueue } from './input-queue.js';
import type { TaskStatus } from './metrics.js';
import { changelogsOf, checkpointRenewalMs, Restorer, taskIdOf } from './restorer.js';
import { PartitionWatermark, type Progress } from './watermarks.js';

// One task of a running application: one sub-topology (a connected part of the topology) for one partition number. It connects
// the task's operators, which do no I/O, to its input queues, its local stores and the producer.
//
// It first restores its stores from their changelog topics. `TaskRunner` then calls `process` repeatedly, and commits with
// `drain`, `flushOperators`, `flushStores` and `confirm`, in that order. After a failure, the task is closed and a new one starts
// at the last commit.
//
// A watermarked topic is a repartition topic that feeds windows. They may close only up to its watermark, a time that all its
// writers have reached. Watermarks are computed from the progress that each task reports with its commits (watermarks.ts).

export interface ActiveTaskHost {
  readonly context: Context;
  readonly assignment: Assignment;
  globalStore(spec: GlobalTableSpec): GlobalStore;
  write(record: ProducerRecord<Uint8Array | null, Uint8Array | null>): void;
  wake(): void;
  onFailed(error: unknown): void;
}

/** How long an input may hold the others back before the task checks whether its missing records are readable at all. */
const endLookupDelayMs = 20;

/** A task that this instance owns: its restore, its input queues and its stores. It is never reused after a rollback. */
export class ActiveTask {
  readonly id: string;
  readonly subtopology: Subtopology;
  readonly partition: number;
  readonly inputs: readonly Input[];
  /** Restores the stores from their changelogs. Undefined if the task has no stores. */
  readonly restorer: Restorer | undefined;
  readonly stores = new Map<StoreSpec, CachedStore>();
  /** The watermark of each watermarked topic that the task reads. */
  readonly watermarks = new Map<string, PartitionWatermark>();
  /** The highest timestamp in each watermarked topic that it writes. */
  readonly #written = new Map<string, { time: number }>();
  #lastReport = '';
  readonly #host: ActiveTaskHost;
  readonly #stopped = new AbortController();
  #task: Task | undefined;
  #queues: readonly InputQueue[] = [];
  /** Whether it has written a record since the last commit. */
  #hasWritten = false;
  /** The offsets of the commit in progress, in the order of `inputs`. */
  #committing: readonly GroupOffset[] = [];
  #checkpointedAtMs = Date.now();
  readonly #lookups = new Set<InputQueue>();
  /** The operators that have warned about late records. */
  readonly #warnedOperators = new Set<string>();

  constructor(subtopology: Subtopology, partition: number, inputs: readonly Input[], host: ActiveTaskHost) {
    this.id = taskIdOf(subtopology, partition);
    this.subtopology = subtopology;
    this.partition = partition;
    this.inputs = inputs;
    this.#host = host;
    for (const { topic, writer } of host.context.plan.watermarkedTopics) {
      if (writer === subtopology.id) this.#written.set(topic, { time: -1 });
      if (inputs.some((input) => input.topic === topic)) this.watermarks.set(topic, new PartitionWatermark());
    }
    if (subtopology.stores.length === 0) return;
    this.restorer = new Restorer(host.context, this.id, changelogsOf(subtopology, partition), this.#stopped.signal);
    this.restorer.catchUp(true).then(host.wake, host.onFailed);
  }

  get isRunning(): boolean {
    return this.#task !== undefined;
  }

  get status(): TaskStatus {
    if (!this.isRunning) return { id: this.id, state: 'restoring', lag: this.restorer?.remainingOffsets ?? 0 };
    const lags = this.#queues.map(({ endOffset = 0, position }) => Math.max(0, endOffset - position));
    return { id: this.id, state: 'running', lag: lags.reduce((sum, lag) => sum + lag, 0) };
  }

  /** Starts the task if its state is restored. `cacheSpace` is the memory that it may fill at once. */
  startIfRestored(cacheSpace: number): void {
    const { restorer, id: name, subtopology } = this;
    if (this.isRunning || restorer?.isComplete === false) return;
    for (const spec of subtopology.stores) {
      const store = new CachedStore(spec, (restorer as Restorer).database.table(spec.name));
      store.loadIfSmall(cacheSpace / subtopology.stores.length);
      this.stores.set(spec, store);
    }
    this.#queues = this.inputs.map((input) => this.#host.assignment.open(input));
    // Without the end offset, the lag would show as 0 until the first batch. With several inputs, `#nextQueue` looks the ends up.
    if (this.#queues.length === 1) this.#lookUpEnd(this.#queues[0] as InputQueue);
    this.#task = subtopology.createTask(this.#taskHost());
    const restoredRecords = restorer?.restoredRecords ?? 0;
    const message = `task ${name} started after restoring ${restoredRecords} records`;
    this.#host.context.settings.onEvent({ type: 'task-started', message, name, restoredRecords });
  }

  /** Processes records for about `sliceMs`. Returns whether it stopped only because that time was up. */
  process(sliceMs: number): boolean {
    const task = this.#task;
    if (task === undefined) return false;
    task.poll();
    const { tracing } = this.#host.context.client;
    let deadline: number | undefined;
    let count = 0;
    let hasMore = false;
    while (!hasMore && !task.isFull) {
      const queue = this.#nextQueue(task);
      if (queue === undefined || task.mustWait(queue.peek(task) as DecodedRecord)) break;
      deadline ??= performance.now() + sliceMs;
      if (tracing === undefined) task.process(queue.take());
      else this.#processTraced(tracing, task, queue.take());
      hasMore = ++count % 16 === 0 && performance.now() >= deadline;
    }
    this.#host.context.metrics.processed.add(count);
    for (const [topic, watermark] of this.watermarks)
      if (watermark.advance(this.#offsetOf(topic))) task.setWatermark(topic, watermark.time);
    return hasMore;
  }

  /** Puts the span into the record's headers, which reach its output even through an asynchronous call. */
  #processTraced(tracing: NonNullable<Client['tracing']>, task: Task, record: DecodedRecord): void {
    const { input } = record;
    const { applicationId, client } = this.#host.context.settings;
    if (client.tracing === 'existing-traces' && !tracing.hasTrace(input)) task.process(record);
    else
      tracing.process([input], applicationId, ({ withSpan }) =>
        task.process({ ...record, input: { ...input, headers: withSpan(input) } }),
      );
  }

  /** Waits for the asynchronous calls, if the caller or the topology requires that. This is the first step of a commit. */
  drain(isRequired: boolean): Promise<void> | undefined {
    return isRequired || this.#task?.mustDrain ? this.#drain() : undefined;
  }

  /**
   * Drains the task, and detects a `mapAsync` call that never finishes. Its transaction usually times out before
   * `maxPollIntervalMs`, and the rollback aborts the call and starts it again, so no single call reaches that limit. The waits of
   * rolled-back commits are therefore added up, and the limit applies to their sum.
   */
  async #drain(): Promise<void> {
    const startedAt = performance.now();
    await this.#task?.drain();
    if (!this.#stopped.signal.aborted) return;
    const { maxPollIntervalMs, transactionTimeoutMs } = this.#host.context.settings;
    // Count at most one transaction timeout. Otherwise a single suspension of the process could exceed `maxPollIntervalMs`.
    const waitMs = Math.min(performance.now() - startedAt, transactionTimeoutMs);
    for (const input of this.inputs) input.rolledBackWaitMs += waitMs;
    if (this.inputs.every((input) => input.rolledBackWaitMs > maxPollIntervalMs))
      throw new Error(
        `task ${this.id} has waited for mapAsync for more than maxPollIntervalMs (${maxPollIntervalMs} ms) without a commit; ` +
          `give the calls a timeout, or raise transactionTimeoutMs (${transactionTimeoutMs} ms)`,
      );
  }

  flushOperators(): void {
    this.#task?.flush();
  }

  /**
   * Writes the changelogs and the progress, and returns the offsets to commit. A task that wrote anything returns its offsets
   * even if they have not moved, so that the group rejects the commit if the task has a new owner.
   */
  flushStores(): readonly GroupOffset[] {
    const { partition } = this;
    for (const [{ changelogTopic: topic }, store] of this.stores)
      store.flush((key, value) => this.#write({ topic, partition, key: Buffer.from(key, 'latin1'), value }));
    const offsets = this.isRunning ? this.inputs.map(({ topic }) => ({ topic, partition, offset: this.#offsetOf(topic) })) : [];
    this.#reportProgress(offsets);
    const hasMoved = offsets.some(({ offset }, index) => offset !== this.inputs[index]?.committedOffset);
    this.#committing = hasMoved || this.#hasWritten ? offsets : [];
    return this.#committing;
  }

  /**
   * Commits the local state once the cluster has committed. `changelogEnd` gives the offset after this commit's changelog
   * records.
   */
  confirm(changelogEnd: (topic: string, partition: number) => number | undefined): void {
    for (const [index, { offset }] of this.#committing.entries()) {
      const input = this.inputs[index] as Input;
      if (offset !== input.committedOffset) input.rolledBackWaitMs = 0;
      input.committedOffset = offset;
    }
    this.#committing = [];
    this.#hasWritten = false;
    if (!this.isRunning || this.restorer === undefined) return;
    const { database } = this.restorer;
    const currentAtMs = Date.now();
    const isRenewalDue = currentAtMs - this.#checkpointedAtMs > checkpointRenewalMs;
    if (isRenewalDue) this.#checkpointedAtMs = currentAtMs;
    for (const { name, changelogTopic } of this.subtopology.stores) {
      const end = changelogEnd(changelogTopic, this.partition);
      const last = end !== undefined || isRenewalDue ? database.checkpoint(name, this.partition) : undefined;
      if (last) database.setCheckpoint(name, this.partition, { ...last, offset: end ?? last.offset, currentAtMs });
    }
    database.commit();
  }

  /** Aborts the restore and the asynchronous calls, which also ends a `drain`. The task writes nothing more. */
  interrupt(reason?: unknown): void {
    if (this.#stopped.signal.aborted) return;
    this.#stopped.abort(reason);
    this.#task?.close();
  }

  /** Discards whatever has not been confirmed. */
  close(): void {
    this.interrupt();
    this.restorer?.database.rollBack();
    for (const input of this.inputs) this.#host.assignment.stop(input);
  }

  /** The offset below which a running task has finished every record. */
  #offsetOf(topic: string): number {
    const queue = this.#queues[this.inputs.findIndex((input) => input.topic === topic)] as InputQueue;
    return this.#task?.lowestPendingOffset(topic) ?? queue.position;
  }

  #reportProgress(offsets: readonly GroupOffset[]): void {
    const task = this.#task;
    if (task === undefined || this.#written.size + this.watermarks.size === 0) return;
    const { plan, topics } = this.#host.context;
    const timesOf = (times: ReadonlyMap<string, { time: number }>, timeMax = Infinity) =>
      Object.fromEntries([...times].map(([topic, { time }]) => [topic, Math.min(time, timeMax)]));
    const progress: Progress = {
      offsets: Object.fromEntries(offsets.map(({ topic, offset }) => [topic, offset])),
      written: timesOf(this.#written, task.pendingTime),
      watermarks: timesOf(this.watermarks),
      awaited: Object.fromEntries([...this.watermarks.keys()].map((topic) => [topic, task.awaitedTime(topic)])),
    };
    const report = JSON.stringify({ generation: topics.generation, ...progress });
    if (report === this.#lastReport) return;
    this.#lastReport = report;
    this.#write({ topic: plan.progressTopic, partition: 0, key: Buffer.from(this.id), value: Buffer.from(report) });
  }

  /**
   * Chooses the oldest record. An empty queue whose partition has more records may hold an older one, so the task waits for
   * it.
   */
  #nextQueue(task: Task): InputQueue | undefined {
    const queues = this.#queues;
    if (queues.length === 1) return queues[0]?.peek(task) && queues[0];
    let oldest: InputQueue | undefined;
    let oldestTimestamp = Number.POSITIVE_INFINITY;
    let awaited: InputQueue | undefined;
    for (const queue of queues) {
      const head = queue.peek(task);
      if (head === undefined && queue.isBehind) awaited = queue;
      if (head === undefined || head.timestamp >= oldestTimestamp) continue;
      oldest = queue;
      oldestTimestamp = head.timestamp;
    }
    if (awaited === undefined || oldest === undefined) return oldest;
    this.#lookUpEnd(awaited);
    return undefined;
  }

  /**
   * Sets a queue's `endOffset` to its partition's last stable offset. The high watermark that comes with a batch also counts the
   * records of open transactions, which cannot be read yet, so the task would wait for them in vain.
   */
  #lookUpEnd(queue: InputQueue): void {
    if (this.#lookups.has(queue)) return;
    this.#lookups.add(queue);
    const { topic, partition } = this.inputs[this.#queues.indexOf(queue)] as Input;
    const lookUp = async () => {
      // A failure leaves the task waiting, and it asks again.
      const [end] = await this.#host.context.client.admin.listOffsets(topic, 'end', [partition]).catch(() => []);
      if (end !== undefined && end.error === undefined) queue.endOffset = end.offset;
      this.#lookups.delete(queue);
      this.#host.wake();
    };
    setTimeout(lookUp, endLookupDelayMs).unref();
  }

  #write(record: ProducerRecord<Uint8Array | null, Uint8Array | null>): void {
    this.#stopped.signal.throwIfAborted();
    this.#hasWritten = true;
    this.#host.write(record);
  }

  #warnOfLateRecord(operator: string): void {
    if (this.#warnedOperators.has(operator)) return;
    this.#warnedOperators.add(operator);
    const advice = 'raise graceMs to keep such records; further ones are only counted, in dropped_records_total';
    warn(this.#host.context, `${operator} in task ${this.id} dropped a record that arrived after its window closed; ${advice}`);
  }

  #taskHost(): TaskHost {
    const { context, wake, globalStore } = this.#host;
    const { tracing } = context.client;
    return {
      partition: this.partition,
      hasRealClock: true,
      limits: (topic) => context.topics.limits(topic),
      store: (spec) => this.stores.get(spec) as CachedStore,
      globalStore,
      emit: (topic, key, value, timestamp, headers, partition) => {
        const written = this.#written.get(topic);
        if (written !== undefined && timestamp > written.time) written.time = timestamp;
        if (headers.length === 0 && partition === undefined) return this.#write({ topic, key, value, timestamp });
        const pairs = headers.map((header) => [header.name, header.value] as const);
        this.#write({ topic, key, value, timestamp, headers: pairs, ...(partition !== undefined && { partition }) });
      },
      dropped: (reason, operator, error) => {
        context.metrics.countDropped(reason);
        if (reason === 'late') this.#warnOfLateRecord(operator);
        if (error === undefined) return;
        tracing?.fail(error);
        context.settings.onEvent({ type: 'record-failed', message: `${reason}: ${error.message}`, error });
      },
      tracing,
      stuckCalls: context.stuckCalls,
      now: Date.now,
      wake,
    };
  }
}
