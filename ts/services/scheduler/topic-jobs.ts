// Translates what happens to one topic's jobs (schedule, cancel, pause, claim) into changes of their rows. A job is a record that
// the scheduler appends to the topic later, once or at an interval. A row is the latest record of a key in the scheduler's own
// topic (rows.ts). Each job has a `job` row and a timer, a row that says when it is due.
//
// A repeating job's author is the client that scheduled it. The job is paused while its author may not write (paused.ts).
//
// To claim a due job is to commit to sending it. Say a job that repeats each minute is due at 13:00. `claim` deletes its timer,
// adds one for 13:01, and puts its record into the `sending` row. These changes are in one batch, so a failover cannot separate
// them. A single job is deleted instead of getting a new timer.
//
// The methods change memory at once, and only buffer the rows. The loop in scheduler.ts stores them before it responds or sends.
// See docs/internals/scheduler.md.

import { hash } from 'node:crypto';
import type { TopicRoute } from '../../model/ports.js';
import type { JobRecord, JobTopic, NewJob } from '../../model/schedule.js';
import { PausedJobs } from './paused.js';
import { type JobRow, keys, type Row, type Rows, type TopicRow } from './rows.js';
import type { OutgoingBatch, Sender } from './sender.js';
import { endPosition, hexOf, parseHex, positionOf, type Timer, Timers, timeOf } from './timers.js';

/**
 * The job rows that were read for one group of decisions, and the time at which those are made. Each change is also written to
 * `jobs`, so later decisions see it before it is stored.
 */
export interface WorkingSet {
  readonly nowMs: number;
  readonly jobs: Map<string, Row<JobRow>>;
}

export interface DueTimer extends Timer {
  /** Set for a repeating job that may not run now, and for which there is no room among the paused ones. */
  readonly isPostponed?: true;
}

/**
 * The batches that are being appended to the topic, and the IDs of the repeating jobs in them. A new scheduler sends them again.
 */
export interface SendingRow {
  readonly batches: readonly OutgoingBatch[];
  readonly repeatIds: readonly string[];
}

/** If a repeating job's first time is further in the past than this, that run is skipped, and it starts with its next repeat. */
const lateMsMax = 60_000;
/** A repeating job that may not run, and for which there is no room among the paused ones, skips its runs for this long. */
const postponedMs = 600_000;
/** The most jobs, and bytes, that one claim takes. */
const claim = { countMax: 500, sizeMax: 512 << 10 };
const batchHeaderSize = 61;
/** Tracing headers differ between two calls that schedule the same job, so `digestOf` ignores them. */
const traceHeaders = ['traceparent', 'tracestate', 'baggage'];

/** Decides what changes in the rows of one topic's jobs. It changes its memory at once, before the rows are stored. */
export class TopicJobs {
  readonly topic: JobTopic;
  readonly sender: Sender;
  readonly paused: PausedJobs;
  /** Set while claimed jobs are being sent. */
  sending: Promise<void> | undefined;
  /** The IDs of the repeating jobs in the batches in flight. Cancelling one of them waits until those batches are stored. */
  repeatIds: readonly string[] = [];
  /** Single-record retries of a rejected batch. The next iteration stores them as the `sending` row, before they are sent. */
  replacement: readonly OutgoingBatch[] | undefined;
  readonly #rows: Rows;
  #timers: Timers;
  #count: number;
  #isChanged = false;
  #hasSendingRow: boolean;

  constructor(topic: JobTopic, rows: Rows, sender: Sender, stored?: TopicRow, hasSendingRow = false) {
    this.topic = topic;
    this.sender = sender;
    this.paused = new PausedJobs(stored !== undefined);
    this.#rows = rows;
    this.#count = stored?.count ?? 0;
    this.#timers = new Timers(stored === undefined ? endPosition : parseHex(stored.from));
    this.#hasSendingRow = hasSendingRow;
  }

  get count(): number {
    return this.#count;
  }

  get timers(): Timers {
    return this.#timers;
  }

  /**
   * Returns the timers for the next `claim`, or none while a send is in flight. `route` is undefined if the topic has been
   * deleted. All its timers then count as due, so that its jobs are removed.
   */
  due(route: TopicRoute | undefined, nowMs: number): readonly Timer[] {
    const due: Timer[] = [];
    let sizeLeft = Math.min(claim.sizeMax, route?.batchSizeMax ?? claim.sizeMax) - batchHeaderSize;
    for (const timer of this.sending === undefined ? this.#dueAt(route === undefined ? Infinity : nowMs) : []) {
      sizeLeft -= timer.size + (timer.author?.length ?? 0);
      if (due.length === claim.countMax || (sizeLeft < 0 && due.length > 0)) break;
      due.push(timer);
    }
    return due;
  }

  *#dueAt(nowMs: number): Generator<Timer> {
    for (const { timers } of this.paused.resuming) yield* timers.values();
    for (const timer of this.#timers.loaded) {
      if (timeOf(timer.position) > nowMs) return;
      yield timer;
    }
  }

  /** Replaces the job's `due` row by a `paused` row. Returns false if the job was paused already. */
  pause(timer: Timer, reason: string, nowMs: number): boolean {
    const isNew = !this.paused.has(timer);
    this.paused.add(timer, reason);
    if (!isNew) return false;
    this.#timers.remove(timer.position);
    this.#rows.putTimer('due', this.topic.topicId, timer.position, undefined, nowMs);
    this.#rows.putTimer('paused', this.topic.topicId, timer.position, timer, nowMs);
    if (this.#rows.isBatchFull) this.#rows.endBatch();
    return true;
  }

  async loadPaused(): Promise<void> {
    const { stored } = this.paused;
    await stored.load((from, until) => this.#rows.readTimers('paused', this.topic.topicId, from, until));
    for (const timer of [...stored.loaded]) {
      stored.remove(timer.position);
      this.paused.add(timer);
    }
  }

  /** Adds or replaces a job. An identical repeating job keeps its time, so every instance of an application may schedule it. */
  schedule(workingSet: WorkingSet, job: NewJob, request: string | undefined) {
    const { id, record, atMs, everyMs, author } = job;
    const { nowMs } = workingSet;
    const digest = everyMs === undefined ? undefined : digestOf(job);
    const old = this.#find(workingSet, id);
    // This request has already stored the job, and is being repeated.
    if (old !== undefined && request !== undefined && old.fields.request === request)
      return { atMs: dueMsOf(old.fields), isNew: true };
    if (old?.isDeleted === false && digest !== undefined && old.fields.hash === digest) {
      // If another client schedules the identical job, that client becomes its author, and the due time stays.
      if (old.fields.author !== author) {
        this.#removeTimer(old.fields, nowMs);
        this.#add(workingSet, id, { ...old.fields, author }, JSON.stringify(record), dueMsOf(old.fields));
      }
      return { atMs: dueMsOf(old.fields), isNew: false };
    }
    if (old?.isDeleted === false) this.#removeTimer(old.fields, nowMs);
    const delayMs = atMs === undefined ? (job.delayMs ?? everyMs) : undefined;
    const firstMs = atMs ?? afterDelay(nowMs, delayMs ?? 0);
    const repeatMs = everyMs === undefined ? nowMs : nextRepeat(firstMs, everyMs, nowMs);
    const dueMs = firstMs >= nowMs - lateMsMax ? firstMs : repeatMs;
    this.#add(workingSet, id, { atMs, delayMs, everyMs, author, hash: digest, request }, JSON.stringify(record), dueMs);
    return { atMs: dueMs, isNew: true };
  }

  cancel(workingSet: WorkingSet, id: string, given: string | undefined): boolean {
    // The prefix tells this request from the one that scheduled the job, because a caller may use the same ID for both.
    const request = given && `cancel ${given}`;
    const old = this.#find(workingSet, id);
    if (request !== undefined && old?.fields.request === request) return true;
    if (old === undefined || old.isDeleted) return false;
    this.#removeTimer(old.fields, workingSet.nowMs);
    this.#putJob(workingSet, id, { position: old.fields.position, request }, undefined);
    return true;
  }

  /**
   * Corrects a job whose row was written by a clock that was ahead. At a false 20:00, a job that repeats each second became due
   * at 20:00:01. At the true 12:00 it gets its next repeat instead, and a job with a delay waits for that again. Returns false if
   * the job's time does not depend on the clock.
   */
  correctTime(workingSet: WorkingSet, id: string): boolean {
    const { fields, value } = this.#find(workingSet, id) ?? {};
    if (fields === undefined || value === undefined) return false;
    const { atMs = 0, delayMs, everyMs } = fields;
    const repeatMs = everyMs && Math.max(atMs, nextRepeat(dueMsOf(fields), everyMs, workingSet.nowMs));
    const dueMs = delayMs === undefined ? repeatMs : afterDelay(workingSet.nowMs, delayMs);
    if (dueMs === undefined || dueMs >= dueMsOf(fields)) return false;
    this.#removeTimer(fields, workingSet.nowMs);
    this.#add(workingSet, id, fields, value, dueMs);
    return true;
  }

  /**
   * Deletes each due job, or moves it to its next time, and returns the batches to send. These runs can no longer be cancelled.
   */
  claim(workingSet: WorkingSet, due: readonly DueTimer[], route: TopicRoute | undefined): readonly OutgoingBatch[] {
    const { nowMs } = workingSet;
    const records: JobRecord[] = [];
    const repeatIds: string[] = [];
    for (const { id, position, isPostponed } of due) {
      const { fields, value } = this.#find(workingSet, id) ?? {};
      // A request of this iteration may have replaced or cancelled the job.
      if (fields?.position !== hexOf(position) || value === undefined) continue;
      if (!isPostponed) records.push(JSON.parse(value));
      if (!isPostponed && fields.everyMs !== undefined) repeatIds.push(id);
      this.#removeTimer(fields, nowMs);
      if (fields.everyMs === undefined || route === undefined) this.#putJob(workingSet, id, fields, undefined);
      else
        this.#add(
          workingSet,
          id,
          { ...fields, delayMs: undefined },
          value,
          nextRepeat(timeOf(position), fields.everyMs, nowMs + (isPostponed ? postponedMs : 0)),
        );
    }
    if (route === undefined || records.length === 0) return [];
    const batches = this.sender.batchesOf(records, route, nowMs);
    this.repeatIds = repeatIds;
    this.#putSendingRow(batches, nowMs);
    return batches;
  }

  putReplacement(nowMs: number): void {
    if (this.replacement !== undefined) this.#putSendingRow(this.replacement, nowMs);
    this.replacement = undefined;
  }

  #putSendingRow(batches: readonly OutgoingBatch[], nowMs: number): void {
    const row: SendingRow = { batches, repeatIds: this.repeatIds };
    this.#rows.put(keys.sending(this.topic.topicId), undefined, JSON.stringify(row), nowMs);
    this.#hasSendingRow = true;
  }

  /** Call this only while nothing is claimed or being sent. */
  deleteSendingRow(nowMs: number): void {
    if (this.#hasSendingRow) this.#rows.put(keys.sending(this.topic.topicId), undefined, null, nowMs);
    this.#hasSendingRow = false;
  }

  /** Call this only between the changes of two jobs, so that the rows of one job stay in one batch. */
  endBatchIfFull(nowMs: number): void {
    if (!this.#rows.isBatchFull) return;
    this.putTopicRow(nowMs);
    this.#rows.endBatch();
  }

  /** Writes the topic's job count and lowest position, if they have changed. Call it before a batch with such changes ends. */
  putTopicRow(nowMs: number): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    if (this.#count === 0) this.#timers = new Timers(endPosition);
    const row: TopicRow = { count: this.#count, from: hexOf(this.#timers.from) };
    this.#rows.put(keys.topic(this.topic.topicId), row, this.#count === 0 ? null : '', nowMs);
  }

  #find({ jobs }: WorkingSet, id: string): Row<JobRow> | undefined {
    return jobs.get(keys.job(this.topic.topicId, id));
  }

  #add(workingSet: WorkingSet, id: string, fields: Omit<JobRow, 'position'>, value: string, dueMs: number): void {
    const { author } = fields;
    const timer = { position: positionOf(dueMs, this.#rows.nextOffset), id, size: Buffer.byteLength(value), author };
    this.#putJob(workingSet, id, { ...fields, position: hexOf(timer.position) }, value);
    this.#rows.putTimer('due', this.topic.topicId, timer.position, timer, workingSet.nowMs);
    this.#timers.add(timer);
    this.#count += 1;
    this.#isChanged = true;
  }

  #removeTimer(job: JobRow, nowMs: number): void {
    const position = parseHex(job.position);
    const isPaused = this.paused.delete(position, job.author);
    // While paused jobs are still being loaded, a repeating job may have either kind of timer row, so both are deleted.
    const mayBePaused = isPaused || (job.author !== undefined && this.paused.stored.needsLoad);
    if (mayBePaused) this.#rows.putTimer('paused', this.topic.topicId, position, undefined, nowMs);
    if (!isPaused) this.#rows.putTimer('due', this.topic.topicId, position, undefined, nowMs);
    this.#timers.remove(position);
    this.#count -= 1;
    this.#isChanged = true;
  }

  #putJob({ jobs, nowMs }: WorkingSet, id: string, fields: JobRow, value: string | undefined): void {
    const key = keys.job(this.topic.topicId, id);
    jobs.set(key, { fields, isDeleted: value === undefined, timestamp: nowMs, value });
    this.#rows.put(key, fields, value ?? null, nowMs);
  }
}

function digestOf({ record, atMs, delayMs, everyMs }: NewJob): string {
  const headers = record.headers.filter(([name]) => !traceHeaders.includes(name));
  return hash('sha256', JSON.stringify([{ ...record, headers }, atMs, delayMs, everyMs]), 'base64').slice(0, 16);
}

const dueMsOf = ({ position }: JobRow) => timeOf(parseHex(position));

/** The clock is rounded down, so a delay needs one more millisecond. */
const afterDelay = (nowMs: number, delayMs: number) => nowMs + 1 + delayMs;

/** The first repeat after `nowMs`. Those that were missed in an outage are skipped. */
const nextRepeat = (dueMs: number, everyMs: number, nowMs: number) =>
  dueMs + everyMs * (Math.floor((nowMs - dueMs) / everyMs) + 1);
