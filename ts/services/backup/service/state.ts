// The types of what the backup service (service.ts) stores in the internal topic __backups, and the rules for when the next
// scheduled backup is due. The keys `schedule`, `runs` and `restore/ID` each hold one field of `StoredValue`. A *run* is one
// attempt to make a backup.

import { clockSkewMsMax } from '@millrace/common/clock';
import type { BackupRun, BackupSchedule, RestoreState, RunningBackup } from '@millrace/protocol/admin/backup';

export interface ScheduleState {
  readonly schedule: BackupSchedule;
  /** It changes only when a run ends, so a run that a crash has interrupted is still due. */
  readonly dueMs: number;
  /** When the last scheduled backup succeeded, or else when the schedule was set. */
  readonly succeededMs: number;
  /**
   * Set from the time that a run finds damaged records in the bucket until a backup succeeds. Meanwhile runs upload everything
   * again, instead of reusing the previous backup's objects.
   */
  readonly needsFullBackup: boolean;
  readonly running?: RunningBackup | undefined;
}

export interface StoredValue {
  readonly scheduled?: ScheduleState | undefined;
  readonly runs?: readonly BackupRun[];
  readonly restore?: RestoreState;
}

const retryDelayMsMax = 60_000;

/** No run is ever due more than one interval ahead. A later time was set by a clock that has been corrected since. */
export function isDue({ schedule, dueMs }: ScheduleState, nowMs: number): boolean {
  return dueMs <= nowMs || dueMs > nowMs + schedule.intervalMs + clockSkewMsMax;
}

/** `started` is the state in which the run began. If the operator has changed `dueMs` since, another run is due. */
export function afterRun(current: ScheduleState, started: ScheduleState, run: Omit<BackupRun, 'url'>): ScheduleState {
  const { intervalMs } = current.schedule;
  const endedMs = run.startedMs + run.durationMs;
  const hasFailed = run.error !== undefined;
  const nextMs = hasFailed ? endedMs + Math.min(intervalMs, retryDelayMsMax) : run.startedMs + intervalMs;
  return {
    schedule: current.schedule,
    dueMs: current.dueMs === started.dueMs ? nextMs : current.dueMs,
    succeededMs: hasFailed ? current.succeededMs : endedMs,
    needsFullBackup: hasFailed && (current.needsFullBackup || run.reason === 'damaged'),
  };
}
