// Entry point of a service's thread. An uncaught error ends the thread, and the supervisor then starts it again.

import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { ServiceName } from '../../model/services.js';
import type { StartService } from '../../services/service.js';
import type { ServiceStart } from './messages.js';
import { runService } from './service-thread.js';

const start = workerData as ServiceStart;

const loaders: Readonly<Record<ServiceName, () => Promise<StartService>>> = {
  registry: async () => (await import('../../services/registry/service.js')).startRegistry,

  mirror: async () => (await import('../../services/mirror/service.js')).startMirrors,

  backup: async () => (await import('../../services/backup/service/service.js')).startBackupService,

  scheduler: async () => (await import('../../services/scheduler/service.js')).startScheduler,

  tier: async () => (await import('./tier-start.js')).tierStarter(start.shards, start.deletedTopics),
};

runService(start, parentPort as MessagePort, loaders[start.name]());
