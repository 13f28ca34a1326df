// The types of the backup API, and the methods that a gateway can call on the backup service.

import type { AdminRequest, BackupJob, BackupList, BackupSchedule, BackupStatus, RestoreState } from './generated/api.js';

export type {
  BackupJob,
  BackupJobSummary,
  BackupList,
  BackupRun,
  BackupSchedule,
  BackupStatus,
  BackupSummary,
  ExportedMetadata,
  ExportedUser,
  PruneResult,
  RestoredGroup,
  RestoredOffset,
  RestoreResult,
  RestoreState,
  RunningBackup,
  VerifyResult,
} from './generated/api.js';

export const backupsTopic = '__backups';

/** Where backups are, and optionally the credentials for that place. */
export type BackupBucket = AdminRequest<'listBackups'>;

/** The request of each kind of job. */
export interface BackupRequests {
  readonly create: AdminRequest<'createBackup'>;
  readonly restore: AdminRequest<'restoreBackup'>;
  readonly verify: AdminRequest<'verifyBackup'>;
  readonly prune: AdminRequest<'pruneBackups'>;
}

export interface BackupService {
  startJob(kind: BackupJob['kind'], request: BackupRequests[BackupJob['kind']]): Promise<BackupJob>;
  describeJob(id: string, waitMs: number): Promise<BackupJob>;
  cancelJob(id: string): Promise<void>;
  listBackups(bucket: BackupBucket): Promise<BackupList>;
  status(): Promise<BackupStatus>;
  /** A new schedule is due at once. */
  setSchedule(schedule: BackupSchedule | null): Promise<void>;
  requestRun(): Promise<void>;
  getRestore(id: string): Promise<{ readonly restore?: RestoreState | undefined }>;
  setRestore(id: string, restore: RestoreState | null): Promise<void>;
  createSchemasTopic(): Promise<void>;
}
