import { assert } from '@millrace/common/assert';
import { type Counter, type Gauge, MetricsWriter } from '@millrace/common/metrics/buffer';
import { advance, mapNested, type Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import { offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import type { StaticViewInfo, ViewChange } from '../../cluster/view.js';
import { ClusterCatalog } from '../../coordinator/groups/cluster/cluster-catalog.js';
import type { CoordinatorSettings } from '../../coordinator/groups/settings.js';
import type { TransactionSettings } from '../../coordinator/transactions/settings.js';
import { ShardTransactions } from '../../coordinator/transactions/shard-transactions.js';
import { transactionPartitions } from '../../gateway/operations/partition-transactions.js';
import type { GatewaySettings } from '../../gateway/settings.js';
import type { SystemClock, TopicRoute } from '../../model/ports.js';
import { openConnectionLimiter } from '../../native/connection-limiter.js';
import { copierOf } from '../../native/copy.js';
import { pinToCore } from '../../native/process.js';
import { openDoorbell, watchDoorbell } from '../../native/wakeup.js';
import type { AcceptedConnection } from '../../rpc/peer/hello.js';
import { discard, type PeerTls } from '../../rpc/peer/transport.js';
import type { SharedTime } from '../clock.js';
import { GatewaySubsystem, type StaticNodeInfo } from '../gateway-subsystem.js';
import { type ShardSubsystem, startShard } from '../shard-subsystem.js';
import type { CommandCall, FromDataThread, ListenPurpose, NodeHealth, ToDataThread } from './messages.js';
import { serveCleaning } from './remote-cleaning.js';
import { serveShares } from './remote-shares.js';
import { serveTransactions } from './remote-transactions.js';
import { ThreadLog } from './thread-log.js';
import { TickLoop } from './tick-loop.js';
import type { ThreadWiring } from './wiring.js';

/** Startup parameters of a data thread. */
export interface DataThreadStart {
  readonly wiring: ThreadWiring;
  /** ID of the connection limiter shared by all threads. */
  readonly connectionLimiterId: number;
  /** The id of the open data directory. */
  readonly directory: number;
  readonly time: SharedTime;
  readonly facts: StaticViewInfo;
  readonly gateway: GatewaySettings;
  readonly node: StaticNodeInfo;
  readonly coordinators: CoordinatorSettings;
  readonly transactions: TransactionSettings;
  /** Absent if nodes do not use TLS. */
  readonly peerTls?: PeerTls | undefined;
  /** The core to pin the thread to. If absent, the kernel schedules it freely. */
  readonly core?: number;
}

const usageIntervalMs = 5000;

/** A data thread. It hosts shards and gateways, and exchanges control messages with the cluster thread. */
export class DataThread {
  readonly gateways: readonly GatewaySubsystem[];
  readonly #nodeId: number;
  readonly #send: (message: FromDataThread) => void;
  readonly #loop: TickLoop;
  readonly #log: ThreadLog;
  readonly #stopWatching: () => void;
  readonly #shards = new Map<number, ShardSubsystem>();
  /** The transaction coordinators, by shard. They are not part of their shard, because they write markers through the gateway. */
  readonly #transactions = new Map<number, ShardTransactions>();
  readonly #catalog: ClusterCatalog;
  readonly #wakes: Counter;
  readonly #busy: Gauge;
  /** Topics with committed offsets. Their end offsets are reported so that group lag can be computed. */
  #isDiskFull = false;
  #lagTopics: ReadonlySet<TopicId> = new Set();
  #utilization: ReturnType<typeof performance.eventLoopUtilization> | undefined;
  #stopReporting: () => void = () => undefined;
  #nextReportStep: NodeJS.Immediate | undefined;

  constructor(start: DataThreadStart, clock: SystemClock, send: (message: FromDataThread) => void) {
    const { wiring, facts, gateway, node } = start;
    this.#nodeId = facts.nodeId;
    this.#send = send;
    const writer = new MetricsWriter(wiring.metricsBuffer);
    const copies = writer.counter('copies');
    this.#wakes = writer.counter('wakes');
    this.#busy = writer.gauge('busy');
    this.#loop = new TickLoop(clock, () => this.#wakes.add());
    this.#log = new ThreadLog(clock, (line) => send({ kind: 'log', line }));
    const doorbell = watchDoorbell(openDoorbell(wiring.doorbell), () => this.#loop.wake());
    this.#stopWatching = () => doorbell.close();
    this.#catalog = new ClusterCatalog(clock, facts.groupSettings);
    for (const shard of wiring.shards) this.#openShard(shard, start, clock);
    if (start.core !== undefined) this.#pinToCore(start.core);
    const sendCommand = (id: number, call: CommandCall) => send({ kind: 'command', id, call });
    const common = {
      metricsBuffers: wiring.metricsBuffers,
      copy: copierOf(() => copies.add()),
      loop: this.#loop,
      doorbell: wiring.doorbell,
      connectionLimiter: openConnectionLimiter(start.connectionLimiterId),
      clock,
      facts,
      node,
      settings: gateway,
      localShard: (shard: number) => this.#shards.get(shard),
      localTransactions: (shard: number) => this.#transactions.get(shard),
      log: this.#log,
      peerTls: start.peerTls,
      sendCommand,
    };
    this.gateways = wiring.gateways.map((each) => new GatewaySubsystem(each, common));
    if (wiring.shards.length > 0) this.#catalog.follow(this.#gateway.operations.authorizer);
    for (const { shares } of wiring.shards.flatMap(({ links }) => links)) serveShares(shares, this.#gateway.sharePartitions);
    this.#reportUsage(clock);
    send({ kind: 'opened' });
  }

  #openShard(shardWiring: ThreadWiring['shards'][number], start: DataThreadStart, clock: SystemClock): void {
    const { shard } = shardWiring;
    const { wiring, directory, coordinators } = start;
    const subsystem = startShard(shardWiring, {
      directory,
      clock,
      loop: this.#loop,
      doorbell: wiring.doorbell,
      coordinators,
      cluster: this.#catalog,
      log: this.#log,
      peerTls: start.peerTls,
      timeouts: start.gateway.timeouts,
      onOffline: (reason) => this.#send({ kind: 'offline', shard, reason }),
      onIsrProposals: (proposals) => this.#send({ kind: 'isr-proposals', proposals }),
      onSuspects: (suspects) => this.#send({ kind: 'suspects', suspects }),
      onNoSpace: () => this.#send({ kind: 'no-space' }),
      onGroupsProblem: (problem) => this.#send({ kind: 'coordinator-problem', shard, problem }),
    });
    this.#shards.set(shard, subsystem);
    const partitions = () => transactionPartitions(this.#gateway.operations.leaders);
    const transactions = new ShardTransactions({
      openLog: (handle, leaderEpoch) => subsystem.shard.internalLogs.open(handle, leaderEpoch),
      partitions: {
        exists: (partition) => partitions().exists(partition),
        writeMarker: (partition, marker, done) => partitions().writeMarker(partition, marker, done),
      },
      allocateProducer: () => this.#gateway.commands.allocateProducer(),
      producerIdsStart: () => this.#gateway.watch.view.producerIdsStart,
      clock,
      settings: start.transactions,
      metricsBuffer: shardWiring.transactionsMetricsBuffer,
      logger: this.#log,
      onProblem: (problem) => this.#send({ kind: 'coordinator-problem', shard, problem }),
    });
    for (const link of shardWiring.links) serveTransactions(link.transactions, transactions);
    this.#transactions.set(shard, transactions);
  }

  /** The gateways start after the shards. */
  get #gateway(): GatewaySubsystem {
    const [gateway] = this.gateways;
    assert(gateway !== undefined, 'a thread with a shard must have a gateway');
    return gateway;
  }

  /**
   * Pins this thread to a core. This must happen after the shards have started their I/O threads, so that those do not
   * inherit the affinity. It must also happen before the rings are touched, because the kernel allocates their pages on the
   * NUMA node of the first writer.
   */
  #pinToCore(core: number): void {
    const problem = pinToCore(core);
    if (problem !== undefined)
      this.#log.info({ core, problem }, 'could not pin a data thread to its core; it will run on any core');
  }

  receive(message: ToDataThread): void {
    switch (message.kind) {
      case 'assign':
        this.#assign(message);
        return;
      case 'log-ends': {
        const { id, shard, names } = message;
        this.#send({ kind: 'log-ends', id, ends: this.#shards.get(shard)?.shard.roles.logEnds(names) ?? [] });
        return;
      }
      case 'cleaning':
        this.#serveCleaning(message);
        return;
      case 'handover':
        return void this.#serveHandover(message);
      case 'repair': {
        const { id, shard, name, call } = message;
        this.#shards.get(shard)?.shard.repair.call(name, call, (outcome) => this.#send({ kind: 'repair', id, outcome }));
        return;
      }
      case 'roles':
        this.#shards.get(message.update.shard)?.applyRoles(message.update);
        return;
      case 'view':
        this.#applyView(message.change);
        this.#send({ kind: 'view-applied', version: message.change.version });
        return;
      case 'peer-connection':
        this.#adopt(message.connection);
        return;
      case 'pause-replication':
        for (const { replication } of this.#shards.values()) replication.setPaused(message.isPaused);
        this.#loop.wakeSoon();
        return;
      case 'service':
        this.#gateway.services.attach(message.name, message.port);
        return;
      case 'tier':
        this.#shards.get(message.shard)?.attachTier(message.port);
        return;
      case 'listen':
        return void this.#listen(message.purpose);
      case 'command-result':
        this.gateways[0]?.commands.onResponse(message.id, message.result);
        return;
      case 'health':
        this.#setHealth(message.health);
        return;
      case 'replica-usage': {
        const replicas = [...this.#shards.values()].flatMap(({ shard }) => shard.replicaUsages());
        this.#send({ kind: 'replica-usage', id: message.id, replicas });
        return;
      }
      case 'list-connections':
        return void this.#listConnections(message.id);
      case 'drain':
        return void this.#drain(message.reason, message.reconnectAfterMs);
      case 'close':
        return void this.#close();
    }
  }

  /** Updates the coordinators before the gateways, so that a request routed to a coordinator always finds it. */
  #applyView({ changed, removed, ...change }: ViewChange): void {
    const topics = changed.map(({ route: { name, topicId, partitions } }) => ({
      name,
      topicId,
      partitionsCount: partitions.length,
    }));
    this.#catalog.apply({ changed: topics, removed, groups: change.groups });
    for (const { groups } of this.#shards.values()) for (const { name, topicId } of removed) groups.forgetTopic(name, topicId);
    for (const { route } of changed)
      if (route.name === offsetsTopic || route.name === transactionsTopic) this.#assignCoordinators(route);
    for (const gateway of this.gateways) gateway.watch.apply({ changed, removed, ...change });
  }

  #assignCoordinators({ name, partitions, batchSizeMax }: TopicRoute): void {
    for (const [number, { groups }] of this.#shards) {
      const own = partitions.filter(({ shard, leader }) => shard === number && leader === this.#nodeId);
      if (name === offsetsTopic) groups.lead(own, { partitionsCount: partitions.length, batchSizeMax });
      else this.#transactions.get(number)?.lead(own, partitions.length);
    }
  }

  #reportUsage(clock: SystemClock): void {
    this.#stopReporting = clock.after(usageIntervalMs, () => this.#reportUsage(clock));
    // Count a wake-up even when the thread is idle, because the stall detector treats an unchanged counter as a stall.
    this.#wakes.add();
    const utilization = performance.eventLoopUtilization();
    // Skip the first sample, because startup work is not load.
    if (this.#utilization !== undefined)
      this.#busy.set(performance.eventLoopUtilization(utilization, this.#utilization).utilization);
    this.#utilization = utilization;
    for (const { shard, store, groups, replication } of this.#shards.values()) {
      // The shard reports a leader's rejections at once, but does not see a follower's.
      if (this.#isDiskFull && store.takeLackOfSpace()) this.#send({ kind: 'no-space' });
      shard.metricsSampler.sample(clock.monotonicMs());
      replication.sampleMetrics();
      groups.updateMetrics();
    }
    for (const transactions of this.#transactions.values()) transactions.updateMetrics();
    if (this.#nextReportStep === undefined) this.#continueReport(this.#sendUsage(), clock);
  }

  /** The report reads every committed offset, which can take 100 ms, so it gets one millisecond of each turn of the event loop. */
  #continueReport(report: Stepwise, clock: SystemClock): void {
    const endMs = clock.monotonicMs() + 1;
    const { done } = advance(report, () => clock.monotonicMs() >= endMs);
    this.#nextReportStep = done === true ? undefined : setImmediate(() => this.#continueReport(report, clock));
  }

  *#sendUsage(): Stepwise {
    const shards = [...this.#shards.values()];
    const usage = {
      topics: shards.flatMap(({ shard }) => shard.metricsSampler.usage),
      commits: (yield* mapNested(shards, ({ groups }) => groups.commits())).flat(),
      ends: (yield* mapNested(shards, ({ shard }) => shard.endsOf(this.#lagTopics))).flat(),
      skipped: this.gateways.flatMap(({ skippedRecords }) => skippedRecords),
    };
    this.#send({ kind: 'usage', usage });
  }

  #assign({ number, assignment }: Extract<ToDataThread, { kind: 'assign' }>): void {
    const { shard } = assignment;
    this.#shards
      .get(shard)
      ?.shard.assignments.assign(assignment, (results) => this.#send({ kind: 'assigned', number, shard, results }));
    this.#loop.wakeSoon();
  }

  #serveCleaning({ id, shard, call }: Extract<ToDataThread, { kind: 'cleaning' }>): void {
    const cleaning = this.#shards.get(shard)?.shard.cleaning;
    assert(cleaning !== undefined, `shard ${shard} is not on this thread`);
    this.#send({ kind: 'cleaning', id, result: serveCleaning(cleaning, call) });
  }

  async #serveHandover({ id, shard, call }: Extract<ToDataThread, { kind: 'handover' }>): Promise<void> {
    const handovers = this.#shards.get(shard)?.shard.handovers;
    assert(handovers !== undefined, `shard ${shard} is not on this thread`);
    this.#send({ kind: 'handover', id, result: await handovers.serve(call) });
  }

  #adopt(connection: AcceptedConnection): void {
    const [gateway] = this.gateways;
    const shard = this.#shards.get(connection.plane.shard);
    if (connection.plane.kind === 'proxy' && gateway !== undefined) gateway.acceptProxy(connection);
    else if (connection.plane.kind === 'replication' && shard !== undefined) shard.replication.adopt(connection);
    else discard(connection);
  }

  async #listen(purpose: ListenPurpose): Promise<void> {
    const addresses = await Promise.all(this.gateways.map((gateway) => gateway.listen(purpose)));
    this.#send({ kind: 'listening', addresses });
  }

  #setHealth(condition: NodeHealth): void {
    this.#lagTopics = new Set(condition.groups.committed);
    for (const gateway of this.gateways) gateway.setHealth(condition);
    const isDiskFull = condition.produceRejection?.error === 'disk-full';
    if (isDiskFull === this.#isDiskFull) return;
    this.#isDiskFull = isDiskFull;
    for (const { store } of this.#shards.values()) store.setDiskFull(isDiskFull);
    this.#loop.wakeSoon();
  }

  async #listConnections(id: number): Promise<void> {
    const connections = await Promise.all(this.gateways.map((gateway) => gateway.sampleTraffic()));
    this.#send({ kind: 'connections', id, connections: connections.flat() });
  }

  async #drain(reason: string, reconnectAfterMs: number): Promise<void> {
    for (const { groups } of this.#shards.values()) groups.drain();
    await Promise.all(this.gateways.map((gateway) => gateway.drain(reason, reconnectAfterMs)));
    this.#send({ kind: 'drained' });
  }

  /** Called after every gateway of the node has drained, so no requests are in flight. */
  async #close(): Promise<void> {
    this.#stopReporting();
    clearImmediate(this.#nextReportStep);
    this.#catalog.close();
    for (const transactions of this.#transactions.values()) transactions.close();
    await Promise.all(this.gateways.map((gateway) => gateway.close()));
    this.#loop.stop();
    this.#stopWatching();
    const problems = [...this.#shards.values()].flatMap((subsystem) => subsystem.close() ?? []);
    this.#send({ kind: 'closed', problems });
  }
}
