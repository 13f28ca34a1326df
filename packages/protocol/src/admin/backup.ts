// The types of the backup API, and the methods that a gateway can call on the backup service.

import type { BackupRun, BackupSchedule, BackupStatus, RestoreState } from './generated/api.js';

export type {
  BackupRun,
  BackupSchedule,
  BackupStatus,
  ExportedMetadata,
  ExportedUser,
  RestoredGroup,
  RestoredOffset,
  RestoreState,
  RunningBackup,
} from './generated/api.js';

export const backupsTopic = '__backups';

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
