// What a gateway asks of the scheduler. Everything is JSON, because a call may be passed on to another node.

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
}

export interface JobTopic {
  readonly name: string;
  readonly topicId: TopicId;
}

/** Names each ID at most once. */
export interface ScheduleChange {
  readonly requestId: string;
  readonly jobs: readonly NewJob[];
  readonly cancel: readonly string[];
}

export interface ScheduleChanged {
  readonly jobs: readonly { readonly atMs: number; readonly isNew: boolean }[];
  readonly cancelled: readonly boolean[];
}

export interface SchedulerService {
  change(topic: JobTopic, change: ScheduleChange): Promise<ScheduleChanged>;
  describe(topic: JobTopic): Promise<Schedule>;
}
