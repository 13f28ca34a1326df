import type { MetricDefinitions } from '@millrace/common/metrics/definitions';
import { backupsTopic } from '@millrace/protocol/admin/backup';
import { mirrorsTopic } from '@millrace/protocol/admin/mirror';
import { remoteSegmentsTopic } from '@millrace/protocol/internal-topics';
import type { ViewedTopic } from '../../cluster/view.js';
import { schemasTopic } from '../../model/schema-registry.js';
import type { ServiceName } from '../../model/services.js';
import { backupMetrics } from '../../services/backup/service/metrics.js';
import { mirrorMetrics } from '../../services/mirror/metrics.js';
import { registryMetrics } from '../../services/registry/metrics.js';
import { tierMetrics } from '../../services/tiering/metrics.js';

/** What the cluster thread knows about a service. Its code is named in service-worker.ts, and only its own thread loads it. */
export interface ServiceDefinition {
  /** Whether this topic gives the service background work. Without such a topic, it starts at its first call. */
  isNeededFor(topic: ViewedTopic): boolean;
  readonly metrics: MetricDefinitions;
  /** The service is restarted if its JavaScript heap exceeds this. */
  readonly heapMiBMax: number;
}

const registry: ServiceDefinition = {
  isNeededFor: ({ route }) => route.name === schemasTopic,
  metrics: registryMetrics,
  heapMiBMax: 1024,
};

const mirror: ServiceDefinition = {
  isNeededFor: ({ route }) => route.name === mirrorsTopic,
  metrics: mirrorMetrics,
  heapMiBMax: 512,
};

const backup: ServiceDefinition = {
  isNeededFor: ({ route }) => route.name === backupsTopic,
  metrics: backupMetrics,
  heapMiBMax: 1024,
};

const tier: ServiceDefinition = {
  isNeededFor: ({ route }) => route.isTiered === true || route.name === remoteSegmentsTopic,
  metrics: tierMetrics,
  heapMiBMax: 1024,
};

export const serviceDefinitions: Readonly<Record<ServiceName, ServiceDefinition>> = { registry, mirror, backup, tier };
