// Implements `client.schedule` and `client.cancel`. A *job* is a record that the cluster stores now and appends to its topic
// later, either once or at an interval. The cluster's scheduler keeps the time, so the client need not stay connected
// (docs/internals/scheduler.md).
//
// This file validates each call, and batches the calls of one topic into `changeSchedule` admin requests. A request may name each
// job ID only once. Say the application schedules `a` and `b`, and then cancels `a`, without awaiting in between. The first
// request schedules both jobs. The second cancels `a`, and is sent when the first has its response.

import { latin1Of } from '@millrace/common/bytes';
import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import { jobTooLarge, scheduleLimits } from '@millrace/protocol/admin/schedule';
import { errorOf, namingTopic } from '../../admin/errors.js';
import type { Admin } from '../../admin/methods.js';
import { aCount, aFunction, checkArgument, checkOptions, checkTopicName, rule, type Shape } from '../arguments.js';
import { type Context, withRetries } from '../context.js';
import { errorForName, invalidArgument, type MillraceError } from '../errors.js';
import { randomId } from '../random-id.js';
import { topicWaitMs } from '../recent-topics.js';
import {
  checkRecord,
  headerPairs,
  headersOf,
  type KeyRequirement,
  type RecordFields,
  serialize,
  serializeKey,
  serializeValue,
} from '../record.js';
import type { Bytes, Serializer } from '../serde.js';
import type { Topic } from '../topic.js';
import { findOrCreate } from '../topic-creation.js';

export type ScheduledRecord<Value = Bytes, T = string> = Omit<RecordFields<Bytes, Value, T>, 'timestamp' | 'ifOffset'> &
  KeyRequirement<T>;

export interface ScheduleOptions<Value = Bytes> {
  /**
   * Names the job within its topic. Another call with this ID replaces the job, and its delay starts anew. The exception is a
   * repeating job that is scheduled again unchanged: it keeps its next due time. Default: a random ID.
   */
  readonly id?: string | undefined;
  /** When the job is due, by the cluster's clock: a Date, or milliseconds since the Unix epoch. */
  readonly at?: Date | number | undefined;
  readonly delayMs?: number | undefined;
  /**
   * Repeats the job until it is cancelled. Without `at` or `delayMs`, it is first due after one interval. Each run needs the
   * permission and the producer quota of the client that scheduled it last, and the job pauses without them.
   */
  readonly everyMs?: number | undefined;
  readonly valueSerializer?: Serializer<Value>;
}

export interface ScheduledJob {
  readonly id: string;
  /** When the job is due, or was, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** False if the same repeating job was scheduled before, and keeps its time. */
  readonly isNew: boolean;
}

type Job = NonNullable<AdminRequest<'changeSchedule'>['jobs']>[number];

/** A `schedule` or `cancel` call that waits for its response. `size` estimates its bytes in the request. */
interface Call {
  readonly id: string;
  /** Absent for `cancel`. */
  readonly job?: Job;
  readonly size: number;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

const { idsMax, idLengthMax, sizeMax } = scheduleLimits;

const between = (min: number, max: number) =>
  rule(`a number from ${min} to ${max}`, (value) => typeof value === 'number' && value >= min && value <= max);
/** A time in milliseconds since the Unix epoch. A number below 1e11 (the year 1973) is most likely in seconds by mistake. */
const aTime = between(1e11, 9_999_999_999_999);
const anId = rule(
  `a string of 1 to ${idLengthMax} characters`,
  (value) => typeof value === 'string' && /^\P{Surrogate}+$/u.test(value) && value.length <= idLengthMax,
);
const scheduleShape: Shape<ScheduleOptions<never>> = {
  id: anId,
  at: rule('a valid Date after 1973, or milliseconds (not seconds) since the Unix epoch', (value) =>
    aTime.test(value instanceof Date ? Number(value) : value),
  ),
  delayMs: between(0, 3e12),
  everyMs: between(10, 3e12),
  valueSerializer: aFunction,
};

const base64 = (bytes: Uint8Array | null) => bytes && btoa(latin1Of(bytes));
const rounded = (time: Date | number | undefined) => (time === undefined ? undefined : Math.ceil(Number(time)));

/** Batches `schedule` and `cancel` calls into requests. Each topic has one request in flight, so its calls apply in order. */
export class Schedules {
  readonly #context: Context;
  readonly #admin: Admin;
  /** For each topic with unfinished calls: those that are not sent yet, and a promise that resolves when all have ended. */
  readonly #topics = new Map<string, { readonly calls: Call[]; readonly sent: Promise<void> }>();
  /**
   * All requests of this client have this ID and a rising sequence number. The node can thus refuse a delayed copy of a request
   * that arrives after a later request.
   */
  readonly #requestId = randomId().slice(0, 16);
  #sequence = 0;

  constructor(context: Context, admin: Admin) {
    this.#context = context;
    this.#admin = admin;
  }

  schedule(record: ScheduledRecord<unknown, Topic>, options: ScheduleOptions<never>): Promise<ScheduledJob> {
    checkRecord('schedule', record);
    checkOptions('schedule', options, scheduleShape);
    const { id = randomId(), at, delayMs, everyMs } = options;
    const { topic, partition } = record;
    const name = checkTopicName('schedule', topic);
    if ('timestamp' in record || 'ifOffset' in record)
      throw invalidArgument('schedule: a job cannot have a timestamp or ifOffset');
    if (at === undefined ? (delayMs ?? everyMs) === undefined : delayMs !== undefined)
      throw invalidArgument('schedule: give at, delayMs or everyMs, but not both at and delayMs');
    if (partition !== undefined) checkArgument('schedule', 'partition', partition, aCount);
    const pairs = this.#context.tracing?.create(name, headerPairs(record.headers)) ?? headerPairs(record.headers);
    const headers = Object.fromEntries(headersOf(pairs).map(({ value }, index) => [pairs[index]?.[0], base64(value)]));
    if (Object.keys(headers).length < pairs.length) throw invalidArgument('schedule: two headers have the same name');
    const [key, value] = [
      serialize(serializeKey, record.key, name),
      serializeValue(topic, record.value, options.valueSerializer),
    ];
    const encoded = { encoding: 'base64', key: base64(key), value: base64(value), headers, partition };
    const job = { id, record: encoded, atMs: rounded(at), delayMs: rounded(delayMs), everyMs: rounded(everyMs) };
    const size = JSON.stringify(job).length + 2 * id.length;
    if (size > sizeMax) throw errorForName('batch-too-large', jobTooLarge);
    return new Promise((resolve, reject) => this.#enqueue(topic, name, { id, job, size, resolve, reject }));
  }

  cancel(topic: Topic, id: string): Promise<boolean> {
    const name = checkTopicName('cancel', topic);
    checkArgument('cancel', 'the id', id, anId);
    return new Promise((resolve, reject) => this.#enqueue(topic, name, { id, size: 6 * id.length + 3, resolve, reject }));
  }

  /** Waits for the calls that have been made. */
  async close(): Promise<void> {
    await Promise.all([...this.#topics.values()].map(({ sent }) => sent));
  }

  #enqueue(topic: Topic, name: string, call: Call): void {
    const calls = this.#topics.get(name)?.calls ?? [];
    calls.push(call);
    if (!this.#topics.has(name))
      this.#topics.set(name, { calls, sent: Promise.resolve().then(() => this.#sendAll(topic, name, calls)) });
  }

  async #sendAll(topic: Topic, name: string, calls: Call[]): Promise<void> {
    while (calls.length > 0) {
      const ids = new Set<string>();
      let size = 0;
      for (const call of calls) {
        size += call.size;
        if (ids.has(call.id) || ids.size === idsMax || size > sizeMax) break;
        ids.add(call.id);
      }
      const sent = calls.splice(0, ids.size);
      await this.#send(topic, name, sent).catch((error: MillraceError) => {
        // A retriable error gets here only after retries for the whole timeout. The calls that are queued behind the request have
        // been waiting through the same outage, so they fail too.
        for (const { reject } of error.retriable ? [...sent, ...calls.splice(0)] : sent) reject(error);
      });
    }
    this.#topics.delete(name);
  }

  async #send(topic: Topic, name: string, calls: readonly Call[]): Promise<void> {
    const [scheduled, cancelled] = [calls.filter(({ job }) => job), calls.filter(({ job }) => !job)];
    const change = {
      topic: name,
      jobs: scheduled.map(({ job }) => job as Job),
      cancel: cancelled.map(({ id }) => id),
      requestId: this.#requestId,
      sequence: this.#sequence++,
    };
    const send = () => this.#admin.changeSchedule(change);
    const response = await send().catch((error: MillraceError) => {
      if (error.code !== 'unknown-topic' || scheduled.length === 0) throw error;
      return withRetries(this.#context, topicWaitMs, (remainingMs) => findOrCreate(this.#context, topic, remainingMs).then(send));
    });
    for (const [index, { id, resolve, reject }] of scheduled.entries()) {
      const { atMs: at, isNew, error } = response.jobs[index] ?? {};
      if (error === undefined) resolve({ id, at, isNew });
      else reject(namingTopic(errorOf(error), name));
    }
    for (const [index, { resolve }] of cancelled.entries()) resolve(response.cancelled[index]);
  }
}
