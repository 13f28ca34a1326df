// What a gateway and the scheduler ask of each other. Everything is JSON, because a call may be passed on to another node.

import type { Schedule } from '@millrace/protocol/admin/generated/api';
import type { TopicId } from '@millrace/protocol/ids';

/** A record that has passed its topic's rules. Its bytes are in base64. */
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
  /** Set exactly for a job that repeats. Only a gateway reads it (ts/gateway/operations/job-authors.ts). */
  readonly author?: string | undefined;
}

export interface JobTopic {
  readonly name: string;
  readonly topicId: TopicId;
}

/** Names each ID at most once. */
export interface ScheduleChange {
  /** See ts/services/scheduler/requests.ts. Without an ID, a request that arrives twice is applied twice. */
  readonly requestId?: string | undefined;
  readonly sequence?: number | undefined;
  readonly jobs: readonly NewJob[];
  readonly cancel: readonly string[];
}

export interface ScheduleChanged {
  readonly jobs: readonly { readonly atMs: number; readonly isNew: boolean }[];
  readonly cancelled: readonly boolean[];
}

/** Due jobs of one author. Without any, it asks whether the author could write. */
export interface JobRuns {
  readonly topic: string;
  readonly author: string;
  readonly runs: readonly { readonly id: string; readonly size: number; readonly isPaused: boolean }[];
  /** Why earlier jobs of the author wait. These must then wait too, or one frequent job could keep the whole quota. */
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
