import type { MessagePort } from 'node:worker_threads';
import { stackOfContained } from '@millrace/common/assert';
import { sleep } from '@millrace/common/async';
import { createMetricsBuffer, type MetricsBuffer, valuesIn } from '@millrace/common/metrics/buffer';
import type { MetricsRegistry } from '@millrace/common/metrics/registry';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { networkOf } from '@millrace/protocol/security/host';
import type { ClusterCommands } from '../cluster/node/admin-commands.js';
import type { ClientTransport } from '../model/config/listeners.js';
import type { GroupCoordinator } from '../model/groups/group-ports.js';
import type { ShareHost } from '../model/groups/share-records.js';
import type {
  ClusterWatch,
  ConnectionLimiter,
  ConnectionUsage,
  CopyInto,
  DebugLog,
  NodeCommands,
  NodeView,
  RecordProcessor,
  ShardPort,
  SystemClock,
  TopicRoute,
} from '../model/ports.js';
import { type AuditLog, noAuditLog } from '../model/security/audit.js';
import { noServices, type ServiceCaller } from '../model/services.js';
import type { TransactionCoordinator } from '../model/transactions.js';
import { MemoryBudget } from '../rpc/ring/memory-budget.js';
import { auditAppender } from './audit/audit-topic.js';
import { AuditWriter } from './audit/audit-writer.js';
import { administrationRefusal } from './authorization/administration.js';
import { createAuthorizer } from './authorization/authorization.js';
import { Admission } from './http/admission.js';
import { HttpHandler } from './http/http.js';
import type { HttpRequest, HttpResponse } from './http/message.js';
import type { RecordViews, StaticFiles } from './http/ports.js';
import type { HttpLibrary } from './http/uws-server.js';
import { KafkaFastPath } from './kafka/fast-path.js';
import { KafkaServer, type KafkaSockets } from './kafka/server.js';
import { Members } from './members/members.js';
import { gatewayMetricDefinitions } from './metrics/definitions.js';
import { GatewayMetrics } from './metrics/metrics.js';
import { MetricsSampler } from './metrics/sampler.js';
import { Acls } from './operations/acls.js';
import { Fetch } from './operations/fetch.js';
import { GroupOffsets } from './operations/group-offsets.js';
import { GroupRouting } from './operations/group-routing.js';
import { Groups } from './operations/groups.js';
import { loginOperations } from './operations/login.js';
import { MissingTopics } from './operations/missing-topics.js';
import type { Operations } from './operations/operations.js';
import { Produce } from './operations/produce.js';
import { ProducerOwners } from './operations/producer-owners.js';
import { Quotas } from './operations/quotas.js';
import { SchemaValidator } from './operations/schema-validator.js';
import { Shares } from './operations/shares.js';
import { Transactions } from './operations/transactions.js';
import { VerificationQueues } from './operations/verification-queues.js';
import { FollowerReads } from './partitions/follower-reads.js';
import { Leaders } from './partitions/leaders.js';
import { Routing } from './partitions/routing.js';
import { ShardCalls } from './partitions/shard-calls.js';
import { Tails } from './partitions/tails.js';
import { ProxyClient, type ProxyClientPorts } from './proxy/client.js';
import { ProxyServer } from './proxy/server.js';
import { QuotaEnforcer } from './quotas/quota-enforcer.js';
import { type Deadline, Deadlines } from './requests/deadlines.js';
import { nodeQueue } from './requests/queue.js';
import { RequestScheduler } from './requests/scheduler.js';
import {
  cursorSettings,
  fetchResponseSizeMax,
  type GatewaySettings,
  membersDrainMs,
  receivedSizeMax,
  sendBudgetSettings,
  sessionLimitsOf,
} from './settings.js';
import { DeadLetterWriter } from './share/dead-letters.js';
import { QueueEvents } from './share/queue-events.js';
import { hostLimitsWithin, SharePartitions } from './share/share-partitions.js';
import { ClientAddresses, tooManyFromAddress } from './sockets/client-addresses.js';
import { TrafficSampler } from './sockets/traffic.js';
import { SendBudget } from './subscriptions/backpressure.js';
import { Framer } from './subscriptions/framer.js';
import { Scanner } from './subscriptions/scanner.js';
import { Subscriptions } from './subscriptions/subscriptions.js';
import { Connection, type ConnectionPorts, type Socket } from './websocket/connection.js';
import { acceptInProcess } from './websocket/in-process.js';
import type { UpgradeRejection, WebSocketListenerPorts } from './websocket/listener.js';
import { Budget } from './websocket/message-assembler.js';
import { NativeWebSocketServer, type WebSocketSockets } from './websocket/native/server.js';
import { ResponseBatcher } from './websocket/response-batcher.js';

export interface GatewayPorts extends Pick<ProxyClientPorts, 'gateway' | 'shardOf' | 'peerTls'> {
  /** Indexed by the shard number in a partition's route. */
  readonly shards: readonly ShardPort[];
  /** Group coordinators, indexed by shard number. */
  readonly coordinators: readonly GroupCoordinator[];
  /** Indexed by shard number. */
  readonly transactionCoordinators: readonly TransactionCoordinator[];
  /** The share partitions of other threads, indexed by shard number. This thread's own entry is ignored. */
  readonly shareHosts: readonly ShareHost[];
  readonly commands: ClusterCommands;
  readonly nodeCommands: NodeCommands;
  readonly services?: ServiceCaller;
  readonly log: DebugLog;
  /** Receives the security events if there is no audit topic. By default they are discarded. */
  readonly audit?: AuditLog;
  readonly cluster: ClusterWatch;
  readonly node: NodeView;
  readonly clock: SystemClock;
  /** Runs a callback after the event loop's pending events. */
  readonly nextTurn: (callback: () => void) => void;
  readonly copy: CopyInto;
  readonly recordWork: RecordProcessor;
  readonly connectionLimiter: ConnectionLimiter;
  readonly records: RecordViews;
  readonly files: StaticFiles;
  /** The node-wide registry. The gateway adds its own metrics to it and serves /metrics from it. */
  readonly metrics: MetricsRegistry;
  readonly metricsBuffer?: MetricsBuffer;
  /** Sockets for Kafka clients. The caller that supplies them must tick the gateway's `kafkaServer`. */
  readonly kafka?: KafkaSockets;
  /** Sockets for WebSocket and HTTP clients. The caller must tick the gateway's `webSockets`. */
  readonly webSockets: WebSocketSockets;
  /** uWebSockets.js. If `undefined`, node:http serves HTTP. */
  readonly library: HttpLibrary | undefined;
  /** Called on an internal error. The process must exit, because a partly working broker is worse than a stopped one. */
  readonly onFault: (error: unknown) => void;
}

const sweepMs = 1_000;
/**
 * Entry point of the gateway subsystem, which serves Kafka, WebSocket and HTTP clients. Creates and connects all of its
 * components. Runs on a gateway thread.
 */
export class Gateway implements Deadline {
  /** The protocol-independent operations, exposed for other listeners on this thread. */
  readonly operations: Operations;
  /** The share partitions of this thread's shard, exposed for the gateways of other threads. */
  readonly sharePartitions: SharePartitions;
  readonly queueEvents: QueueEvents;
  readonly #deadLetters: DeadLetterWriter;
  readonly #settings: GatewaySettings;
  readonly #ports: GatewayPorts;
  readonly #deadlines: Deadlines;
  readonly #shards: readonly ShardCalls[];
  readonly #tails = new Tails();
  readonly #leaders: Leaders;
  readonly #followerReads: FollowerReads;
  readonly #proxyClient: ProxyClient;
  readonly #proxyServer: ProxyServer;
  readonly #sendBudget: SendBudget;
  readonly #subscriptions: Subscriptions;
  readonly #connectionPorts: ConnectionPorts;
  readonly #connections = new Set<Connection>();
  readonly #metrics: GatewayMetrics;
  readonly webSockets: NativeWebSocketServer;
  readonly #http: HttpHandler;
  readonly #admission: Admission;
  readonly #scheduler: RequestScheduler;
  readonly #addresses: ClientAddresses;
  readonly #fetch: Fetch;
  readonly #fetchMemory: MemoryBudget;
  readonly kafkaServer: KafkaServer | undefined;
  readonly #traffic: TrafficSampler;
  readonly #metricsSampler: MetricsSampler;
  #auditWriter: AuditWriter | undefined;
  #isDraining = false;
  #isClosed = false;

  constructor(settings: GatewaySettings, ports: GatewayPorts) {
    this.#settings = settings;
    this.#ports = ports;
    const metricsBuffer = ports.metricsBuffer ?? createMetricsBuffer(gatewayMetricDefinitions);
    ports.metrics.add(metricsBuffer);
    this.#metrics = new GatewayMetrics(metricsBuffer);
    this.#addresses = new ClientAddresses(ports.connectionLimiter);
    this.#deadlines = new Deadlines(ports.clock);
    const calls = { sizeMax: settings.waitingSizeMax, countMax: settings.waitingCallsMax };
    this.#shards = ports.shards.map((shard) => new ShardCalls(shard, calls));
    const routing = new Routing(ports.cluster, this.#shards);
    const { gateway, shardOf, cluster, commands, clock, copy, log } = ports;
    const forwarding = ports.kafka?.fastPath && {
      ...ports.kafka.fastPath,
      native: ports.kafka.fastPath.fastPath.forwarding,
      wake: ports.kafka.wake,
    };
    const proxy = {
      clock,
      copy,
      log,
      forwarding,
      deadlines: this.#deadlines,
      count: this.#metrics.proxy,
      timeouts: settings.timeouts,
    };
    this.#proxyClient = new ProxyClient(settings, {
      ...proxy,
      gateway,
      shardOf,
      cluster,
      peerTls: ports.peerTls,
      onConnected: () => this.#leaders.wake(),
    });
    this.#leaders = new Leaders({
      ...proxy,
      routing,
      commands,
      remotes: this.#proxyClient,
      waitingSizeMax: settings.waitingSizeMax,
    });
    this.#followerReads = new FollowerReads(routing, settings.hasFollowerReads, this.#metrics.followerReads);
    this.#sendBudget = new SendBudget(sendBudgetSettings(settings), ports.clock, this.#deadlines);
    this.#fetchMemory = new MemoryBudget(settings.fetchMemoryMax);
    this.#fetch = new Fetch({
      tails: this.#tails,
      deadlines: this.#deadlines,
      memory: this.#fetchMemory,
      sizeMax: Math.min(fetchResponseSizeMax, settings.fetchMemoryMax / 4),
      waitingMax: settings.waitingFetchesMax,
    });
    const onException = (fields: object, error: unknown) => {
      log.error?.(
        { ...fields, error: stackOfContained(error) },
        'a share partition or a call from another node failed because of a bug',
      );
      this.#metrics.exceptions.add();
    };
    this.queueEvents = new QueueEvents({ clock, log, countWriteFailure: () => this.#metrics.deadLetterFailures.add() });
    this.sharePartitions = new SharePartitions({
      ...proxy,
      onException,
      routing,
      shard: gateway,
      limits: hostLimitsWithin(settings.sharePartitionsSizeMax),
      turns: { runInTurn: (work) => nodeQueue(this.#scheduler).runInTurn(work) },
      store: { forward: (operation, request, done) => this.operations.groupRouting.forward(operation, request, done) },
      tails: this.#tails,
      count: this.#metrics.shareRecords,
      events: this.queueEvents,
      deadLetters: { write: (request, done) => this.#deadLetters.write(request, done) },
      configOf: (groupId) => routing.view.groupConfigOf(groupId),
    });
    const operations = this.#createOperations(routing);
    this.operations = operations;
    this.#scheduler = new RequestScheduler(settings.requests, {
      ...ports,
      authorizer: operations.authorizer,
      count: this.#metrics.requestCosts,
    });
    this.#deadLetters = new DeadLetterWriter({
      ...operations,
      clock,
      scanner: new Scanner(ports.recordWork),
      turns: nodeQueue(this.#scheduler),
      events: this.queueEvents,
    });
    this.#subscriptions = this.#createSubscriptions(
      new Framer((routed, batches, done) => this.#fetch.reread(routed, batches, done)),
    );
    this.#proxyServer = new ProxyServer(settings, {
      ...proxy,
      routing,
      produce: operations.produce,
      onException,
      coordinators: operations.transactions.coordinators,
      groupRouting: operations.groupRouting,
      groupOffsets: operations.groupOffsets,
      sharePartitions: this.sharePartitions,
      tails: this.#tails,
    });
    this.kafkaServer = this.#createKafkaServer(operations);
    this.#connectionPorts = {
      operations,
      scheduler: this.#scheduler,
      grants: this.kafkaServer?.fastPath?.grants,
      allowanceOf: (number) => this.kafkaServer?.fastPath?.allowanceOf({ protocol: 'websocket', number }),
      heldMessages: new Budget(settings.waitingSizeMax),
      subscriptions: this.#subscriptions,
      members: new Members(
        { groupRouting: operations.groupRouting, deadlines: this.#deadlines, clock },
        { perConnectionMax: settings.limits.subscriptionsMax, totalMax: settings.membersMax },
      ),
      responses: new ResponseBatcher(),
      server: `millrace/${ports.node.version}`,
      unreadSizeMax: settings.unreadSizeMax,
      count: this.#metrics,
      log: ports.log,
      onClosed: (connection) => {
        const { transport } = connection;
        if (this.#connections.delete(connection) && !transport.isInProcess) this.#leave(transport);
      },
    };
    this.#admission = new Admission(settings, () => operations.routing.view.nodes);
    this.#http = new HttpHandler({
      operations,
      settings,
      ports,
      admission: this.#admission,
      subscriptions: this.#subscriptions,
      scheduler: this.#scheduler,
      beforeMetrics: () => this.#metricsSampler.sample(),
    });
    this.webSockets = this.#createNativeWebSocketServer(ports.webSockets);
    this.#traffic = new TrafficSampler(ports.clock, () =>
      [this.kafkaServer, this.webSockets].filter((kafkaServer) => kafkaServer !== undefined),
    );
    this.#metricsSampler = new MetricsSampler({
      metrics: this.#metrics,
      shards: this.#shards,
      kafkaServer: this.kafkaServer,
      isFallback: ports.kafka?.net.fallbackReason !== undefined,
      webSocketServer: this.webSockets,
      sendBudget: this.#sendBudget,
      subscriptions: this.#subscriptions,
      fetch: this.#fetch,
      sharePartitions: this.sharePartitions,
      reportsLatestValues: gateway === 0 || ports.webSockets.fastPath === undefined,
      connectionsCount: () => this.#connections.size,
    });
    ports.cluster.onChange((changed) => this.#onViewChanged(changed));
    operations.quotaEnforcer.onChange(() => {
      for (const connection of [...this.#connections]) connection.onQuotasChanged();
    });
  }

  /** Ends what went to former leaders first, so that it continues on the new ones before anything newer starts. */
  #onViewChanged(changed: readonly Pick<TopicRoute, 'name' | 'topicId'>[]): void {
    if (this.#isClosed) return;
    this.#proxyClient.onViewChanged(changed);
    if (changed.length > 0) this.#tails.endStale((routed) => this.#leaders.isCurrent(routed));
    this.#subscriptions.onTopicsChanged(changed.map(({ name }) => name));
    this.#leaders.wake();
    this.#proxyServer.onViewChanged();
  }

  /** Takes over a proxy connection from a gateway of another node. */
  acceptProxy(...connection: Parameters<ProxyServer['accept']>): void {
    this.#proxyServer.accept(...connection);
  }

  /** Serves one of the node's services, which the connection limits do not apply to. */
  acceptInProcess(port: MessagePort): void {
    acceptInProcess(port, this.#ports.copy, (socket) => this.#addConnection(socket));
  }

  /** Starts listening. Returns the bound port of each listener, or an error message. */
  async listen(): Promise<Result<readonly number[], string>> {
    const ports = await this.webSockets.listen();
    if (ports.ok) this.#deadlines.add(sweepMs, this);
    return ports;
  }

  /** Samples traffic for one second and returns the busiest connections. */
  sampleTraffic(): Promise<readonly ConnectionUsage[]> {
    return this.#traffic.sample();
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Stops accepting connections, tells connected clients when to reconnect, and waits for in-flight requests of both
   * protocols. Returns true if all of them got a response within `waitMs`.
   */
  async drain(reason: string, options: { readonly reconnectAfterMs: number; readonly waitMs: number }): Promise<boolean> {
    this.#isDraining = true;
    this.webSockets.drain(options.reconnectAfterMs);
    for (const connection of [...this.#connections]) connection.sendGoodbye(reason, options.reconnectAfterMs);
    this.kafkaServer?.drain();
    this.#proxyServer.drain();
    this.#leaders.drain();
    this.#fetch.completeAll();
    this.operations.shares.drain();
    this.operations.localShares.drain();
    const { clock } = this.#ports;
    const startedMs = clock.monotonicMs();
    const mustWait = (waitedMs: number) =>
      waitedMs < options.waitMs &&
      (this.#hasRequestsInFlight() ||
        (waitedMs < membersDrainMs && (this.#connectionPorts.members.count > 0 || this.#auditWriter?.isBusy === true)));
    while (mustWait(clock.monotonicMs() - startedMs)) await sleep(clock, 5);
    return !this.#hasRequestsInFlight();
  }

  /** Called when a node condition that blocks writes starts or ends. */
  onHealthChanged(): void {
    const rejection = this.#ports.node.produceRejection();
    this.kafkaServer?.fastPath?.setAcceptsWrites(rejection === undefined);
    if (rejection !== undefined) for (const calls of this.#shards) calls.rejectAppends(rejection);
  }

  /** Closes all connections and releases the port. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#auditWriter?.close();
    this.sharePartitions.close();
    for (const connection of [...this.#connections]) connection.closeForRestart();
    this.webSockets.close();
    this.kafkaServer?.close();
    for (const connection of [...this.#connections]) connection.onClosed();
    this.#leaders.drain();
    this.#proxyServer.close();
    this.#proxyClient.close();
    this.#deadlines.close();
  }

  /** Call after `close`. Resolves once clients have read the final messages, or the server has stopped waiting for them. */
  async waitUntilClosed(): Promise<void> {
    await this.webSockets.waitUntilClosed();
  }

  /** Periodic sweep: closes idle and stalled connections and updates the metrics. */
  onDeadline(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    const rejection = this.#ports.node.clientRejection();
    if (rejection !== undefined) this.#closeClients(rejection);
    for (const connection of [...this.#connections]) connection.onTime(nowMs);
    this.webSockets.onTime(nowMs);
    this.kafkaServer?.closeStalled();
    if (this.#followerReads.sampleIsolation()) this.#subscriptions.moveFeeds();
    this.#tails.sweep();
    this.#metricsSampler.sample();
    if (!this.#isClosed) this.#deadlines.add(sweepMs, this);
  }

  #closeClients(failure: Failure): void {
    for (const connection of [...this.#connections]) if (!connection.transport.isInProcess) connection.onSessionEnded(failure);
    this.kafkaServer?.endSessions(failure.message ?? failure.error);
  }

  #hasRequestsInFlight(): boolean {
    for (const connection of this.#connections) if (connection.hasRequests) return true;
    if ((this.kafkaServer?.connectionsCount ?? 0) > 0) return true;
    return this.#proxyServer.hasWrites || this.webSockets.hasRequests;
  }

  #createSubscriptions(framer: Framer): Subscriptions {
    const { limits, readsMax, partitionsPerConnectionMax, unsentSizeMax } = this.#settings;
    const [{ webSockets }, settings] = [this.#ports, cursorSettings(this.#settings)];
    return new Subscriptions({
      shard: this.#ports.gateway,
      leaders: this.#leaders,
      followerReads: this.#followerReads,
      tails: this.#tails,
      sendBudget: this.#sendBudget,
      deadlines: this.#deadlines,
      limits: {
        subscriptionsMax: limits.subscriptionsMax,
        partitionsMax: partitionsPerConnectionMax,
        creditMax: limits.creditMax,
        readsMax,
      },
      countCaughtUp: (size) => this.#metrics.caughtUp.add(size),
      countScanned: (size) => this.#metrics.filterScanned.add(size),
      wallMs: () => this.#ports.clock.wallMs(),
      frame: (routed, batches, ends, tag) => framer.push(routed, batches, ends, tag),
      records: this.#ports.recordWork,
      turns: nodeQueue(this.#scheduler),
      settings,
      fastPath: webSockets.fastPath && {
        native: webSockets.fastPath.fastPath.openCursors(settings, unsentSizeMax),
        wake: webSockets.wake,
      },
    });
  }

  #createOperations(routing: Routing): Operations {
    const { commands, nodeCommands, node, clock, coordinators, recordWork, services = noServices } = this.#ports;
    const { limits } = this.#settings;
    const missing = new MissingTopics(routing, commands, this.#settings.waitingSizeMax / 4);
    const count = this.#metrics.produce;
    const deadlines = this.#deadlines;
    const leaders = this.#leaders;
    const { batchSizeMax } = limits;
    const owners = this.#settings.authorization === undefined ? undefined : new ProducerOwners();
    const transactions = new Transactions({ leaders, commands, coordinators: this.#ports.transactionCoordinators }, owners);
    const verifications = new VerificationQueues(transactions.verifier, this.#settings.waitingSizeMax);
    const common = { deadlines, clock, recordWork };
    const schemaPorts = { ...common, services, count: this.#metrics.schemaValidated };
    const schemas = new SchemaValidator(schemaPorts, this.#settings.waitingSizeMax);
    const produce = new Produce({ ...common, leaders, verifications, schemas, missing, node, batchSizeMax, count });
    const groups = new Groups({ routing, commands, coordinators });
    const groupRouting = new GroupRouting(leaders, groups);
    const hosts = [...this.#ports.shareHosts];
    hosts[this.#ports.gateway] = this.sharePartitions;
    const { cluster, log, gateway } = this.#ports;
    if (this.#settings.hasAuditTopic) {
      const append = auditAppender({ routing, commands, produce, clock });
      const { nodeId } = cluster.view;
      this.#auditWriter = new AuditWriter({ nodeId, gateway, batchSizeMax, clock, log, count: this.#metrics.audit, append });
    }
    const audit = this.#auditWriter ?? this.#ports.audit ?? noAuditLog;
    const { security } = cluster.view;
    const authorizer = createAuthorizer(this.#settings.authorization, {
      security,
      audit,
      log,
      countDenied: this.#metrics.denied,
    });
    return {
      authorizer,
      audit,
      acls: new Acls(authorizer.policy, commands),
      quotas: new Quotas(security, commands, this.#settings.quotas.defaults),
      quotaEnforcer: new QuotaEnforcer(this.#settings.quotas, { security, clock, count: this.#metrics.quotas }),
      routing,
      leaders,
      followerReads: this.#followerReads,
      commands,
      nodeCommands,
      services,
      missing,
      produce,
      fetch: this.#fetch,
      groups,
      groupRouting,
      groupOffsets: new GroupOffsets(groupRouting, { routing, groups, transactions }),
      shares: new Shares({ leaders, deadlines, hosts }, true),
      localShares: new Shares({ leaders, deadlines, hosts }, false),
      transactions,
      ...loginOperations(this.#settings.login, {
        cluster,
        commands,
        clock,
        audit,
        log: this.#ports.log,
        count: this.#metrics.logins,
      }),
      node,
      clock,
      limits: sessionLimitsOf(this.#settings),
      counts: () => this.#nodeCounts(),
      administrationRefusal: administrationRefusal(this.#settings.listeners),
    };
  }

  /** Adds up the gauges of all the node's gateways. Those of other threads are as recent as their last sample. */
  #nodeCounts(): ReturnType<Operations['counts']> {
    this.#metricsSampler.sample();
    const total = (key: keyof typeof gatewayMetricDefinitions) =>
      valuesIn(this.#ports.metrics.buffers, gatewayMetricDefinitions, key).reduce((sum, value) => sum + value, 0);
    return { connections: total('connections') + total('kafkaConnections'), subscriptions: total('subscriptions') };
  }

  #createKafkaServer(operations: Operations): KafkaServer | undefined {
    const { kafka, log } = this.#ports;
    const { kafka: settings } = this.#settings;
    if (kafka === undefined || settings === undefined) return undefined;
    const { listeners, oversizeMemoryMax, requestMemoryMax } = settings;
    const { clock } = this.#ports;
    const fetchMemory = this.#fetchMemory;
    const { stallMsMin, limits } = this.#settings;
    const { cluster } = this.#ports;
    const { batchSizeMax } = limits;
    const countRejected = this.#metrics.produce.rejected;
    const { authorizer, quotaEnforcer, followerReads } = operations;
    const fastPathPorts = { cluster, followerReads, authorizer, quotaEnforcer, wake: kafka.wake, batchSizeMax, countRejected };
    const onForwardingEvents = () => {
      this.#proxyClient.handleLinkEvents();
      this.#proxyServer.handleLinkEvents();
    };
    const fastPath = kafka.fastPath && new KafkaFastPath({ ...kafka.fastPath, ...fastPathPorts, onForwardingEvents });
    return new KafkaServer({
      ...kafka,
      fastPath,
      operations,
      scheduler: this.#scheduler,
      cluster,
      listeners,
      login: this.#settings.login,
      oversizeMemoryMax,
      requestMemoryMax,
      fetchMemory,
      stallMsMin,
      clock,
      log,
      count: this.#metrics.kafka,
    });
  }

  #createNativeWebSocketServer(sockets: WebSocketSockets): NativeWebSocketServer {
    const { messagesSizeMax, sendsFiles } = this.#settings;
    const { clock, log } = this.#ports;
    return new NativeWebSocketServer(this.#listenerPorts(), {
      ...sockets,
      library: this.#ports.library,
      oversizeMemoryMax: messagesSizeMax,
      allowsZeroCopy: sendsFiles,
      onCursorEvents: () => this.#subscriptions.cursors.handleEvents(),
      countRejected: this.#metrics.produce.rejected,
      clock,
      log,
    });
  }

  #listenerPorts(): WebSocketListenerPorts {
    const { listeners, limits, bodySizeMax, bodiesSizeMax } = this.#settings;
    return {
      listeners,
      messageSizeMax: receivedSizeMax(limits.messageSizeMax),
      helloSizeMax: this.operations.limits.helloSizeMax,
      bodySizeMax,
      bodiesSizeMax,
      idleMsMax: limits.idleMsMax * 2,
      admit: (name, origin, listener) => this.#admission.check(name, origin, listener),
      open: (socket) => this.#open(socket),
      enter: (client) => this.#enter(client),
      addresses: this.#addresses,
      serve: (request) => this.serve(request),
      screen: (head) => this.#http.screen(head),
      elementQuotaOf: ({ host }) => this.#scheduler.elementQuotaOf(networkOf(host)),
      rejected: ({ by, reason, address }) => {
        this.#metrics.rejected(by);
        // A page retries, and is also rejected for each file that it loads. An address at its limit retries too.
        const onceKey = by === 'origin' ? reason : by === 'too-many-per-address' ? `${by} ${address}` : undefined;
        this.#ports.log.info({ address, reason }, 'connection or request rejected', onceKey);
      },
      countRejection: (by) => this.#metrics.rejected(by),
      onException: (error, address) => this.#scheduler.onException(error, { protocol: 'http', address }),
      onFault: this.#ports.onFault,
    };
  }

  #enter(client: ClientTransport): UpgradeRejection | undefined {
    const status = '503 Service Unavailable';
    if (!this.#addresses.enterForwarded(client)) return { status, ...tooManyFromAddress };
    if (!this.#isDraining && !this.#isClosed && this.#addresses.limiterOf(client).enter(client.host)) return undefined;
    this.#addresses.leaveForwarded(client);
    return { status, by: 'too-many-connections', reason: 'the node is not accepting more connections' };
  }

  #leave(client: ClientTransport): void {
    this.#addresses.limiterOf(client).leave(client.host);
    this.#addresses.leaveForwarded(client);
  }

  #open(socket: Socket): Connection | undefined {
    if (this.operations.quotaEnforcer.admitsAddress(socket.transport.host)) return this.#addConnection(socket);
    this.#leave(socket.transport);
    return undefined;
  }

  #addConnection(socket: Socket): Connection {
    const connection = new Connection(socket, this.#connectionPorts);
    this.#connections.add(connection);
    this.#metrics.opened.add();
    return connection;
  }

  async serve(request: HttpRequest): Promise<HttpResponse> {
    const reply = await this.#http.serve(request);
    this.#metrics.http(reply.status);
    return reply;
  }
}
