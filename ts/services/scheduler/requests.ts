// Lets the scheduler (scheduler.ts) recognize a client's request to schedule or cancel jobs that arrives twice, or too late. A
// job is a record that the scheduler appends to a topic at a later time.
//
// Say a client's link drops packets while it cancels job `a`. The client repeats that request at another node, and then schedules
// `a` anew. Seconds later, TCP delivers the first copy, which would cancel the new job.
//
// So a client numbers its requests, as an idempotent producer numbers its batches, and has one in flight for each topic. The
// scheduler stores the number and the response of each client's latest request, even if that changed nothing. A request with that
// number gets the same response, and one with a lower number is refused. Above, the cancellation is number 5 and the new job
// number 6, so the late copy is refused.
//
// This `RequestRow` is a record in the scheduler's compacted topic. It is written as a tombstone with its content in a header, so
// compaction removes it after `delete.retention.ms`, long after TCP has given up.

import { hash } from 'node:crypto';
import type { JobTopic, ScheduleChange } from '../../model/schedule.js';
import { keys } from './rows.js';

export interface RequestRow {
  readonly sequence: number;
  /**
   * The result of each job, by job ID and not by index. The node that receives a request leaves out the jobs that their topic
   * would reject, so two attempts can have different lists if the topic's configs change between them.
   */
  readonly jobs: readonly (readonly [id: string, result: { readonly atMs: number; readonly isNew: boolean }])[];
  /** The IDs of the jobs that were really cancelled. Cancelling costs no quota, so unknown IDs must not make the row larger. */
  readonly cancelled: readonly string[];
}

/**
 * Returns the key of the request's row, or undefined if it has no request ID. A client that numbers its requests has one request
 * ID and so one row for each topic. A caller without numbers may reuse an ID for different requests, such as to schedule a job
 * and to cancel it, so its key also depends on the job IDs.
 */
export function requestKeyOf({ topicId }: JobTopic, { requestId, sequence, jobs, cancel }: ScheduleChange): string | undefined {
  if (requestId === undefined) return undefined;
  const ids = sequence === undefined ? [jobs.map(({ id }) => id), cancel] : [];
  return keys.request(topicId, hash('sha256', JSON.stringify([requestId, ...ids]), 'base64url').slice(0, 22));
}
