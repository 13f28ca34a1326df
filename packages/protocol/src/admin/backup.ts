// What the backup routes exchange with the CLI, the console and the backup service.

import type { Acl } from '../security/acl.js';
import type { ScramCredentials } from '../security/credentials.js';
import type { QuotaEntry } from '../security/quotas.js';

export const backupsTopic = '__backups';
export const backupsPath = '/api/v1/backups';

export interface BackupSchedule {
  /** s3://BUCKET/PREFIX */
  readonly url: string;
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  readonly intervalMs: number;
  /** How many backups to keep. */
  readonly keep: number;
  /** Whether each backup is read back. */
  readonly verify?: boolean | undefined;
  readonly maxBytesPerSecond?: number | undefined;
}

/** A run that has ended, with either a `backupId` or an `error`. */
export interface BackupRun {
  readonly url: string;
  readonly startedMs: number;
  readonly durationMs: number;
  /** The node that ran it for the schedule. Absent for `millrace backup create`. */
  readonly nodeId?: number | undefined;
  readonly backupId?: string | undefined;
  readonly size?: number | undefined;
  readonly uploadedSize?: number | undefined;
  readonly error?: string | undefined;
  /** The label under which the failure is counted. */
  readonly reason?: string | undefined;
}

export interface RunningBackup {
  readonly nodeId: number;
  readonly startedMs: number;
  readonly size: number;
  /** The fraction that is done, from 0 to 1. */
  readonly part: number;
}

export interface BackupStatus {
  readonly schedule?: BackupSchedule | undefined;
  readonly nextRunMs?: number | undefined;
  readonly running?: RunningBackup | undefined;
  /** Newest first. */
  readonly runs: readonly BackupRun[];
}

/** An unfinished restore. It tells the topics that the restore has created from those that it must not touch. */
export interface RestoreState {
  readonly backupId: string;
  /** Empty until all topics have been created. */
  readonly topicIds: readonly string[];
}

export interface BackupService {
  status(): Promise<BackupStatus>;
  /** A new schedule is due at once. */
  setSchedule(schedule: BackupSchedule | null): Promise<void>;
  requestRun(): Promise<void>;
  recordRun(run: BackupRun): Promise<void>;
  getRestore(id: string): Promise<{ readonly restore?: RestoreState | undefined }>;
  setRestore(id: string, restore: RestoreState | null): Promise<void>;
  createSchemasTopic(): Promise<void>;
}

export interface ExportedUser {
  readonly name: string;
  readonly credentials: ScramCredentials;
}

/** The cluster metadata that a backup holds besides its topics. */
export interface ExportedMetadata {
  readonly clusterId: string;
  /** The defaults of the topic configs that delete records. */
  readonly retentionDefaults: Readonly<Record<string, string>>;
  readonly users: readonly ExportedUser[];
  readonly acls: readonly Acl[];
  readonly quotas: readonly QuotaEntry[];
  readonly groupConfigs: readonly { readonly groupId: string; readonly configs: Readonly<Record<string, string>> }[];
}

export interface RestoredOffset {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly metadata: string;
}

export interface RestoredGroup {
  readonly groupId: string;
  readonly isShareGroup: boolean;
  readonly offsets: readonly RestoredOffset[];
}
