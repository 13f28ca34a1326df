import { backupMetrics } from '../../backup/service/metrics.js';
import { tierMetrics } from '../../backup/tier/metrics.js';
import type { ViewedTopic } from '../../cluster/view.js';
import type { MetricDefinitions } from '../../metrics/definitions.js';
import { mirrorMetrics } from '../../mirror/metrics.js';
import { backupsTopic } from '../../model/backup.js';
import { remoteSegmentsTopic } from '../../model/internal-topics.js';
import { mirrorsTopic } from '../../model/mirror.js';
import { schemasTopic } from '../../model/schema-registry.js';
import type { ServiceName } from '../../model/services.js';
import { registryMetrics } from '../../registry/metrics.js';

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
