import { hash } from 'node:crypto';
import type { TopicRoute } from '../../model/ports.js';
import type { JobRecord, JobTopic, NewJob } from '../../model/schedule.js';
import { PausedJobs } from './paused.js';
import { type JobRow, keys, type Row, type Rows, type TopicRow } from './rows.js';
import type { OutgoingBatch, Sender } from './sender.js';
import { endPosition, hexOf, parseHex, positionOf, type Timer, Timers, timeOf } from './timers.js';

/** The rows of the jobs that one turn concerns, with that turn's changes. */
export interface Turn {
  readonly nowMs: number;
  readonly jobs: Map<string, Row<JobRow>>;
}

export interface DueTimer extends Timer {
  /** Set for a repeating job that may not run now, and for which there is no room among the paused ones. */
  readonly isPostponed?: true;
}

export interface SendingRow {
  readonly batches: readonly OutgoingBatch[];
  readonly repeatIds: readonly string[];
}

/** How long an ID is remembered after its job was sent or cancelled. Less than the topic's `delete.retention.ms`. */
const rememberedMs = 3_600_000;
/** A job that repeats from a time further in the past starts with its next repeat. */
const lateMsMax = 60_000;
const postponedMs = 600_000;
const claim = { countMax: 500, sizeMax: 512 << 10 };
const batchHeaderSize = 61;
/** These differ between two calls that schedule the same job. */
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
  /** Single-record retries of a rejected batch. The next turn stores them as the `sending` row, before they are produced. */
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

  /** Returns the timers for the next `claim`. Those of a deleted topic are all due. */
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

  /** Returns false if the job was paused already. */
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

  schedule(turn: Turn, { id, record, atMs, delayMs, everyMs, author }: NewJob, requestId: string) {
    const { nowMs } = turn;
    const headers = record.headers.filter(([name]) => !traceHeaders.includes(name));
    const digest = hash('sha256', JSON.stringify([{ ...record, headers }, atMs, delayMs, everyMs]), 'base64').slice(0, 16);
    const old = this.#find(turn, id);
    const isResent = old?.fields.requestIds.includes(requestId) === true;
    if (old !== undefined && (isResent || old.fields.hash === digest)) {
      const keptMs = timeOf(parseHex(old.fields.position));
      // Another client takes the job over, and its time stays.
      if (!isResent && !old.isDeleted && old.fields.author !== author) {
        this.#removeTimer(old.fields, nowMs);
        this.#add(turn, id, { ...old.fields, author }, JSON.stringify(record), keptMs);
      }
      return { atMs: keptMs, isNew: isResent };
    }
    if (old?.isDeleted === false) this.#removeTimer(old.fields, nowMs);
    // The clock is rounded down, so a delay needs one more millisecond.
    const firstMs = atMs ?? nowMs + 1 + (delayMs ?? everyMs ?? 0);
    const repeatMs = everyMs === undefined ? nowMs : nextRepeat(firstMs, everyMs, nowMs);
    const dueMs = firstMs >= nowMs - lateMsMax ? firstMs : repeatMs;
    const fields = { everyMs, author, hash: digest, requestIds: requestIdsAfter(old, requestId) };
    this.#add(turn, id, fields, JSON.stringify(record), dueMs);
    return { atMs: dueMs, isNew: true };
  }

  cancel(turn: Turn, id: string, givenId: string): boolean {
    // A caller may use one request ID to schedule a job and to cancel it.
    const requestId = `cancel ${givenId}`;
    const old = this.#find(turn, id);
    if (old?.fields.requestIds.includes(requestId)) return true;
    if (old === undefined || old.isDeleted) return false;
    const { position } = old.fields;
    this.#removeTimer(old.fields, turn.nowMs);
    this.#putJob(turn, id, { position, requestIds: requestIdsAfter(old, requestId) }, undefined);
    return true;
  }

  /** Ends or advances the due jobs, and returns their batches. From then on, they cannot be cancelled. */
  claim(turn: Turn, due: readonly DueTimer[], route: TopicRoute | undefined): readonly OutgoingBatch[] {
    const { nowMs } = turn;
    const records: JobRecord[] = [];
    const repeatIds: string[] = [];
    for (const { id, position, isPostponed } of due) {
      const { fields, value } = this.#find(turn, id) ?? {};
      // A request of this turn may have replaced or cancelled the job.
      if (fields?.position !== hexOf(position) || value === undefined) continue;
      if (!isPostponed) records.push(JSON.parse(value));
      if (!isPostponed && fields.everyMs !== undefined) repeatIds.push(id);
      this.#removeTimer(fields, nowMs);
      if (fields.everyMs === undefined || route === undefined) this.#putJob(turn, id, fields, undefined);
      else
        this.#add(turn, id, fields, value, nextRepeat(timeOf(position), fields.everyMs, nowMs + (isPostponed ? postponedMs : 0)));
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

  /** Must be called before a batch with changes of this topic ends. */
  putTopicRow(nowMs: number): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    if (this.#count === 0) this.#timers = new Timers(endPosition);
    const row: TopicRow = { count: this.#count, from: hexOf(this.#timers.from) };
    this.#rows.put(keys.topic(this.topic.topicId), row, this.#count === 0 ? null : '', nowMs);
  }

  #find({ jobs, nowMs }: Turn, id: string): Row<JobRow> | undefined {
    const row = jobs.get(keys.job(this.topic.topicId, id));
    return row?.isDeleted && row.timestamp < nowMs - rememberedMs ? undefined : row;
  }

  #add(turn: Turn, id: string, fields: Omit<JobRow, 'position'>, value: string, dueMs: number): void {
    const { author } = fields;
    const timer = { position: positionOf(dueMs, this.#rows.nextOffset), id, size: Buffer.byteLength(value), author };
    this.#putJob(turn, id, { ...fields, position: hexOf(timer.position) }, value);
    this.#rows.putTimer('due', this.topic.topicId, timer.position, timer, turn.nowMs);
    this.#timers.add(timer);
    this.#count += 1;
    this.#isChanged = true;
  }

  #removeTimer(job: JobRow, nowMs: number): void {
    const position = parseHex(job.position);
    const isPaused = this.paused.delete(position, job.author);
    const mayBePaused = isPaused || (job.author !== undefined && this.paused.stored.needsLoad);
    if (mayBePaused) this.#rows.putTimer('paused', this.topic.topicId, position, undefined, nowMs);
    if (!isPaused) this.#rows.putTimer('due', this.topic.topicId, position, undefined, nowMs);
    this.#timers.remove(position);
    this.#count -= 1;
    this.#isChanged = true;
  }

  #putJob({ jobs, nowMs }: Turn, id: string, fields: JobRow, value: string | undefined): void {
    const key = keys.job(this.topic.topicId, id);
    jobs.set(key, { fields, isDeleted: value === undefined, timestamp: nowMs, value });
    this.#rows.put(key, fields, value ?? null, nowMs);
  }
}

const requestIdsAfter = (old: Row<JobRow> | undefined, requestId: string) => [
  ...(old?.fields.requestIds.slice(-3) ?? []),
  requestId,
];

/** The first repeat after `nowMs`. Those that were missed in an outage are skipped. */
const nextRepeat = (dueMs: number, everyMs: number, nowMs: number) =>
  dueMs + everyMs * (Math.floor((nowMs - dueMs) / everyMs) + 1);
