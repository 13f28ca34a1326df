import { sleep } from '@millrace/common/async';
import { valuesIn } from '@millrace/common/metrics/buffer';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ShareHost } from '../model/groups/share-records.js';
import type { ConnectionUsage, TopicRoute } from '../model/ports.js';
import { createContext, type GatewayPorts } from './assembly/context.js';
import { createOperations } from './assembly/operations.js';
import { PartitionAccess } from './assembly/partition-access.js';
import {
  createKafkaServer,
  createProxyServer,
  createSharePartitions,
  createSubscriptions,
  createTables,
  type ServerContext,
} from './assembly/servers.js';
import { WebClients } from './assembly/web-clients.js';
import type { AuditWriter } from './audit/audit-writer.js';
import type { KafkaServer } from './kafka/server.js';
import { gatewayMetricDefinitions } from './metrics/definitions.js';
import { MetricsSampler } from './metrics/sampler.js';
import type { Operations } from './operations/operations.js';
import type { KeyHost } from './partitions/remote-calls.js';
import type { ProxyServer } from './proxy/server.js';
import { RequestScheduler } from './requests/scheduler.js';
import { type GatewaySettings, membersDrainMs } from './settings.js';
import type { SharePartitions } from './share/share-partitions.js';
import { TrafficSampler } from './sockets/traffic.js';
import type { Subscriptions } from './subscriptions/subscriptions.js';
import type { Tables } from './tables/tables.js';

/**
 * The time between *sweeps*, which close idle and stalled connections and update the metrics. After `min`, a sweep runs if the
 * thread is awake anyway, for example for a client's heartbeat. Only at `max` is the thread woken for it.
 */
const sweepMs = { min: 800, max: 1_080 };

/**
 * Entry point of the gateway subsystem, which serves Kafka, WebSocket and HTTP clients. Creates its parts, which
 * assembly/ wires together, and orders their sweeps and their shutdown. Runs on a gateway thread.
 */
export class Gateway {
  /** The protocol-independent operations, exposed for other listeners on this thread. */
  readonly operations: Operations;
  /** The share partitions of this thread's shard, exposed for the gateways of other threads. */
  readonly sharePartitions: SharePartitions;
  readonly kafkaServer: KafkaServer;
  readonly web: WebClients;
  readonly #context: ServerContext;
  readonly #proxyServer: ProxyServer;
  readonly #subscriptions: Subscriptions;
  readonly #tables: Tables;
  readonly #traffic: TrafficSampler;
  readonly #metricsSampler: MetricsSampler;
  readonly #auditWriter: AuditWriter | undefined;
  #nextSweep: { readonly earliestMs: number; readonly cancel: () => void } | undefined;
  #isClosed = false;

  constructor(settings: GatewaySettings, ports: GatewayPorts) {
    const base = createContext(settings, ports);
    const { metrics } = base;
    const { clock } = ports;
    const partitions = new PartitionAccess(base);
    // The share partitions are created later, because they store their state through the operations.
    const localHost: ShareHost = { send: (call, done) => this.sharePartitions.send(call, done) };
    const { operations, auditWriter } = createOperations(base, partitions, localHost, () => this.#nodeCounts());
    const { authorizer } = operations;
    const scheduler = new RequestScheduler(settings.requests, { ...ports, authorizer, count: metrics.requestCosts });
    const context = { ...base, partitions, operations, scheduler };
    this.#context = context;
    this.operations = operations;
    this.#auditWriter = auditWriter;
    this.sharePartitions = createSharePartitions(context, operations.queueEvents);
    this.#subscriptions = createSubscriptions(context);
    this.#tables = createTables(context, this.#subscriptions);
    this.#proxyServer = createProxyServer(context, this.#tables);
    this.kafkaServer = createKafkaServer(context, this.#proxyServer);
    this.web = new WebClients(context, this.#tables, this.kafkaServer.fastPath, () => this.#metricsSampler.sample());
    this.#traffic = new TrafficSampler(clock, () => [this.kafkaServer, this.web.server]);
    this.#metricsSampler = new MetricsSampler({
      metrics,
      shards: partitions.shards,
      kafkaServer: this.kafkaServer,
      isFallback: ports.kafka.net.fallbackReason !== undefined,
      webSocketServer: this.web.server,

      subscriptions: this.#subscriptions,
      tables: this.#tables,
      fetch: operations.fetch,
      sharePartitions: this.sharePartitions,
      connectionsCount: () => this.web.connectionsCount,
    });
    ports.cluster.onChange((changed) => this.#onViewChanged(changed));
  }

  /**
   * Called when the cluster's metadata has changed. Calls and watches that went to former leaders are ended first, so that they
   * continue on the new ones before anything newer starts.
   */
  #onViewChanged(changed: readonly Pick<TopicRoute, 'name' | 'topicId'>[]): void {
    if (this.#isClosed) return;
    this.#context.partitions.endStale(changed);
    this.#subscriptions.onTopicsChanged(changed.map(({ name }) => name));
    this.#tables.onTopicsChanged(changed.map(({ name }) => name));
    this.operations.leaders.wake();
    this.#proxyServer.onViewChanged();
    // This comes last, because the status depends on which leaders the proxy still needs.
    this.web.reportStatus();
  }

  /** The owner of the keys of this thread's shard, exposed for the gateways of other threads. */
  get keys(): KeyHost {
    return this.#tables.keys;
  }

  /** Takes over a proxy connection from a gateway of another node. */
  acceptProxy(...connection: Parameters<ProxyServer['accept']>): void {
    this.#proxyServer.accept(...connection);
  }

  /** Starts listening. Returns the bound port of each listener, or an error message. */
  async listen(): Promise<Result<readonly number[], string>> {
    const ports = await this.web.server.listen();
    if (ports.ok) this.#scheduleSweep();
    return ports;
  }

  /** Samples traffic for one second and returns the busiest connections. */
  sampleTraffic(): Promise<readonly ConnectionUsage[]> {
    return this.#traffic.sample();
  }

  /**
   * Stops accepting connections, tells connected clients when to reconnect, and waits for in-flight requests of both
   * protocols. Returns true if all of them got a response within `waitMs`.
   */
  async drain(reason: string, options: { readonly reconnectAfterMs: number; readonly waitMs: number }): Promise<boolean> {
    this.web.drain(reason, options.reconnectAfterMs);
    this.kafkaServer.drain();
    this.#proxyServer.drain();
    this.operations.leaders.drain();
    this.operations.fetch.completeAll();
    this.operations.shares.drain();
    this.operations.localShares.drain();
    const { clock } = this.#context.ports;
    const startedMs = clock.monotonicMs();
    const mustWait = (waitedMs: number) =>
      waitedMs < options.waitMs &&
      (this.#hasRequestsInFlight() ||
        (waitedMs < membersDrainMs && (this.web.hasGroupMembers || this.#auditWriter?.isBusy === true)));
    while (mustWait(clock.monotonicMs() - startedMs)) await sleep(clock, 5);
    return !this.#hasRequestsInFlight();
  }

  /** Called when a node condition that blocks writes starts or ends. */
  onHealthChanged(): void {
    const rejection = this.#context.ports.node.produceRejection();
    this.kafkaServer.fastPath.native.binding.setAcceptsWrites(rejection === undefined);
    if (rejection !== undefined) for (const calls of this.#context.partitions.shards) calls.rejectAppends(rejection);
  }

  /** Closes all connections and releases the port. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#nextSweep?.cancel();
    this.#auditWriter?.close();
    this.sharePartitions.close();
    this.web.close();
    this.#tables.close();
    this.kafkaServer.close();
    this.operations.leaders.drain();
    this.#proxyServer.close();
    this.#context.partitions.proxyClient.close();
    this.#context.deadlines.close();
  }

  /** Call after `close`. Resolves once clients have read the final messages, or the server has stopped waiting for them. */
  async waitUntilClosed(): Promise<void> {
    await this.web.server.waitUntilClosed();
  }

  #scheduleSweep(): void {
    const { clock } = this.#context.ports;
    this.#nextSweep?.cancel();
    this.#nextSweep = { earliestMs: clock.monotonicMs() + sweepMs.min, cancel: clock.after(sweepMs.max, () => this.#sweep()) };
  }

  /** Called whenever the thread is awake anyway. */
  sweepIfDue(): void {
    if (!this.#isClosed && this.#nextSweep !== undefined && this.#context.ports.clock.monotonicMs() >= this.#nextSweep.earliestMs)
      this.#sweep();
  }

  /** Closes idle and stalled connections and updates the metrics. */
  #sweep(): void {
    const nowMs = this.#context.ports.clock.monotonicMs();
    const rejection = this.#context.ports.node.clientRejection();
    if (rejection !== undefined) this.#closeClients(rejection);
    this.web.onTime(nowMs);
    this.kafkaServer.closeStalled();
    if (this.operations.followerReads.sampleIsolation()) {
      this.#subscriptions.moveFeeds();
      this.kafkaServer.fastPath.updateServedRack();
    }
    this.#context.partitions.tails.sweep();
    this.#metricsSampler.sample();
    if (!this.#isClosed) this.#scheduleSweep();
  }

  #closeClients(failure: Failure): void {
    this.web.endSessions(failure);
    this.kafkaServer.endSessions(failure.message ?? failure.error);
  }

  #hasRequestsInFlight(): boolean {
    if (this.kafkaServer.connectionsCount > 0) return true;
    return this.#proxyServer.hasWrites || this.web.hasRequests;
  }

  /** Adds up the gauges of all the node's gateways. Those of other threads are as recent as their last sample. */
  #nodeCounts(): ReturnType<Operations['counts']> {
    this.#metricsSampler.sample();
    const total = (key: keyof typeof gatewayMetricDefinitions) =>
      valuesIn(this.#context.ports.metrics.buffers, gatewayMetricDefinitions, key).reduce((sum, value) => sum + value, 0);
    return { connections: total('connections') + total('kafkaConnections'), subscriptions: total('subscriptions') };
  }
}
