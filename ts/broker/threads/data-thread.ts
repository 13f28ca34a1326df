// The top-level object of a *data thread*, one of the worker threads that carry a node's traffic. It has two halves. Its *shard*
// stores some of the node's partitions (../shard-subsystem.ts). Its *gateway* serves client connections, and passes each request
// to the shard or node that has the partition (../gateway-subsystem.ts).
//
// The *cluster thread*, the process's main thread, calls the public methods of `DataThread` by message: to create and delete
// replicas (`assign`), to change leaders (`applyRoles`), to update routing (`applyView`), and for housekeeping. Most of them only
// forward the call to one of the halves. Every five seconds, the thread reports its usage back.

import { getHeapStatistics } from 'node:v8';
import type { MessagePort } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import { type Counter, type Gauge, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { Result } from '@millrace/common/result';
import { advance, type Stepwise } from '@millrace/common/stepwise';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import { offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { type StaticViewInfo, type ViewChange, withRoutes } from '../../cluster/view.js';
import { ClusterCatalog } from '../../coordinator/groups/cluster/cluster-catalog.js';
import type { CoordinatorSettings } from '../../coordinator/groups/settings.js';
import type { TransactionSettings } from '../../coordinator/transactions/settings.js';
import { ShardTransactions } from '../../coordinator/transactions/shard-transactions.js';
import type { ScanTask } from '../../gateway/http/ports.js';
import { transactionPartitions } from '../../gateway/operations/partition-transactions.js';
import type { GatewaySettings } from '../../gateway/settings.js';
import type { HostResult, ShardAssignment } from '../../model/assignment.js';
import { driveOfShard } from '../../model/drives.js';
import type { FetchedShare, ShareCall } from '../../model/groups/share-records.js';
import type { LogLookup, LookupResult } from '../../model/log-lookup.js';
import { methodProxy } from '../../model/method-proxy.js';
import type { ConnectionUsage, PartitionRoute, SystemClock, TopicRoute } from '../../model/ports.js';
import type { ReplicaLogEnd, RoleUpdate } from '../../model/replication.js';
import type { ServiceCall, ServiceCaller, ServiceName } from '../../model/services.js';
import type { HandoverCall, HandoverResult } from '../../model/shard-moves.js';
import type { CleaningPlan } from '../../native/cleaning.js';
import { openConnectionLimiter } from '../../native/connection-limiter.js';
import { pinToCore } from '../../native/process.js';
import { openDoorbell, watchDoorbell } from '../../native/wakeup.js';
import type { AcceptedConnection } from '../../rpc/peer/hello.js';
import type { PeerTls } from '../../rpc/peer/transport.js';
import { ThreadChannel, type VoidMethods } from '../../rpc/thread-channel.js';
import type { CompactedLog, PlanEnd } from '../../shard/cleaning.js';
import type { RepairCall, StepOutcome } from '../../shard/repair.js';
import type { SharedTime } from '../clock.js';
import { GatewaySubsystem, type StaticNodeInfo } from '../gateway-subsystem.js';
import type { GroupLagReport } from '../health/group-lags.js';
import { lookUpLogs } from '../health/log-lookups.js';
import { type ShardSubsystem, startShard } from '../shard-subsystem.js';
import type { ClusterThread, GatewayAddresses, GatewayCommands, ListenPurpose, NodeHealth } from './messages.js';
import { ThreadLog } from './thread-log.js';
import { TickLoop } from './tick-loop.js';
import type { ThreadWiring } from './wiring.js';

/** Startup parameters of a data thread. */
export interface DataThreadStart {
  readonly wiring: ThreadWiring;
  /** ID of the connection limiter shared by all threads. */
  readonly connectionLimiterId: number;
  /** The id of the open data directory of the thread's shard, and the number of that directory's first shard. */
  readonly directory: number;
  readonly firstShard: number;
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

/** A data thread. It hosts one shard and one gateway. The cluster thread calls its public methods over `port`. */
export class DataThread {
  readonly gateway: GatewaySubsystem;
  readonly #nodeId: number;
  readonly #cluster: VoidMethods<ClusterThread>;
  readonly #loop: TickLoop;
  readonly #log: ThreadLog;
  readonly #stopWatching: () => void;
  /** The number of the thread, its shard and its gateway. */
  readonly #number: number;
  readonly #subsystem: ShardSubsystem;
  /** The transaction coordinators are not part of the shard, because they write markers through the gateway. */
  readonly #transactions: ShardTransactions;
  readonly #catalog: ClusterCatalog;
  readonly #wakes: Counter;
  readonly #busy: Gauge;
  readonly #heap: Gauge;
  readonly #clock: SystemClock;
  #isDiskFull = false;
  #isClosed = false;
  #utilization: ReturnType<typeof performance.eventLoopUtilization> | undefined;
  #stopReporting: () => void = () => undefined;
  #nextReportStep: NodeJS.Immediate | undefined;

  constructor(start: DataThreadStart, clock: SystemClock, port: MessagePort) {
    const { wiring, facts, gateway, node } = start;
    this.#nodeId = facts.nodeId;
    this.#number = wiring.shard.shard;
    this.#clock = clock;
    const { call, send } = new ThreadChannel<ClusterThread>(port, { keepsThreadAlive: true, movedBuffers }).serve(this);
    this.#cluster = send;
    const writer = new MetricsWriter(wiring.metricsBuffer);
    const copies = writer.counter('copies');
    this.#wakes = writer.counter('wakes');
    this.#busy = writer.gauge('busy');
    this.#heap = writer.gauge('heap');
    this.#loop = new TickLoop(clock, () => this.#wakes.add());
    this.#log = new ThreadLog(clock, send.log);
    const doorbell = watchDoorbell(openDoorbell(wiring.doorbell), () => this.#loop.wake());
    this.#stopWatching = () => doorbell.close();
    this.#catalog = new ClusterCatalog(clock, facts.groupSettings);
    this.#subsystem = this.#openShard(start);
    this.#transactions = this.#openTransactions(start);
    if (start.core !== undefined) this.#pinToCore(start.core);
    this.gateway = new GatewaySubsystem(wiring.gateway, {
      metricsBuffers: wiring.metricsBuffers,
      onCopy: () => copies.add(),
      loop: this.#loop,
      doorbell: wiring.doorbell,
      connectionLimiter: openConnectionLimiter(start.connectionLimiterId),
      clock,
      facts,
      node,
      settings: gateway,
      shard: this.#subsystem,
      transactions: this.#transactions,
      log: this.#log,
      peerTls: start.peerTls,
      commands: methodProxy<GatewayCommands>(call.command),
    });
    this.#catalog.follow(this.gateway.operations.authorizer);
    for (const { host } of wiring.shard.links) new ThreadChannel(host).serve(this.gateway.shardHost, acquiredBuffers);
    this.#reportUsage();
  }

  #openShard({ wiring, directory, firstShard, coordinators, peerTls, gateway }: DataThreadStart): ShardSubsystem {
    return startShard(wiring.shard, {
      directory,
      firstShard,
      clock: this.#clock,
      loop: this.#loop,
      doorbell: wiring.doorbell,
      coordinators,
      cluster: this.#catalog,
      log: this.#log,
      peerTls,
      timeouts: gateway.timeouts,
      onOffline: (reason) => this.#cluster.offline(this.#number, reason),
      onIsrProposals: this.#cluster.isrProposals,
      onSuspects: this.#cluster.suspects,
      onLinkOverdue: this.#cluster.linkOverdue,
      onNoSpace: () => this.#cluster.noSpace(this.#number),
      onGroupsProblem: (problem) => this.#cluster.coordinatorProblem(this.#number, problem),
    });
  }

  /** The gateway starts later, but before any coordinator. */
  #openTransactions({ wiring, transactions: settings }: DataThreadStart): ShardTransactions {
    const partitions = () => transactionPartitions(this.gateway.operations.leaders);
    const transactions = new ShardTransactions({
      openLog: (handle, leaderEpoch) => this.#subsystem.shard.internalLogs.open(handle, leaderEpoch),
      partitions: {
        exists: (partition) => partitions().exists(partition),
        writeMarker: (partition, marker, done) => partitions().writeMarker(partition, marker, done),
      },
      allocateProducer: () => this.gateway.operations.commands.allocateProducer(),
      producerIdsStart: () => this.gateway.watch.view.producerIdsStart,
      clock: this.#clock,
      settings,
      metricsBuffer: wiring.shard.transactionsMetricsBuffer,
      logger: this.#log,
      onProblem: (problem) => this.#cluster.coordinatorProblem(this.#number, problem),
    });
    for (const link of wiring.shard.links) new ThreadChannel(link.transactions).serve(transactions);
    return transactions;
  }

  /**
   * Pins this thread to a core. This must happen before the rings are touched, because the kernel allocates their pages on
   * the NUMA node of the first writer.
   */
  #pinToCore(core: number): void {
    const problem = pinToCore(core);
    if (problem !== undefined)
      this.#log.info({ core, problem }, 'could not pin a data thread to its core; it will run on any core');
  }

  #shard(shard: number): ShardSubsystem {
    assert(shard === this.#number, `shard ${shard} is not on this thread`);
    return this.#subsystem;
  }

  /** Does nothing. Its response shows that the thread has opened its shard and its gateway. */
  opened(): void {
    // The constructor has done the work.
  }

  assign(assignment: ShardAssignment, done: (results: readonly HostResult[]) => void): void {
    this.#shard(assignment.shard).shard.assignments.assign(assignment, done);
    this.#loop.wakeSoon();
  }

  applyRoles(update: RoleUpdate): void {
    this.#shard(update.shard).applyRoles(update);
  }

  logEnds(names: readonly PartitionName[]): readonly ReplicaLogEnd[] {
    return this.#subsystem.shard.roles.logEnds(names);
  }

  /** The offset below which every batch of the replica is in its segment, or 0 if the shard does not have the replica. */
  writtenOffset(name: PartitionName): number {
    const { store, shard } = this.#subsystem;
    const handle = shard.assignments.handleOf(name);
    return (handle === undefined ? undefined : store.partition(handle)?.writtenOffset) ?? 0;
  }

  lookUp(lookups: readonly LogLookup[]): Promise<readonly LookupResult[]> {
    const extentOf = ({ shard, handle }: PartitionRoute) =>
      this.#isClosed || shard !== this.#number ? undefined : this.#subsystem.store.extent(handle);
    return lookUpLogs({ routing: this.gateway.operations.routing, clock: this.#clock, extentOf }, lookups);
  }

  setGroupLags(report: GroupLagReport): void {
    this.gateway.groupLags = report;
  }

  surveyCleaning(): readonly CompactedLog[] {
    return this.#subsystem.shard.cleaning.survey();
  }

  planCleaning(log: CompactedLog): CleaningPlan | undefined {
    return this.#subsystem.shard.cleaning.plan(log);
  }

  endCleaning(log: CompactedLog, planId: number, end: PlanEnd): boolean {
    return this.#subsystem.shard.cleaning.end(log, planId, end);
  }

  async handOver(call: HandoverCall): Promise<HandoverResult> {
    return this.#subsystem.shard.handovers.serve(call);
  }

  /** Runs a step of the scrub or of a repair. */
  repair(name: PartitionName, call: RepairCall): Promise<StepOutcome> {
    return new Promise((resolve) => this.#subsystem.shard.repair.call(name, call, resolve));
  }

  pauseReplication(isPaused: boolean): void {
    this.#subsystem.replication.setPaused(isPaused);
    this.#loop.wakeSoon();
  }

  attachService(name: ServiceName, port: MessagePort): void {
    this.gateway.services.attach(name, port);
  }

  callService({ service, method, args }: ServiceCall): ReturnType<ServiceCaller['call']> {
    return this.gateway.services.call(service, method, args);
  }

  attachTier(port: MessagePort): void {
    this.#subsystem.attachTier(port);
  }

  replicaUsage(): readonly ReplicaUsage[] {
    return this.#subsystem.shard.replicaUsages();
  }

  /** Updates the coordinators before the gateway, so that a request routed to a coordinator always finds it. */
  applyView({ changed, removed, ...change }: ViewChange): void {
    const topics = changed.map(({ route: { name, topicId, partitions } }) => ({
      name,
      topicId,
      partitionsCount: partitions.length,
    }));
    this.#catalog.apply({ changed: topics, removed, groups: change.groups });
    for (const { name, topicId } of removed) this.#subsystem.groups.forgetTopic(name, topicId);
    const hasCoordinators = ({ name }: TopicRoute) => name === offsetsTopic || name === transactionsTopic;
    for (const { route } of changed) if (hasCoordinators(route)) this.#assignCoordinators(route);
    for (const { topicId, routes } of change.rerouted ?? []) {
      const topic = this.gateway.watch.view.topicById(topicId);
      if (topic !== undefined && hasCoordinators(topic)) this.#assignCoordinators(withRoutes(topic, routes));
    }
    this.gateway.watch.apply({ changed, removed, ...change });
  }

  #assignCoordinators({ name, partitions, batchSizeMax }: TopicRoute): void {
    const own = partitions.filter(
      ({ shard, leader, isMoving }) => shard === this.#number && leader === this.#nodeId && !isMoving,
    );
    if (name === offsetsTopic) this.#subsystem.groups.lead(own, { partitionsCount: partitions.length, batchSizeMax });
    else this.#transactions.lead(own, partitions.length);
  }

  #reportUsage(): void {
    this.#stopReporting = this.#clock.after(usageIntervalMs, () => this.#reportUsage());
    // Count a wake-up even when the thread is idle, because the stall detector treats an unchanged counter as a stall.
    this.#wakes.add();
    const utilization = performance.eventLoopUtilization();
    // Skip the first sample, because startup work is not load.
    if (this.#utilization !== undefined)
      this.#busy.set(performance.eventLoopUtilization(utilization, this.#utilization).utilization);
    this.#utilization = utilization;
    this.#heap.set(getHeapStatistics().total_physical_size);
    const { shard, store, groups, replication } = this.#subsystem;
    // A leader's write that fails for lack of space is reported at once. A follower's is only flagged, so the flag is polled
    // here.
    if (this.#isDiskFull && store.binding.takeLackOfSpace()) this.#cluster.noSpace(this.#number);
    shard.metricsSampler.sample(this.#clock.monotonicMs());
    replication.sampleMetrics();
    groups.updateMetrics();
    this.#transactions.updateMetrics();
    if (this.#nextReportStep === undefined) this.#continueReport(this.#sendUsage());
  }

  /**
   * The report reads every committed offset, which can take 100 ms, so it gets one millisecond of each turn of the event loop.
   */
  #continueReport(report: Stepwise): void {
    const endMs = this.#clock.monotonicMs() + 1;
    const { done } = advance(report, () => this.#clock.monotonicMs() >= endMs);
    this.#nextReportStep = done === true ? undefined : setImmediate(() => this.#continueReport(report));
  }

  *#sendUsage(): Stepwise {
    const { shard, groups } = this.#subsystem;
    const topics = shard.metricsSampler.usage;
    this.#cluster.usage({ topics, commits: yield* groups.commits(), skipped: this.gateway.skippedRecords });
  }

  /** Takes over a connection from another node, and closes its descriptor when it ends. */
  adopt(connection: AcceptedConnection): void {
    if (connection.plane.kind === 'proxy') this.gateway.acceptProxy(connection);
    else this.#subsystem.replication.adopt(connection);
  }

  /** Starts listening. Returns the gateway's addresses, or an error message. */
  listen(purpose: ListenPurpose): Promise<Result<GatewayAddresses, string>> {
    return this.gateway.listen(purpose);
  }

  setHealth(condition: NodeHealth): void {
    this.gateway.setHealth(condition);
    const isDiskFull = driveOfShard(condition.drives, this.#number)?.state === 'full';
    if (isDiskFull === this.#isDiskFull) return;
    this.#isDiskFull = isDiskFull;
    this.#subsystem.store.binding.setDiskFull(isDiskFull);
    this.#loop.wakeSoon();
  }

  /** Returns the thread's busiest connections over the next second. */
  connections(): Promise<readonly ConnectionUsage[]> {
    return this.gateway.sampleTraffic();
  }

  handOverClients(reason: string, reconnectAfterMs: number): Promise<void> {
    return this.gateway.handOverClients(reason, reconnectAfterMs);
  }

  async drain(reason: string, reconnectAfterMs: number): Promise<void> {
    this.#subsystem.groups.drain();
    await this.gateway.drain(reason, reconnectAfterMs);
  }

  /** Called after every gateway of the node has drained, so no requests are in flight. Returns the errors that occurred. */
  async close(): Promise<readonly string[]> {
    this.#isClosed = true;
    this.#stopReporting();
    clearImmediate(this.#nextReportStep);
    this.#catalog.close();
    this.#transactions.close();
    await this.gateway.close();
    this.#loop.stop();
    this.#stopWatching();
    const problem = this.#subsystem.close();
    return problem === undefined ? [] : [problem];
  }
}

/** The batches that a share group's fetch has acquired on this shard. They move to the gateway's thread without a copy. */
function acquiredBuffers(response: Result<unknown, Failure>, [call]: [ShareCall]): readonly ArrayBuffer[] {
  const fetched = call.operation === 'acquire' && response.ok ? (response.value as readonly FetchedShare[]) : [];
  return fetched.flatMap(({ result }) => (result.ok ? [result.value.batches.buffer as ArrayBuffer] : []));
}

/**
 * A search has its batches scanned by a worker thread (../record-pool.ts). Their buffer is transferred, because copying it would
 * cost more than the scan.
 */
function movedBuffers(method: string, [command, args]: readonly unknown[]): readonly ArrayBuffer[] {
  return method === 'command' && command === ('scanRecords' satisfies keyof GatewayCommands)
    ? [(args as [ScanTask])[0].batches.buffer]
    : [];
}
