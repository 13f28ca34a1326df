// The admin API's handlers that schedule, cancel and list jobs. A job is a record that the cluster appends to a topic later, once
// or at an interval (docs/internals/scheduler.md). The handlers validate a request, pass it to the scheduler service, which
// stores the jobs, and write the audit log.
//
// A repeating job is stored with its author, the identity of the client that scheduled it, because each run needs that client's
// permissions. A visitor is the holder of a limited token, typically a web page. It may not use jobs at all.

import { bufferOf } from '@millrace/common/bytes';
import { failed, ok, type Result } from '@millrace/common/result';
import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import { jobTooLarge, scheduleLimits } from '@millrace/protocol/admin/schedule';
import type { Failure } from '@millrace/protocol/errors';
import { isInternalTopic, scheduleTopic } from '@millrace/protocol/internal-topics';
import { batchOf } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../../model/ports.js';
import type { NewJob, SchedulerService } from '../../../model/schedule.js';
import { remoteService } from '../../../model/services.js';
import { auditJobs, authorOf } from '../../operations/job-authors.js';
import { parseRecord } from '../new-records.js';
import { errorJson } from '../responses.js';
import { type AdminContext, type AdminHandlers, invalid, mapped } from './handler.js';

type RequestedJob = NonNullable<AdminRequest<'changeSchedule'>['jobs']>[number];

const { idsMax, idLengthMax, sizeMax } = scheduleLimits;
const tooLarge: Failure = { error: 'batch-too-large', message: jobTooLarge };
/**
 * Visitors are refused for two reasons. A repeating job would keep writing beyond the visitor's limits, and after its token was
 * revoked. And all clients share a topic's job IDs, so one visitor could replace or cancel another's job.
 */
const notForVisitors: Failure = {
  error: 'topic-authorization-failed',
  message: 'a visitor cannot use scheduled jobs; ask a backend to',
};
const needsLogin: Failure = {
  error: 'topic-authorization-failed',
  message: 'a repeating job needs a login, because it runs with the permissions of its author; log in, or schedule single jobs',
};

const isVisitor = ({ access }: AdminContext) => access.requester.principal.visitor !== undefined;

const scheduler = ({ operations }: AdminContext) => remoteService<SchedulerService>(operations.services, 'scheduler');
const base64 = (bytes: Uint8Array | null) => bytes && bufferOf(bytes).toString('base64');

/**
 * Validates a job, and converts it to the form that the scheduler stores. The record is checked as if it were produced now,
 * because once the job is due, the client can no longer be told that the topic rejects it.
 */
async function checkJob(context: AdminContext, topic: TopicRoute, job: RequestedJob): Promise<Result<NewJob, Failure>> {
  const { operations, caller, access, transport } = context;
  const { atMs, delayMs, everyMs } = job;
  // Only a caller inside this process may name the author. A restore from a backup does, to keep the original one.
  const restored = transport.isInProcess ? job.author : undefined;
  if (everyMs !== undefined && access.isEnforced && (restored ?? caller.login) === undefined) return failed(needsLogin);
  const author = everyMs === undefined ? undefined : (restored ?? authorOf(operations, caller, access, topic.name));
  if (atMs === undefined ? (delayMs ?? everyMs) === undefined : delayMs !== undefined)
    return invalid('a job needs a time, a delay or an interval, and cannot have both a time and a delay');
  if ('timestamp' in job.record) return invalid('a job cannot have a timestamp; it gets the time at which it is sent');
  const parsed = parseRecord(job.record, Math.floor(operations.clock.wallMs()));
  if (!parsed.ok) return invalid(parsed.error);
  const { record, partition } = parsed.value;
  const { key, value, headers = [] } = record;
  const home = partition ?? (key === null ? 0 : partitionOfKey(key, topic.partitions.length));
  const failure = await operations.produce.check(topic, home, batchOf([record]));
  if (failure !== undefined) return failed(failure);
  const pairs = headers.map((header) => [bufferOf(header.name).toString(), base64(header.value)] as const);
  const stored = { key: base64(key), value: base64(value), headers: pairs, partition };
  // A restore sends the record in its stored form, with base64, so that form too must fit in a request.
  return Buffer.byteLength(JSON.stringify(stored)) > sizeMax ? failed(tooLarge) : ok({ ...job, record: stored, author });
}

export const scheduleHandlers = {
  async changeSchedule({ topic: name, jobs = [], cancel = [], requestId, sequence }, context) {
    if (isVisitor(context)) return failed(notForVisitors);
    if (isInternalTopic(name)) return failed({ error: 'invalid-topic', message: `${name} is an internal topic` });
    const topic = context.operations.routing.topic(name);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    const ids = [...jobs.map(({ id }) => id), ...cancel];
    if (ids.length > idsMax || new Set(ids).size < ids.length)
      return invalid(`a request may name at most ${idsMax} IDs, each of them once`);
    if (ids.some((id) => id.length > idLengthMax || /\p{Surrogate}/u.test(id)))
      return invalid(`an ID may have ${idLengthMax} UTF-16 code units, and no unpaired surrogate`);
    const checked = await Promise.all(jobs.map((job) => checkJob(context, topic, job)));
    const change = { requestId, sequence, jobs: checked.flatMap((job) => (job.ok ? [job.value] : [])), cancel };
    const changed = await scheduler(context).change({ name, topicId: topic.topicId }, change);
    const audit = (kind: `${string}-jobs`, some: readonly string[]) =>
      auditJobs(context.access, kind, { topic: name }, some, changed.ok ? undefined : changed.error.error);
    const idsOf = (repeats: boolean) =>
      change.jobs.filter(({ author }) => repeats === (author !== undefined)).map(({ id }) => id);
    audit('schedule-jobs', idsOf(false));
    audit('schedule-repeating-jobs', idsOf(true));
    // Only the IDs that were really cancelled are audited. Cancelling costs no quota, so unknown IDs could flood the audit log.
    audit('cancel-jobs', changed.ok ? cancel.filter((_, index) => changed.value.cancelled[index]) : cancel);
    return mapped(changed, ({ jobs: stored, cancelled }) => {
      // The scheduler saw only the valid jobs. Merge its results with the errors of the others, in the request's order.
      let next = 0;
      return { jobs: checked.map((job) => (job.ok ? { ...stored[next++] } : { error: errorJson(job.error) })), cancelled };
    });
  },
  describeSchedule({ topic: name }, context) {
    if (isVisitor(context)) return failed(notForVisitors);
    const { routing } = context.operations;
    const topic = routing.topic(name);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    if (routing.topic(scheduleTopic) === undefined) return ok({ count: 0, next: [] });
    return scheduler(context).describe({ name, topicId: topic.topicId });
  },
} satisfies Partial<AdminHandlers>;
