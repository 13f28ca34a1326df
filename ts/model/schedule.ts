// The types of the calls between a gateway, the part of a node that serves clients, and the scheduler service
// (docs/internals/scheduler.md). Everything is JSON, because a call may be passed on to another node.
//
// A job is a record that the scheduler appends to a topic later, once or at an interval. Each append is a run. A gateway calls
// `SchedulerService` to change and list jobs. In the other direction, the scheduler sends `JobRuns` to ask whether repeating jobs
// may run, and gets a `RunPermit`. That depends on the permissions and the quota of their author, the client that scheduled them.
// A job that may not run is paused.

import type { Schedule } from '@millrace/protocol/admin/generated/api';
import type { TopicId } from '@millrace/protocol/ids';

/** A job's record, which a gateway has validated for its topic. The key, the value and the headers' values are in base64. */
export interface JobRecord {
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [name: string, value: string | null])[];
  readonly partition?: number | undefined;
}

export interface NewJob {
  readonly id: string;
  readonly record: JobRecord;
  readonly atMs?: number | undefined;
  readonly delayMs?: number | undefined;
  readonly everyMs?: number | undefined;
  /** Set if and only if the job repeats. The scheduler treats it as opaque text (ts/gateway/operations/job-authors.ts). */
  readonly author?: string | undefined;
}

export interface JobTopic {
  readonly name: string;
  readonly topicId: TopicId;
}

/** One request to schedule some jobs and cancel others. It names each job ID at most once. */
export interface ScheduleChange {
  /** With `sequence`, identifies a repeated request (ts/services/scheduler/requests.ts). Without it, one is applied twice. */
  readonly requestId?: string | undefined;
  readonly sequence?: number | undefined;
  readonly jobs: readonly NewJob[];
  readonly cancel: readonly string[];
}

/** The results, in the order of the request's `jobs` and `cancel`. `isNew` is false if the same repeating job existed. */
export interface ScheduleChanged {
  readonly jobs: readonly { readonly atMs: number; readonly isNew: boolean }[];
  readonly cancelled: readonly boolean[];
}

/** Asks whether these due jobs of one author may run. With no `runs`, it only asks whether the author may write again. */
export interface JobRuns {
  readonly topic: string;
  readonly author: string;
  readonly runs: readonly { readonly id: string; readonly size: number; readonly isPaused: boolean }[];
  /**
   * Set if other jobs of the author are paused, to the reason. These runs are then refused too. Otherwise one frequent job could
   * use up the whole quota, and the paused ones would never run.
   */
  readonly waitReason: string | undefined;
}

/** The first `count` runs may be sent. `reason` says why the others may not. */
export interface RunPermit {
  readonly count: number;
  readonly reason?: string | undefined;
}

export interface SchedulerService {
  change(topic: JobTopic, change: ScheduleChange): Promise<ScheduleChanged>;
  describe(topic: JobTopic): Promise<Schedule>;
}
