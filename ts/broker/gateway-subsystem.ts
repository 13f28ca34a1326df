// Assembles the *gateway* of one data thread: the half that serves clients over Kafka, WebSocket and HTTP. The other half is a
// *shard*, which stores partitions (shard-subsystem.ts). A client may use any partition, so each gateway has links to all shards
// of the node.
//
// The protocol logic is in ts/gateway. This file gives it the real sockets, threads and metrics, and the node's health as the
// cluster thread reports it. threads/data-thread.ts creates one, and calls it to listen, drain and close.

import { type MetricsBuffer, valuesIn } from '@millrace/common/metrics/buffer';
import { MetricsRegistry } from '@millrace/common/metrics/registry';
import { formatAddress } from '@millrace/common/quantities';
import { ok, type Result } from '@millrace/common/result';
import { type Failure, withFailover } from '@millrace/protocol/errors';
import { describeConfigs } from '@millrace/protocol/topic-config';
import { shardOf } from '../cluster/assignments/shard-of.js';
import type { StaticViewInfo } from '../cluster/view.js';
import { coordinatorMetrics } from '../coordinator/groups/metrics.js';
import { Gateway } from '../gateway/gateway.js';
import { permitRuns } from '../gateway/operations/job-authors.js';
import type { Operations } from '../gateway/operations/operations.js';
import type { ShardHost } from '../gateway/partitions/remote-calls.js';
import type { GatewaySettings } from '../gateway/settings.js';
import type { SkippedTotal } from '../gateway/share/queue-events.js';
import type { GroupCoordinator } from '../model/groups/group-ports.js';
import type { ConnectionUsage, NodeSetting, NodeView, SystemClock } from '../model/ports.js';
import type { TransactionCoordinator } from '../model/transactions.js';
import { recordWork } from '../native/codec.js';
import { copierOf } from '../native/copy.js';
import type { BindingConnectionLimiter } from '../native/generated/addon.js';
import { fatal } from '../native/process.js';
import { loadServerLibrary } from '../native/server-library.js';
import type { AcceptedConnection } from '../rpc/peer/hello.js';
import { attach, type PeerTls } from '../rpc/peer/transport.js';
import { ThreadChannel } from '../rpc/thread-channel.js';
import { ViewWatch } from './cluster-watch.js';
import { exitOnFailure } from './fault.js';
import { limitMetrics } from './health/bottleneck.js';
import { balanceMetrics, clusterMetrics } from './health/cluster-metrics.js';
import { type GroupLagReport, groupLagMetrics } from './health/group-lags.js';
import { leaseExpired } from './health/metadata-lease.js';
import {
  collectedMetrics,
  driveMetrics,
  healthMetrics,
  offlinePartitionCount,
  processMetrics,
  topicMetrics,
} from './health/scrape-metrics.js';
import { KafkaListener } from './kafka-listener.js';
import { ProgramFiles } from './program-files.js';
import { DecodeQueue, decodingSmallReads } from './record-pool.js';
import { ServiceClients } from './services/service-clients.js';
import type { ShardSubsystem } from './shard-subsystem.js';
import { openGatewayLinks } from './threads/gateway-links.js';
import type { GatewayAddresses, GatewayCommands, ListenPurpose, NodeHealth } from './threads/messages.js';
import type { ThreadLog } from './threads/thread-log.js';
import type { TickLoop } from './threads/tick-loop.js';
import type { GatewayWiring } from './threads/wiring.js';
import { version } from './version.js';
import { WebSocketListener } from './websocket-listener.js';

/** Node information that does not change at runtime. */
export interface StaticNodeInfo {
  readonly dataDirectory: string;
  readonly settings: readonly NodeSetting[];
}

export interface GatewaySubsystemOptions {
  readonly loop: TickLoop;
  /** The metrics buffers of all threads. */
  readonly metricsBuffers: readonly MetricsBuffer[];
  readonly onCopy: () => void;
  /** This thread's doorbell. */
  readonly doorbell: number;
  /** The connection limiter shared by all threads. */
  readonly connectionLimiter: BindingConnectionLimiter;
  readonly clock: SystemClock;
  readonly facts: StaticViewInfo;
  readonly node: StaticNodeInfo;
  readonly settings: GatewaySettings;
  /** The shard on this thread, which has the gateway's number. Other shards are reached through their links. */
  readonly shard: ShardSubsystem;
  readonly transactions: TransactionCoordinator;
  readonly log: ThreadLog;
  readonly peerTls: PeerTls | undefined;
  readonly commands: GatewayCommands;
}

/** How long a drain waits for outstanding responses. */
const drainMs = 10_000;
/**
 * Batches reach a shard through a ring, a queue in shared memory. Those too large for it go by message, and may use at most
 * 1/`largeShare` of the memory for waiting requests.
 */
const largeShare = 2;

/** A gateway running on this thread, with its listeners and its links to all shards. */
export class GatewaySubsystem {
  readonly watch: ViewWatch;
  readonly services: ServiceClients;
  groupLags: GroupLagReport = { lags: [], omittedCount: 0 };
  readonly #gateway: Gateway;
  readonly #log: ThreadLog;
  readonly #settings: GatewaySettings;
  readonly #links: ReturnType<typeof openGatewayLinks>;
  readonly #kafka: KafkaListener;
  readonly #webSockets: WebSocketListener;
  readonly #clock: SystemClock;
  #httpPorts: Result<readonly number[], string> | undefined;
  #isStarting = true;
  /** The monotonic time after which clients are refused, because the users and ACLs may be stale (health/metadata-lease.ts). */
  #leaseEndMs = Number.POSITIVE_INFINITY;
  #health: NodeHealth = {
    isReady: false,
    reasons: ['starting'],
    usage: [],
    diskFree: 0,
    diskSize: 0,
    diskHeadroom: 0,
    drives: [],
    logLevel: 'info',
  };

  constructor(wiring: GatewayWiring, options: GatewaySubsystemOptions) {
    const { loop, doorbell, connectionLimiter, clock, facts, node, settings, shard, log, commands } = options;
    const library = settings.httpServer === 'library' ? loadServerLibrary() : undefined;
    if (library?.ok === false) {
      const advice = 'It needs x64, Node.js 26 and glibc 2.38 or later. Remove the setting to use node:http';
      fatal('failed', `http-server=library cannot load uWebSockets.js: ${library.error}. ${advice}`);
    }
    this.#log = log;
    this.#clock = clock;
    this.#settings = settings;
    this.watch = new ViewWatch(facts);
    this.services = new ServiceClients({
      createServiceTopic: commands.createServiceTopic,
      callService: commands.callService,
      requireService: commands.requireService,
      serve: (request) => this.#gateway.web.serve(request),
      accept: (port) => this.#gateway.web.acceptInProcess(port),
      permitRuns: (runs) => permitRuns(this.#gateway.operations, log, runs),
    });
    const largeSizeMax = settings.waitingSizeMax / largeShare;
    this.#links = openGatewayLinks(wiring, {
      clock,
      loop,
      doorbell,
      largeSizeMax,
      largeReadSizeMax: settings.largeReadSizeMax,
      onCopy: options.onCopy,
      hold: (shard, isHeld) => this.#kafka.fastPath.native.binding.setShardPaused(shard, isHeld),
      onRecall: (file) => this.#gateway.web.server.revokeFile(file),
    });
    const context = { directory: node.dataDirectory, connectionLimiter, loop, clock };
    this.#kafka = new KafkaListener(settings, wiring, shard, context);
    this.#webSockets = new WebSocketListener(settings, this.#kafka.fastPath, context);
    const reason = this.#kafka.net.fallbackReason;
    if (reason !== undefined) log.info({ reason }, 'io_uring is unavailable; Kafka sockets fall back to epoll');
    this.#gateway = new Gateway(settings, {
      gateway: wiring.gateway,
      shardOf,
      peerTls: options.peerTls,
      shards: this.#links,
      coordinators: wiring.links.map(({ memory, groups }) =>
        memory.shard === wiring.gateway ? shard.groups : new ThreadChannel<GroupCoordinator>(groups).send,
      ),
      transactionCoordinators: wiring.links.map(({ memory, transactions }) =>
        memory.shard === wiring.gateway ? options.transactions : new ThreadChannel<TransactionCoordinator>(transactions).send,
      ),
      shardHosts: wiring.links.map(({ host }) => new ThreadChannel<ShardHost>(host).send),
      keyStore: shard.store.binding,
      commands,
      nodeCommands: commands,
      services: this.services,
      log,
      cluster: this.watch,
      node: this.#nodeView(options),
      clock,
      nextIteration: (callback, hasSteps) => (hasSteps ? setImmediate(callback) : loop.defer(callback)),
      copy: copierOf(options.onCopy),
      recordWork,
      connectionLimiter,
      // The node's record pool has its own queue. This one bounds the batches in the message port on their way there.
      records: decodingSmallReads(
        new DecodeQueue(settings.bodiesSizeMax, { decode: commands.decodeRecords, scan: commands.scanRecords }),
      ),
      files: new ProgramFiles(),
      metrics: this.#registry(wiring, options.metricsBuffers),
      metricsBuffer: wiring.metricsBuffer,
      library: library?.value,
      onFault: exitOnFailure,
      kafka: this.#kafka,
      webSockets: this.#webSockets,
    });
    this.#webSockets.serve(this.#gateway.web.server);
    this.#kafka.serve(this.#gateway.kafkaServer);
    const sweep = () => {
      this.#gateway.sweepIfDue();
      return false;
    };
    loop.add({ tick: sweep }, []);
  }

  /** The gateway's operations, for other listeners on this thread. */
  get operations(): Operations {
    return this.#gateway.operations;
  }

  get shardHost(): ShardHost {
    const { sharePartitions, operations, keys } = this.#gateway;
    return {
      send: (call, done) => sharePartitions.send(call, done),
      turn: (call, done) => operations.turns.turn(call, done),
      readKey: (led, question, done) => keys.readKey(led, question, done),
    };
  }

  get skippedRecords(): readonly SkippedTotal[] {
    return this.#gateway.operations.queueEvents.skippedTotals;
  }

  #nodeView({ node: { settings }, metricsBuffers }: GatewaySubsystemOptions): NodeView {
    const { view } = this.watch;
    const startedMs = this.#clock.monotonicMs();
    return {
      version,
      uptimeMs: () => this.#clock.monotonicMs() - startedMs,
      notReadyReasons: () =>
        this.#clientRejection() === leaseExpired ? [...this.#health.reasons, leaseExpired.message] : this.#health.reasons,
      isStarting: () => this.#isStarting,
      clientRejection: () => this.#clientRejection(),
      produceRejection: () => {
        const rejection = this.#health.produceRejection;
        return rejection !== undefined && view.nodes.length > 1 ? withFailover(rejection) : rejection;
      },
      offlineCounts: () => ({
        partitions: offlinePartitionCount(view),
        coordinators: valuesIn(metricsBuffers, coordinatorMetrics, 'offline').reduce((sum, count) => sum + count, 0),
      }),
      clocks: () => this.#health.clocks,
      dataSize: () => this.#health.usage.reduce((sum, { size }) => sum + size, 0),
      diskFree: () => this.#health.diskFree,
      drives: () => this.#health.drives,
      settings,
      logLevel: () => this.#health.logLevel,
      configsOf: (topic) =>
        describeConfigs(view.configsOf(topic) ?? {}, view.topicDefaults).map(({ doc, ...each }) => ({
          ...each,
          documentation: doc,
          isReadOnly: false,
        })),
    };
  }

  #registry(wiring: GatewayWiring, metricsBuffers: readonly MetricsBuffer[]): MetricsRegistry {
    const registry = new MetricsRegistry();
    for (const metricsBuffer of metricsBuffers)
      if (metricsBuffer.memory !== wiring.metricsBuffer.memory) registry.add(metricsBuffer);
    registry.collect(() => driveMetrics(this.watch.view, this.#health.drives));
    registry.collect(() => topicMetrics(this.watch.view, this.#health.usage));
    registry.collect(() => clusterMetrics(this.watch.view, this.#health.controllerExceptionsCount));
    registry.collect(() =>
      healthMetrics(this.watch.view, { ...this.#health, isReady: this.#health.isReady && !this.#clientRejection() }),
    );
    registry.collect(() => groupLagMetrics(this.watch.view, this.groupLags));
    registry.collect(() => balanceMetrics(this.#health.balance));
    registry.collect(processMetrics);
    registry.collect(() => [
      { metric: collectedMetrics.runbooks, samples: [{ labels: { url: this.#settings.runbooksUrl }, value: 1 }] },
    ]);
    registry.collect(() => this.services.collectMetrics());
    registry.collect(() => limitMetrics(metricsBuffers));
    return registry;
  }

  /** Starts listening. Returns the bound addresses, or an error message. */
  async listen(purpose: ListenPurpose): Promise<Result<GatewayAddresses, string>> {
    this.#isStarting = purpose === 'status';
    const kafka = this.#isStarting ? undefined : this.#kafka.listen();
    if (kafka?.ok === false) return kafka;
    this.#httpPorts ??= await this.#gateway.listen();
    const ports = this.#httpPorts;
    if (!ports.ok) return ports;
    const gateways = this.#settings.listeners.map(
      ({ protocol, host }, index) => `${protocol}://${formatAddress({ host, port: ports.value[index] ?? 0 })}`,
    );
    return ok({ gateways, kafka: kafka?.value ?? [] });
  }

  #clientRejection(): Failure | undefined {
    if (!this.#isStarting) return this.#clock.monotonicMs() < this.#leaseEndMs ? undefined : leaseExpired;
    // With security on, the reasons are withheld: they name other nodes, and this error goes to clients that have not logged in.
    const reasons = this.#settings.authorization === undefined ? this.#health.reasons.join('; ') : '';
    return { error: 'no-controller', message: reasons || 'the node is starting; its log has the details' };
  }

  /** Serves a gateway of another node, on a connection that the cluster thread has accepted. */
  acceptProxy(connection: AcceptedConnection): void {
    this.#gateway.acceptProxy(attach(connection), connection.from.nodeId);
  }

  setHealth(health: NodeHealth): void {
    this.#health = health;
    this.#leaseEndMs = this.#clock.monotonicMs() + (health.leaseRemainingMs ?? Number.POSITIVE_INFINITY);
    this.#gateway.onHealthChanged();
    this.#log.setLevel(health.logLevel);
  }

  sampleTraffic(): Promise<readonly ConnectionUsage[]> {
    return this.#gateway.sampleTraffic();
  }

  handOverClients(reason: string, reconnectAfterMs: number): Promise<void> {
    return this.#gateway.web.handOver(reason, reconnectAfterMs);
  }

  async drain(reason: string, reconnectAfterMs: number): Promise<void> {
    await this.#gateway.drain(reason, { reconnectAfterMs, waitMs: drainMs });
  }

  async close(): Promise<void> {
    this.#kafka.close();
    this.#gateway.close();
    await this.#webSockets.close(this.#gateway);
    for (const link of this.#links) link.close();
  }
}
