// Declares the admin API of scheduled jobs. A *job* is a record that the cluster stores now and appends to its topic later,
// either once or at an interval (docs/internals/scheduler.md). The SDK's `schedule` and `cancel` send `changeSchedule`.
//
// This file has no logic. The broker validates and authorizes requests by these declarations, and `npm run generate` makes the
// clients' types from them. schema.ts explains the fields of an operation, and the handlers are in
// ts/gateway/http/admin/schedule.ts.
//
// A repeating job writes with the permissions and quota of its *author*, the client that scheduled it last. It is *paused* while
// the author may not write. A restore from a backup passes `author`, so that a job keeps its original one.

import { actions } from '../../security/actions.js';
import * as is from './schema.js';

/** The latest due time, in the year 2286. It must fit in the 44 bits that the scheduler's record keys have for a time. */
const timeMax = 9_999_999_999_999;
const delayMax = 3_000_000_000_000;
const jobId = is.string('Unique within the topic', { minLength: 1, maxLength: 256 });
const ofTopic = { parameters: { topic: is.topicName }, errors: { 404: 'The topic does not exist' }, timeoutMs: 30_000 };

/** `record` is as in a request that produces records, but has no timestamp. */
const job = is.object({
  id: jobId,
  record: is.anyObject,
  atMs: is.optional(is.between(0, timeMax, 'When the job is due, in milliseconds since the Unix epoch')),
  delayMs: is.optional(is.between(0, delayMax, 'In place of atMs: how long after the request the job is due')),
  everyMs: is.optional(is.between(10, delayMax, 'Repeats the job at this interval, which is also the default delay')),
  author: is.optional(is.string("Only for the node's own restores. The author of any other job is the caller")),
});

export const scheduleOperations: is.AdminOperations = {
  changeSchedule: {
    ...ofTopic,
    // `requestId` and `sequence` let the broker refuse a delayed copy, so the request needs no deadline.
    mayArriveLate: true,
    route: 'POST /api/v1/topics/{topic}/schedule',
    summary: 'Schedule records to be appended to a topic later, or cancel them',
    access: ({ topic = '' }) => [actions.produce(topic)],
    isForApplications: true,
    isRepeatable: true,
    quota: 'producer_byte_rate',
    // A request that only cancels is exempt from the quota, so that a client can cancel the job that uses up its quota.
    isFree: ({ jobs = [] }) => Array.isArray(jobs) && jobs.length === 0,
    body: is.object({
      jobs: is.optional(is.array(job, 'A request may name 1,000 IDs, each of them once')),
      cancel: is.optional(is.array(jobId)),
      requestId: is.optional(
        is.string('A request that is sent again with this ID gets the same response', { minLength: 1, maxLength: 32 }),
      ),
      sequence: is.optional(
        is.between(
          0,
          Number.MAX_SAFE_INTEGER,
          'Numbers the requests that share a requestId. One that arrives after a higher one is refused',
        ),
      ),
    }),
    response: is.object({
      jobs: is.array(
        is.object({
          atMs: is.optional(is.integer('When the job is due, or was. Absent with an error')),
          isNew: is.optional(is.boolean('False if an identical repeating job with this ID exists, which keeps its time')),
          error: is.optional(is.failure),
        }),
      ),
      cancelled: is.array(is.boolean(), 'False for a job that is unknown, or has already been sent'),
    }),
  },
  describeSchedule: {
    ...ofTopic,
    route: 'GET /api/v1/topics/{topic}/schedule',
    summary: "Count a topic's scheduled jobs, and list the next ones",
    access: ({ topic = '' }) => [actions.consume(topic)],
    isForApplications: true,
    response: is.named('Schedule', {
      count: is.integer(),
      pausedCount: is.optional(is.integer('How many of them are paused, if any')),
      next: is.array(
        is.object({ id: is.string(), atMs: is.integer(), paused: is.optional(is.string('Why the job is paused')) }),
        'Up to 100 jobs: the paused ones, and then the others, the earliest first',
      ),
      problem: is.optional(is.string('Why due jobs cannot be appended to the topic')),
    }),
  },
};
