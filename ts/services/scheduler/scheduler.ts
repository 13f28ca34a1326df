// The scheduler's loop. A job is a record that a client wants appended to a topic later, once or at an interval. The loop stores
// jobs, and sends each when it is due. service.ts runs it on the node that leads __scheduled_jobs, the compacted topic that holds
// its state. docs/internals/scheduler.md follows a job through a failover.
//
// - A row is the latest record of a key in __scheduled_jobs. rows.ts lists the kinds, such as `job` and `sending`.
// - A timer says when a job is due. It is stored as a `due` row, and the earliest timers are also in memory.
// - To claim a due job is to commit to sending it: the job is deleted, or moved to its next time if it repeats.
// - A repeating job's author is the client that scheduled it. While the author lacks the permission or the quota to write, the
//   job is paused, and its timer is a `paused` row.
//
// Each iteration (`#iterate`) reads the rows of the waiting requests and of the due jobs, decides, and appends the changed rows.
// Only then does it respond and send. Say job `a` is due at 13:00, and a request to cancel it is waiting. The iteration applies
// the request first, so it finds `a` deleted and sends nothing. One iteration later, the request would be too late and return
// false.
//
// Invariants:
//
// 1. An append succeeds only if the log has not grown since this scheduler's last append. A deposed scheduler changes nothing.
// 2. After every batch, each scheduled job has one `job` row and one `due` or `paused` row. The `topic` row counts the jobs.
// 3. The batch that deletes or advances a due job also has the `sending` row with its record. That row stays until the job's
//    topic has acknowledged the record, or rejected it for good. A failover therefore loses no job.
// 4. A repeating job is sent only if `permitRuns` has allowed and charged that run, in the iteration that claims it.
// 5. Any error ends the scheduler, because its memory may be ahead of the log. The next one starts from the stored rows.
// 6. The scheduler runs only while a majority of the nodes has confirmed this node's time. If that time goes back by more than
//    `clockSkewMsMax`, it ends. The next one corrects the jobs that were timed by the wrong clock.

import { setMaxListeners } from 'node:events';
import { MillraceError } from '@millrace/client';
import { sleep, unlessAborted } from '@millrace/common/async';
import { clockSkewMsMax, expiryTimeOf } from '@millrace/common/clock';
import type { Schedule } from '@millrace/protocol/admin/generated/api';
import type { TopicId } from '@millrace/protocol/ids';
import type { JobTopic, RunPermit, ScheduleChange, ScheduleChanged, SchedulerService } from '../../model/schedule.js';
import type { ServiceContext } from '../service.js';
import { type RequestRow, requestKeyOf } from './requests.js';
import { type JobRow, keys, type LogClient, Rows, type TopicRow } from './rows.js';
import { type OutgoingBatch, routeOf, Sender, type SenderPorts } from './sender.js';
import { type Timer, timeOf } from './timers.js';
import { type DueTimer, type SendingRow, TopicJobs, type WorkingSet } from './topic-jobs.js';

export type SchedulerPorts = SenderPorts & Pick<ServiceContext, 'permitRuns'> & { readonly client: LogClient };

interface Request {
  readonly topic: JobTopic;
  readonly change: ScheduleChange;
  readonly size: number;
  /** The key of its `request` row. */
  readonly key: string | undefined;
  /**
   * Resolves the caller's promise. It gets `undefined` if the request is a late copy, and a later one of its client has been
   * applied.
   */
  respond(changed: ScheduleChanged | undefined): void;
}

/** One iteration takes about this many bytes of requests, and as many of due jobs. */
const iterationSize = 512 << 10;
/** Estimated bytes of bookkeeping for each job, on top of its record. */
const jobSize = 512;
const waitingSizeMax = 64 << 20;
/** The wall clock can jump, so the scheduler looks at it this often. */
const sleepMsMax = 1000;
/** The pauses in `#recheckPaused`. It checks one author at a time, so thousands of them make a round longer, not heavier. */
const recheck = { betweenRoundsMs: 1000, betweenAuthorsMs: 1 };
const listedCountMax = 100;
/** Paused jobs are in memory. Beyond this many, a job that may not run is postponed by ten minutes, which keeps it on disk. */
const defaultPausedCountMax = 250_000;

export class Scheduler implements SchedulerService {
  readonly #ports: SchedulerPorts;
  readonly #pausedCountMax: number;
  readonly #stop = new AbortController();
  /** The topics that have had a job. A topic moves to the end when its due jobs are taken, so that none starves. */
  readonly #topics = new Map<TopicId, TopicJobs>();
  readonly #requests: Request[] = [];
  /** Resolves when the next iteration of `run` has stored its changes. */
  #iterationEnded = Promise.withResolvers<void>();
  #wakeUp = Promise.withResolvers<void>();
  #waitingSize = 0;
  /** The latest time that this scheduler has seen. */
  #latestMs = 0;
  #error: unknown;

  constructor(ports: SchedulerPorts, pausedCountMax = defaultPausedCountMax) {
    this.#ports = ports;
    this.#pausedCountMax = pausedCountMax;
    // Each waiting request adds a listener to the signal, so Node's warning about too many listeners is turned off.
    setMaxListeners(0, this.#stop.signal);
  }

  /** Resolves after `stop`, and rejects after any error. */
  async run(): Promise<void> {
    const { signal } = this.#stop;
    try {
      const rows = await this.#open();
      this.#recheckPaused().catch((error) => this.stop(error));
      while (!signal.aborted) {
        this.#wakeUp = Promise.withResolvers<void>();
        const ended = this.#iterationEnded;
        this.#iterationEnded = Promise.withResolvers<void>();
        const hasLoaded = await this.#load(rows);
        await this.#iterate(rows);
        ended.resolve();
        if (signal.aborted) break;
        const cancel = this.#ports.clock.after(this.#sleepMs(), this.#wakeUp.resolve);
        if (!hasLoaded && this.#requests.length === 0) await this.#wakeUp.promise;
        cancel();
      }
      if (this.#error !== undefined) throw this.#error;
    } finally {
      this.stop();
    }
  }

  /** Ends `run`, which rejects with `error` if one is given. */
  stop(error?: unknown): void {
    if (this.#stop.signal.aborted) return;
    this.#error = error;
    this.#stop.abort(
      new MillraceError('timed-out', 'the scheduler has stopped; the request may or may not have been applied', true),
    );
    this.#wakeUp.resolve();
    for (const name of ['jobs', 'overdue', 'paused']) this.#ports.metrics.gauge(name).set(0);
  }

  async change(topic: JobTopic, change: ScheduleChange): Promise<ScheduleChanged> {
    const size = change.jobs.reduce(
      (sum, { record }) => sum + jobSize + Buffer.byteLength(JSON.stringify(record)),
      jobSize * change.cancel.length,
    );
    if (routeOf(this.#ports, topic) === undefined)
      throw new MillraceError('unknown-topic', `topic ${topic.name} is unknown`, true);
    if (this.#waitingSize + size > waitingSizeMax)
      throw new MillraceError('overloaded', `${waitingSizeMax} bytes of jobs wait for the scheduler; retry later`, true);
    this.#waitingSize += size;
    const key = requestKeyOf(topic, change);
    const response = new Promise<ScheduleChanged | undefined>((respond) =>
      this.#requests.push({ topic, change, size, key, respond }),
    );
    this.#wakeUp.resolve();
    const changed = await this.#unlessStopped(response);
    if (changed === undefined)
      throw new MillraceError('invalid-request', 'a request with this requestId and a higher sequence has been applied already');
    // If a run of a cancelled repeating job is being sent, wait for it, so that no record arrives after the response.
    const jobs = this.#topics.get(topic.topicId);
    if (change.cancel.some((id) => jobs?.repeatIds.includes(id))) await this.#unlessStopped(jobs?.sending);
    return changed;
  }

  async describe({ topicId }: JobTopic): Promise<Schedule> {
    for (;;) {
      await this.#nextIteration();
      const jobs = this.#topics.get(topicId);
      if (jobs === undefined) return { count: 0, next: [] };
      const { count, timers, paused, sender } = jobs;
      if (paused.stored.needsLoad || (timers.needsLoad && timers.loaded.length < listedCountMax)) continue;
      const next: Schedule['next'][number][] = [];
      for (const { reason, timers: some } of [...paused.authors.values(), { reason: undefined, timers: timers.loaded }])
        for (const { id, position } of some.values())
          if (next.length < listedCountMax) next.push({ id, atMs: timeOf(position), paused: reason });
      const pause = next[0]?.paused && `${paused.count} paused, the first because ${next[0].paused}`;
      return { count, pausedCount: paused.count || undefined, next, problem: sender.problem ?? pause };
    }
  }

  /** Wakes the loop, and resolves once an iteration that starts after this call has stored its changes. */
  #nextIteration(): Promise<void> {
    this.#wakeUp.resolve();
    return this.#unlessStopped(this.#iterationEnded.promise);
  }

  #unlessStopped<T>(promise: Promise<T> | T): Promise<T> {
    return unlessAborted(Promise.resolve(promise), this.#stop.signal);
  }

  /** The current time. Throws if it has gone back, or is not confirmed, in which case `expiryTimeOf` gives negative infinity. */
  get #nowMs(): number {
    const nowMs = expiryTimeOf(this.#ports.clock);
    if (nowMs < this.#latestMs - clockSkewMsMax)
      throw new MillraceError('leader-not-available', "the node's time has gone back, or no majority has confirmed it", true);
    this.#latestMs = Math.max(this.#latestMs, nowMs);
    return nowMs;
  }

  async #open(): Promise<Rows> {
    const nowMs = this.#nowMs;
    const rows = await Rows.open(this.#ports.client);
    const topics = (await rows.read<readonly JobTopic[]>([keys.topics])).get(keys.topics)?.fields ?? [];
    const stored = await rows.read<TopicRow>(topics.flatMap(({ topicId }) => [keys.topic(topicId), keys.sending(topicId)]));
    // This append fails if the log has grown, so it proves that the rows above are current. It also makes every later append of
    // the previous scheduler fail.
    rows.put(keys.topics, topics, '', nowMs);
    await rows.store();
    for (const topic of topics) {
      const row = stored.get(keys.topic(topic.topicId));
      const sending = stored.get(keys.sending(topic.topicId))?.value;
      const jobs = this.#addTopic(rows, topic, row?.fields, sending !== undefined);
      if (sending === undefined) continue;
      const { batches, repeatIds }: SendingRow = JSON.parse(sending);
      jobs.repeatIds = repeatIds;
      this.#send(jobs, batches);
    }
    await this.#correctTimes(rows);
    return rows;
  }

  /** Corrects the jobs whose rows have timestamps in the future, which shows that a clock was ahead when they were written. */
  async #correctTimes(rows: Rows): Promise<void> {
    let count = 0;
    for await (const found of rows.readJobsSince(this.#nowMs + clockSkewMsMax)) {
      const workingSet = { nowMs: this.#nowMs, jobs: new Map(found) };
      for (const [key] of found) {
        const [, topicId, ...id] = key.split('/');
        const jobs = this.#topics.get(topicId as TopicId);
        if (jobs?.correctTime(workingSet, id.join('/'))) count += 1;
        jobs?.putTopicRow(workingSet.nowMs);
        jobs?.endBatchIfFull(workingSet.nowMs);
      }
      await rows.store();
    }
    if (count > 0) this.#ports.log.warn({ count }, 'scheduled jobs were timed by a clock that was ahead, and now have new times');
  }

  #addTopic(rows: Rows, topic: JobTopic, stored?: TopicRow, hasSendingRow?: boolean): TopicJobs {
    const jobs = new TopicJobs(topic, rows, new Sender(this.#ports, topic, this.#stop.signal), stored, hasSendingRow);
    this.#topics.set(topic.topicId, jobs);
    return jobs;
  }

  /**
   * Reads more timers of the topic that will run out of them first, or else more paused jobs. Returns false if all are loaded.
   */
  async #load(rows: Rows): Promise<boolean> {
    const needy = [...this.#topics.values()].filter(({ timers }) => timers.needsLoad);
    const [jobs] = needy.sort((a, b) => Number(a.timers.until - b.timers.until));
    await jobs?.timers.load((from, until) => rows.readTimers('due', jobs.topic.topicId, from, until));
    if (jobs !== undefined) return true;
    const other = [...this.#topics.values()].find(({ paused }) => paused.stored.needsLoad);
    await other?.loadPaused();
    return other !== undefined;
  }

  async #iterate(rows: Rows): Promise<void> {
    const requests = this.#takeRequests();
    const due = await Promise.all(
      this.#takeDue().map(async ([jobs, timers]) => [jobs, await this.#admit(jobs, timers)] as const),
    );
    const dueKeys = new Set(due.flatMap(([{ topic }, timers]) => timers.map(({ id }) => keys.job(topic.topicId, id))));
    const requestedKeys = requests.flatMap(({ topic, change }) =>
      [...change.jobs.map(({ id }) => id), ...change.cancel].map((id) => keys.job(topic.topicId, id)),
    );
    const requestKeys = requests.flatMap(({ key }) => key ?? []);
    const [found] = await Promise.all([
      rows.read<JobRow>([...dueKeys, ...requestedKeys, ...requestKeys], (key) => dueKeys.has(key)),
      ...due.map(([{ sender }]) => sender.prepare()),
    ]);
    const workingSet = { nowMs: this.#nowMs, jobs: found };
    const latest = new Map(requestKeys.map((key) => [key, found.get(key)?.fields as RequestRow | undefined]));
    const responses = requests.map((request) => this.#apply(rows, workingSet, request, latest));
    const claimed = new Map(due.map(([jobs, timers]) => [jobs, this.#claim(rows, workingSet, jobs, timers)]));
    for (const jobs of this.#topics.values()) {
      jobs.putReplacement(workingSet.nowMs);
      if (jobs.sending !== undefined || claimed.get(jobs)?.length) continue;
      jobs.deleteSendingRow(workingSet.nowMs);
      if (jobs.count === 0 && routeOf(this.#ports, jobs.topic) === undefined) {
        this.#topics.delete(jobs.topic.topicId);
        this.#putTopics(rows, workingSet);
      }
    }
    this.#stop.signal.throwIfAborted();
    await rows.store();
    for (const [jobs, batches] of claimed) if (batches.length > 0) this.#send(jobs, batches);
    for (const [index, { respond }] of requests.entries()) respond(responses[index]);
  }

  /** Returns the due jobs that are to be sent or postponed, and pauses the others. */
  async #admit(jobs: TopicJobs, due: readonly Timer[]): Promise<readonly DueTimer[]> {
    const admitted = new Map<Timer, DueTimer>();
    const admitting = [...Map.groupBy(due, ({ author }) => author)].map(async ([author, timers]) => {
      const { count, reason = '' } = await this.#permit(jobs, author, timers);
      let room = count === timers.length ? 0 : this.#pausedCountMax - this.#pausedCount;
      for (const [index, timer] of timers.entries()) {
        if (index < count) admitted.set(timer, timer);
        else if (!jobs.paused.has(timer) && room-- <= 0) admitted.set(timer, { ...timer, isPostponed: true });
        else if (jobs.pause(timer, reason, this.#nowMs)) this.#ports.metrics.counter('pauses').add();
      }
    });
    await Promise.all(admitting);
    return due.flatMap((timer) => admitted.get(timer) ?? []);
  }

  get #pausedCount(): number {
    return [...this.#topics.values()].reduce((sum, { paused }) => sum + paused.count, 0);
  }

  /**
   * Asks how many of an author's due jobs may run. Jobs without an author run only once, and were checked and charged when they
   * were scheduled. The jobs of a deleted topic need no check either, because they are only removed.
   */
  async #permit({ topic, paused }: TopicJobs, author: string | undefined, timers: readonly Timer[]): Promise<RunPermit> {
    if (author === undefined || routeOf(this.#ports, topic) === undefined) return { count: timers.length };
    const runs = timers.map((timer) => ({ id: timer.id, size: timer.size, isPaused: paused.has(timer) }));
    const waiting = runs.length === 0 ? undefined : paused.authors.get(author);
    // `waitReason` is why this author's jobs are paused, if they are. It is left out once the author is in `resuming`, the set of
    // paused authors that have been found able to write again.
    const waitReason = waiting === undefined || paused.resuming.has(waiting) ? undefined : waiting.reason;
    return this.#ports.permitRuns({ topic: topic.name, author, runs, waitReason });
  }

  /**
   * Asks in rounds whether the authors of paused jobs may write again. Authors may share a quota, so the one that has waited
   * longest is asked first.
   */
  async #recheckPaused(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await sleep(this.#ports.clock, recheck.betweenRoundsMs, signal);
      const all = [...this.#topics.values()].flatMap((jobs) =>
        Array.from(jobs.paused.authors.values(), (each) => ({ jobs, each, first: each.timers.keys().next().value ?? 0n })),
      );
      for (const { jobs, each } of all.sort((a, b) => Number(a.first - b.first))) {
        if (signal.aborted) return;
        const { reason } = await this.#permit(jobs, each.author, []);
        jobs.paused.update(each.author, reason);
        if (reason === undefined) this.#wakeUp.resolve();
        await sleep(this.#ports.clock, recheck.betweenAuthorsMs, signal);
      }
    }
  }

  #takeRequests(): readonly Request[] {
    let [count, size] = [0, 0];
    while (count < this.#requests.length && size < iterationSize) size += this.#requests[count++]?.size ?? 0;
    this.#waitingSize -= size;
    return this.#requests.splice(0, count);
  }

  #takeDue(): readonly (readonly [TopicJobs, readonly Timer[]])[] {
    const due: [TopicJobs, readonly Timer[]][] = [];
    let size = 0;
    for (const jobs of [...this.#topics.values()]) {
      const timers = size < iterationSize ? jobs.due(routeOf(this.#ports, jobs.topic), this.#nowMs) : [];
      if (timers.length === 0) continue;
      due.push([jobs, timers]);
      size += timers.reduce((sum, timer) => sum + jobSize + timer.size, 0);
      this.#topics.delete(jobs.topic.topicId);
      this.#topics.set(jobs.topic.topicId, jobs);
    }
    return due;
  }

  /**
   * Applies one request, and returns its response, or `undefined` if a later request of its client has been applied. `latest` has
   * the `request` row of each client in this iteration, by which a repeated request gets its earlier response.
   */
  #apply(rows: Rows, workingSet: WorkingSet, { topic, change, key }: Request, latest: Map<string, RequestRow | undefined>) {
    const { requestId, sequence = 0 } = change;
    const stored = key === undefined ? undefined : latest.get(key);
    if (stored !== undefined && stored.sequence > sequence) return undefined;
    const earlier = stored?.sequence === sequence ? stored : undefined;
    const known = this.#topics.get(topic.topicId);
    const jobs = known ?? this.#addTopic(rows, topic);
    if (known === undefined) this.#putTopics(rows, workingSet);
    const step = <T>(result: T) => {
      jobs.endBatchIfFull(workingSet.nowMs);
      return result;
    };
    const [request, scheduled] = [requestId && `${requestId}/${sequence}`, new Map(earlier?.jobs)];
    const row: RequestRow = {
      sequence,
      jobs: change.jobs.map((job) => [job.id, scheduled.get(job.id) ?? step(jobs.schedule(workingSet, job, request))]),
      cancelled: earlier?.cancelled ?? change.cancel.filter((id) => step(jobs.cancel(workingSet, id, request))),
    };
    jobs.putTopicRow(workingSet.nowMs);
    if (key !== undefined && earlier === undefined) {
      latest.set(key, row);
      rows.put(key, row, null, workingSet.nowMs);
    }
    const cancelled = new Set(row.cancelled);
    return { jobs: row.jobs.map(([, result]) => result), cancelled: change.cancel.map((id) => cancelled.has(id)) };
  }

  #claim(rows: Rows, workingSet: WorkingSet, jobs: TopicJobs, timers: readonly DueTimer[]): readonly OutgoingBatch[] {
    rows.endBatch();
    const batches = jobs.claim(workingSet, timers, routeOf(this.#ports, jobs.topic));
    jobs.putTopicRow(workingSet.nowMs);
    return batches;
  }

  #putTopics(rows: Rows, { nowMs }: WorkingSet): void {
    rows.put(
      keys.topics,
      [...this.#topics.values()].map(({ topic }) => topic),
      '',
      nowMs,
    );
  }

  #send(jobs: TopicJobs, batches: readonly OutgoingBatch[]): void {
    // If a batch is rejected, its records are retried in batches of one. Those wait in `replacement` until the scheduler's next
    // iteration has stored them as the batches in flight, and only then are they sent.
    const replace = (others: readonly OutgoingBatch[]) => {
      jobs.replacement = others;
      return this.#nextIteration();
    };
    const onEnded = () => {
      jobs.sending = undefined;
      this.#wakeUp.resolve();
    };
    jobs.sending = jobs.sender.send(batches, replace).then(onEnded, (error) => this.stop(error));
  }

  /** Returns how long the loop may sleep before its next iteration. Also updates the gauges. */
  #sleepMs(): number {
    const { metrics } = this.#ports;
    const nowMs = this.#nowMs;
    let [count, earliestMs, nextMs] = [0, nowMs, nowMs + sleepMsMax];
    for (const jobs of this.#topics.values()) {
      const [first] = jobs.timers.loaded;
      count += jobs.count;
      // Paused authors that may write again have jobs to try at once.
      if (jobs.sending === undefined && jobs.paused.resuming.size > 0) nextMs = nowMs;
      if (first === undefined) continue;
      const dueMs = routeOf(this.#ports, jobs.topic) === undefined ? nowMs : timeOf(first.position);
      earliestMs = Math.min(earliestMs, dueMs);
      if (jobs.sending === undefined) nextMs = Math.min(nextMs, dueMs);
    }
    metrics.gauge('jobs').set(count);
    metrics.gauge('paused').set(this.#pausedCount);
    metrics.gauge('overdue').set((nowMs - earliestMs) / 1000);
    return Math.max(0, nextMs - nowMs);
  }
}
