// Recognizes a request that arrives twice, or too late.
//
// Say a client's link drops packets while it cancels job `a`. The client repeats that request at another node, and then schedules
// `a` anew. Seconds later, TCP delivers the first copy, which would cancel the new job.
//
// So a client numbers its requests, as an idempotent producer numbers its batches, and has one in flight for each topic. The
// scheduler stores the number and the response of each client's latest request, even if that changed nothing. A request with that
// number gets the same response, and one with a lower number is refused. The row is a tombstone, so compaction removes it after
// `delete.retention.ms`, long after TCP has given up.

import { hash } from 'node:crypto';
import type { JobTopic, ScheduleChange } from '../../model/schedule.js';
import { keys } from './rows.js';

export interface RequestRow {
  readonly sequence: number;
  /** By ID, because a gateway leaves out the jobs that break their topic's rules, which may change between two attempts. */
  readonly jobs: readonly (readonly [id: string, result: { readonly atMs: number; readonly isNew: boolean }])[];
  /** The IDs that it has cancelled. Cancelling needs no quota, so unknown IDs must not make the row larger. */
  readonly cancelled: readonly string[];
}

/** A caller that does not number its requests may use one request ID for several, such as to schedule a job and to cancel it. */
export function requestKeyOf({ topicId }: JobTopic, { requestId, sequence, jobs, cancel }: ScheduleChange): string | undefined {
  if (requestId === undefined) return undefined;
  const ids = sequence === undefined ? [jobs.map(({ id }) => id), cancel] : [];
  return keys.request(topicId, hash('sha256', JSON.stringify([requestId, ...ids]), 'base64url').slice(0, 22));
}
