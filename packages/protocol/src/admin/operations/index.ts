import { backupOperations } from './backups.js';
import { clusterOperations } from './cluster.js';
import { driveOperations } from './drives.js';
import { followingOperations } from './following.js';
import { groupOperations, transactionOperations } from './groups.js';
import { historyOperations } from './history.js';
import { mirrorOperations } from './mirrors.js';
import { recordOperations } from './records.js';
import { replicaOperations } from './replicas.js';
import { scheduleOperations } from './schedule.js';
import type { AdminOperations } from './schema.js';
import { securityOperations } from './security.js';
import { settingOperations } from './settings.js';
import { topicOperations } from './topics.js';

/** Every admin operation, by the name of its SDK method. CONTRIBUTING.md shows how to add one. */
export const adminOperations: AdminOperations = {
  ...clusterOperations,
  ...historyOperations,
  ...settingOperations,
  ...replicaOperations,
  ...driveOperations,
  ...topicOperations,
  ...recordOperations,
  ...scheduleOperations,
  ...groupOperations,
  ...followingOperations,
  ...transactionOperations,
  ...mirrorOperations,
  ...backupOperations,
  ...securityOperations,
};
