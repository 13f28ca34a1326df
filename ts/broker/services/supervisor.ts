// Runs the node's *services*: the schema registry, mirroring, backups, tiered storage and the job scheduler. Each has a worker
// thread with its own heap limit, so a failure in one does not stop the node, and an unused one costs nothing. A service starts
// at its first call, or when a topic appears that gives it work, and restarts a second after it ends.
//
// Each thread gets message ports to the data threads, and a copy of the *view*, the metadata by which the node routes requests.

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads';
import type { Clock } from '@millrace/common/clock';
import { createMetricsBuffer, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge, type MetricDefinitions } from '@millrace/common/metrics/definitions';
import { backupsTopic } from '@millrace/protocol/admin/backup';
import { mirrorsTopic } from '@millrace/protocol/admin/mirror';
import type { TopicId } from '@millrace/protocol/ids';
import { remoteSegmentsTopic, scheduleTopic } from '@millrace/protocol/internal-topics';
import { changedTopics, type StaticViewInfo, type ViewChange, type ViewedCluster, type ViewedTopic } from '../../cluster/view.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { schemasTopic } from '../../model/schema-registry.js';
import type { ServiceName } from '../../model/services.js';
import { createSharedTable } from '../../rpc/ring/shared-table.js';
import { backupMetrics } from '../../services/backup/service/metrics.js';
import { mirrorMetrics } from '../../services/mirror/metrics.js';
import { registryMetrics } from '../../services/registry/metrics.js';
import { schedulerMetrics } from '../../services/scheduler/metrics.js';
import type { ServiceLog } from '../../services/service.js';
import { tierMetrics } from '../../services/tiering/metrics.js';
import type { SharedTime } from '../clock.js';
import { startServiceThread } from '../threads/threads.js';
import type { ServiceLogLine, ServiceViewChange } from './messages.js';

/** Each series has the label `service`. */
export const serviceMetrics = {
  running: gauge('service_running', "1 while the service's thread runs. A service starts when it is first used."),
  restarts: counter('service_restarts', "Times that the service's thread ended unexpectedly. The node log gives the reason."),
};

/** What the cluster thread knows about a service. Its code is named in service-worker.ts, and only its own thread loads it. */
export interface ServiceDefinition {
  /** Whether this topic gives the service background work. Without such a topic, it starts at its first call. */
  isNeededFor(topic: ViewedTopic): boolean;
  readonly metrics: MetricDefinitions;
  /** The service is restarted if its JavaScript heap exceeds this. */
  readonly heapMiBMax: number;
}

const isNamed = (name: string) => (topic: ViewedTopic) => topic.route.name === name;
const isTieredOrCatalog = ({ route }: ViewedTopic) => route.isTiered === true || route.name === remoteSegmentsTopic;

const serviceDefinitions: Readonly<Record<ServiceName, ServiceDefinition>> = {
  registry: { isNeededFor: isNamed(schemasTopic), metrics: registryMetrics, heapMiBMax: 1024 },
  mirror: { isNeededFor: isNamed(mirrorsTopic), metrics: mirrorMetrics, heapMiBMax: 512 },
  backup: { isNeededFor: isNamed(backupsTopic), metrics: backupMetrics, heapMiBMax: 1024 },
  tier: { isNeededFor: isTieredOrCatalog, metrics: tierMetrics, heapMiBMax: 1024 },
  scheduler: { isNeededFor: isNamed(scheduleTopic), metrics: schedulerMetrics, heapMiBMax: 1024 },
};

interface AttachedThread {
  attachService(name: ServiceName, port: MessagePort): void;
  attachTier(port: MessagePort): void;
}

export interface SupervisorPorts {
  readonly config: BrokerConfig;
  readonly facts: StaticViewInfo;
  readonly clock: Clock;
  readonly time: SharedTime;
  readonly log: ServiceLog;
  dataThreads(): readonly AttachedThread[];
  deletedTopics(): ReadonlyMap<TopicId, string>;
}

interface Supervised {
  readonly name: ServiceName;
  /** The service writes this buffer, and the supervisor writes `statusBuffer`. */
  readonly metricsBuffer: MetricsBuffer;
  readonly statusBuffer: MetricsBuffer;
  /** Once a service has been needed, it runs until the node stops. */
  isNeeded: boolean;
  worker: Worker | undefined;
}

const restartDelayMs = 1000;

/** Starts each service's thread when it is first needed, and again whenever it ends. Runs on the cluster thread. */
export class ServiceSupervisor {
  /** The mirror service writes it, and the gateways read it. */
  readonly mirrorTimes = createSharedTable();
  readonly #ports: SupervisorPorts;
  readonly #services: readonly Supervised[];
  /** The current view, for threads that start later. */
  readonly #topics = new Map<TopicId, ViewedTopic>();
  #cluster: ViewedCluster | undefined;
  #isRunning = false;

  constructor(ports: SupervisorPorts) {
    this.#ports = ports;
    this.#services = Object.entries(serviceDefinitions).map(([name, { metrics }]) => ({
      name: name as ServiceName,
      metricsBuffer: createMetricsBuffer(metrics),
      statusBuffer: createMetricsBuffer(serviceMetrics, { service: name }),
      isNeeded: false,
      worker: undefined,
    }));
  }

  get metricsBuffers(): readonly MetricsBuffer[] {
    return this.#services.flatMap(({ metricsBuffer, statusBuffer }) => [metricsBuffer, statusBuffer]);
  }

  /** Call when the node is ready. No service runs before that. */
  start(): void {
    this.#isRunning = true;
    for (const service of this.#services) if (service.isNeeded) this.#spawn(service);
  }

  require(name: ServiceName): void {
    const service = this.#services.find((each) => each.name === name);
    if (service === undefined || service.isNeeded) return;
    service.isNeeded = true;
    this.#spawn(service);
  }

  onView(change: ViewChange): void {
    const { version, cluster, changed, rerouted, removed } = change;
    this.#cluster = cluster ?? this.#cluster;
    for (const { topicId } of removed) this.#topics.delete(topicId);
    for (const topic of changedTopics(change, this.#topics)) this.#topics.set(topic.route.topicId, topic);
    const deleted = removed.map(({ topicId }) => topicId).filter((topicId) => this.#ports.deletedTopics().has(topicId));
    for (const { name, worker } of this.#services) {
      worker?.postMessage({ version, cluster, changed, rerouted, removed, deleted } satisfies ServiceViewChange);
      if (changed.some(serviceDefinitions[name].isNeededFor)) this.require(name);
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#services.map(({ worker }) => worker?.terminate()));
  }

  /** Opens a channel to each data thread, and returns the service's ends. */
  #linkThreads(attach: (thread: AttachedThread, port: MessagePort) => void): readonly MessagePort[] {
    return this.#ports.dataThreads().map((thread) => {
      const { port1, port2 } = new MessageChannel();
      attach(thread, port1);
      return port2;
    });
  }

  #spawn(service: Supervised): void {
    if (!this.#isRunning) return;
    const { config, facts, clock, time, log } = this.#ports;
    const { name, metricsBuffer } = service;
    const gateways = this.#linkThreads((thread, port) => thread.attachService(name, port));
    const shards = name === 'tier' ? this.#linkThreads((thread, port) => thread.attachTier(port)) : [];
    const deletedTopics = new Set(this.#ports.deletedTopics().keys());
    const view = { version: 0, cluster: this.#cluster, changed: [...this.#topics.values()], removed: [] };
    const worker = startServiceThread(
      { name, config, time, facts, view, metricsBuffer, gateways, shards, deletedTopics, mirrorTimes: this.mirrorTimes },
      serviceDefinitions[name].heapMiBMax,
    );
    const status = new MetricsWriter(service.statusBuffer);
    service.worker = worker;
    status.gauge('running').set(1);
    worker.on('message', ({ level, fields, text }: ServiceLogLine) => log[level]({ service: name, ...fields }, text));
    worker.on('error', (error) => log.error({ service: name, err: error }, 'a service failed and will be restarted'));
    worker.on('exit', () => {
      service.worker = undefined;
      status.gauge('running').set(0);
      if (!this.#isRunning) return;
      status.counter('restarts').add();
      clock.after(restartDelayMs, () => this.#spawn(service));
    });
  }
}
