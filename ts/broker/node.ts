// Assembles a running node from its parts, and orders their startup and shutdown. lifecycle.ts calls `Node.start` and `stop`.
//
// The main thread, called the *cluster thread*, runs the *control plane* (Raft, the metadata and the controller, in ts/cluster)
// and the housekeeping: health checks, compaction scheduling and repair. Each *data thread* has one *shard*, which stores some of
// the partitions, and one *gateway*, which serves clients. Most of the constructor passes events between the control plane and
// those threads.
//
// Startup reserves the ports, recovers the data directories, and opens the peer port and the HTTP status endpoints. It lets
// clients in only after the controller has registered the node and the shards have opened their partitions.

import { isDeepStrictEqual } from 'node:util';
import type { Worker } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import { formatAddress, parseAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { type Failure, retryOf } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { isCoordinatorTopic, offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import type { Logger } from 'pino';
import type { LocalUsage } from '../cluster/balance/usage-collector.js';
import { ControlPlane } from '../cluster/control-plane.js';
import type { ClusterTimeOptions } from '../cluster/node/cluster-time.js';
import { fixedSettings } from '../gateway/settings.js';
import { selectBusiest } from '../gateway/sockets/traffic.js';
import type { HostResult } from '../model/assignment.js';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { adminListenersOf, defaultConnectionsMax, trustedProxiesOf } from '../model/config/connection-config.js';
import { failureTimeoutsOf } from '../model/config/failure-timeouts.js';
import { groupConfigSettingsOf } from '../model/config/group-config.js';
import { nodeSettings } from '../model/config/node-settings.js';
import { LogDeduplicator } from '../model/log-dedup.js';
import { callMethod } from '../model/method-proxy.js';
import type { SystemClock } from '../model/ports.js';
import type { ReplicaLogEnd } from '../model/replication.js';
import type { InitialUser } from '../model/security/users.js';
import { createConnectionLimiter } from '../native/connection-limiter.js';
import { disconnectClients } from '../native/process.js';
import type { PeerListener } from '../rpc/peer/listener.js';
import { developmentStartError } from '../security/initial-users.js';
import { unavailable } from '../shard/repair.js';
import { recordCleanStop } from './clean-stop.js';
import { LogCleaner } from './cleaner/log-cleaner.js';
import { CleanerReporter } from './cleaner/reporter.js';
import { type SharedTime, systemRandom, writeTime } from './clock.js';
import { boundConfig, listenAddresses } from './config/bound-config.js';
import { controlPlaneOptions } from './config/control-plane-options.js';
import { gatewaySettings } from './config/gateway-settings.js';
import { coordinatorSettings } from './config/group-settings.js';
import { planMemory } from './config/memory.js';
import { transactionSettings } from './config/transaction-settings.js';
import { DriveMonitor } from './drives/drive-monitor.js';
import { DynamicSettings } from './dynamic-settings.js';
import { ClientRedirector, hasReplicatedPartition } from './health/client-redirector.js';
import { GroupLags, ownLags } from './health/group-lags.js';
import { LookupServer } from './health/log-lookups.js';
import { MachineWatch } from './health/machine-watch.js';
import { leaseExpired, MetadataLease } from './health/metadata-lease.js';
import { HealthMonitor } from './health/node-health.js';
import { ShardFailures } from './health/shard-failures.js';
import { StallDetector } from './health/stall-detector.js';
import { HealthVerdict } from './health/verdict.js';
import { NodeHistory } from './history/node-history.js';
import { initialUsersOf, storeInitialUsers } from './initial-users.js';
import { exitForPortError, type NodeExit, type NodeStorage, openStorage } from './log-directory.js';
import { removeNodeFile } from './node-file.js';
import { createPeerListener } from './peer-network.js';
import { claimPorts, type PortClaim, releasePorts } from './port-claim.js';
import { RecordPool } from './record-pool.js';
import { removeRecoveryRequest } from './recovery-file.js';
import { NodeRepair } from './repair/node-repair.js';
import { RepairReporter } from './repair/reporter.js';
import { securityRefusal, securityWarnings } from './security-warnings.js';
import { ServiceSupervisor } from './services/supervisor.js';
import type { DataThreadStart } from './threads/data-thread.js';
import type {
  ClusterThread,
  GatewayAddresses,
  GatewayCommands,
  ListenPurpose,
  LocalCommands,
  NodeHealth,
} from './threads/messages.js';
import { memoryOf } from './threads/thread-plan.js';
import { DataThreadHost } from './threads/threads.js';
import { wire } from './threads/wiring.js';
import { advertisedTlsHosts, TlsFiles } from './tls-files.js';

export interface NodeAddresses {
  readonly kafka: readonly string[];
  /** The URL of the first gateway listener. */
  readonly gateway: string;
  /** The URLs of all gateway listeners. Absent if there is only one. */
  readonly gateways?: readonly string[];
  /** The URL of the admin listener. */
  readonly admin?: string;
  readonly peer?: string;
}

export interface NodeEnvironment {
  readonly clock: SystemClock;
  /** The memory that `clock` reads. */
  readonly time: SharedTime;
  readonly log: Logger;
  /** Resolves when a signal asks the node to stop. */
  readonly stopping: Promise<void>;
  /** The cluster has removed this node, which should stop. */
  onRemoved(): void;
  onFatal(exit: NodeExit): void;
}

/** The PEM files for clients and for other nodes, where they are configured. */
type NodeTls = Readonly<Record<'clients' | 'peers', TlsFiles | undefined>>;

const reconnectAfterMs = 500;

/**
 * Commands that are rejected whenever produce is. Otherwise a topic could be committed to the metadata and then be offline
 * for lack of disk space. The coordinators' topics are exempt, because consumers need them to drain a full disk.
 */
const commandsThatCreateFiles: ReadonlySet<string> = new Set<keyof GatewayCommands>([
  'createTopic',
  'createAuditTopic',
  'createServiceTopic',
  'addPartitions',
]);

/**
 * A *doorbell* is an eventfd that wakes a data thread. It is destroyed with its last reference, but threads open doorbells by ID.
 * These references keep them alive until the process exits.
 */
const keepAlive: unknown[] = [];

const loggedOnceKeysMax = 256;

const isUnusable = (result: HostResult) =>
  !('handle' in result) && result.isRemoval !== true && retryOf(result.failure) !== 'later';

/**
 * A broker node: one process with its data directories, control plane and data threads. Runs on the cluster thread, which is the
 * process's main thread.
 */
export class Node {
  readonly #log: Logger;
  readonly #storage: NodeStorage;
  readonly #controlPlane: ControlPlane;
  readonly #peerListener: PeerListener;
  readonly #threads: readonly DataThreadHost[];
  readonly #drives: DriveMonitor;
  readonly #machine: MachineWatch;
  readonly #stallDetector: StallDetector;
  readonly #records = new RecordPool(fixedSettings.bodiesSizeMax);
  readonly #cleaner: LogCleaner;
  readonly #repair: NodeRepair;
  readonly #history: NodeHistory;
  readonly #verdict: HealthVerdict;
  readonly #nodeId: number;
  readonly #services: ServiceSupervisor;
  readonly #settings: DynamicSettings;
  readonly #tls: NodeTls;
  #addresses: NodeAddresses | undefined;
  readonly #health: HealthMonitor;
  /** Refuses clients once this node's users and ACLs may be stale. Runs only on a secured node that can have peers. */
  readonly #lease: MetadataLease;
  #broadcastLeaseEndMs = 0;
  readonly #shardFailures: ShardFailures;
  readonly #redirector: ClientRedirector;
  /** Deduplicates log messages about failing requests that clients keep retrying. */
  readonly #logDedup: LogDeduplicator;
  readonly #whenReady = Promise.withResolvers<true>();
  readonly #localCommands: LocalCommands = {
    setLogLevel: async (level) => ok(this.#health.setLogLevel(level)),
    requireService: async (name) => ok(this.#services.require(name)),
    callService: (nodeId, call) =>
      nodeId === this.#nodeId ? this.#hostOf(0).call.callService(call) : this.#controlPlane.callService(nodeId, call),
    scrub: async (starts) => ok(await this.#repair.scrubCluster(starts)),
    describeHistory: (request) => this.#history.describe(request),
    describeHealth: () => this.#verdict.describe().then(ok),
    decodeRecords: this.#records.decode,
    scanRecords: this.#records.scan,
    listConnections: async () => {
      const connections = await Promise.all(this.#threads.map(({ call }) => call.connections()));
      return ok(selectBusiest(connections.flat()));
    },
  };

  private constructor(
    config: BrokerConfig,
    storage: NodeStorage,
    tls: NodeTls,
    workers: readonly Worker[],
    startedMs: number,
    { clock, time, log, onRemoved, onFatal }: NodeEnvironment,
  ) {
    this.#log = log;
    this.#storage = storage;
    this.#tls = tls;
    const peerTls = tls.peers && { credentialsId: tls.peers.credentialsId, name: config['peer.ssl.name'] };
    // Use the number of prepared threads, because the number of available cores may have changed since.
    const shardsCount = workers.length;
    const memory = planMemory(memoryOf(config), shardsCount, shardsCount);
    const connectionLimiter = createConnectionLimiter(config['connections-max'] ?? defaultConnectionsMax(memoryOf(config)), {
      threadsCount: shardsCount,
      requiresLogin: config['security.enable'],
      perAddressMax: config['connections-per-address-max'],
      proxies: trustedProxiesOf(config),
      hasAdminListener: config['admin-gateway'] !== undefined,
    });
    this.#settings = new DynamicSettings(config, {
      log,
      connectionLimiter,
      setLogLevel: (level) => this.#health.setLogLevel(level),
    });
    const settings = nodeSettings(config, memoryOf(config));
    const nodeId = config['node-id'];
    this.#nodeId = nodeId;
    const facts = { nodeId, autoCreateTopics: config['auto.create.topics.enable'], groupSettings: groupConfigSettingsOf(config) };
    this.#services = new ServiceSupervisor({
      config,
      facts,
      clock,
      time,
      log,
      dataThreads: () => this.#threads.map(({ send }) => send),
      deletedTopics: () => this.#controlPlane.image.deleted,
    });
    const drivePaths = storage.drives.flatMap(({ path, shardsCount }) => Array<string>(shardsCount).fill(path));
    const { threads, machineMetricsBuffer, cleanerMetricsBuffer, repairMetricsBuffer, doorbells } = wire(
      shardsCount,
      memory,
      this.#services.metricsBuffers,
      drivePaths,
    );
    const { cores = [] } = config;
    keepAlive.push(connectionLimiter, ...doorbells);
    this.#redirector = new ClientRedirector(clock, () => {
      if (!hasReplicatedPartition(this.#controlPlane.image)) return;
      log.warn("closing the Kafka clients' connections, so that they look for a node that has a controller");
      disconnectClients(this.#addresses?.kafka.flatMap((address) => parseAddress(address)?.port ?? []) ?? [], true);
    });
    const loggedOnce = new LogDeduplicator(clock, loggedOnceKeysMax);
    const events: Omit<ClusterThread, 'usage'> = {
      command: (name, args) => this.#command(name, args),
      offline: (shard, reason) => this.#drives.driveOf(shard)?.health.onOffline(shard, reason),
      isrProposals: (proposals) => this.#controlPlane.proposeIsrs(proposals),
      linkOverdue: (nodeId) => this.#controlPlane.testLinksTo(nodeId),
      noSpace: (shard) => this.#drives.driveOf(shard)?.space.noSpace(),
      suspects: (suspects) => {
        for (const suspect of suspects) this.#repair.suspect(suspect);
      },
      coordinatorProblem: (shard, problem) => log.error({ shard }, problem),
      log: ({ level, fields, text, onceKey }) => {
        if (onceKey === undefined || loggedOnce.isNew(onceKey, text)) log[level](fields, text);
      },
    };
    const consensus = storage.home.directory.takeConsensus();
    assert(consensus.ok, 'a newly opened data directory must have a metadata log');
    this.#drives = new DriveMonitor(config, storage, {
      clock,
      log,
      metadataLog: consensus.value,
      controlPlane: () => this.#controlPlane,
      threads: () => this.#threads,
      isShardStalled: (shard) => this.#stallDetector.isStalled(shard),
      onChange: () => this.#health.broadcast(),
    });
    this.#logDedup = new LogDeduplicator(clock);
    const nameOf = (topicId: TopicId) => {
      const { topics, deleted } = this.#controlPlane.image;
      return topics.get(topicId)?.name ?? deleted.get(topicId);
    };
    this.#shardFailures = new ShardFailures(clock, log, nameOf);
    const clusterTime: ClusterTimeOptions = {
      skewMaxMs: config['clock.max.skew.ms'],
      systemMs: () => Date.now(),
      onTime: (found, status) => {
        writeTime(time, found);
        this.#health.setClocks(status, clock.monotonicMs());
      },
    };
    const lookups = new LookupServer({
      clock,
      shardOf: (name) => this.#controlPlane.shardOf(name),
      lookUpOn: async (shard, each) => (await this.#threads[shard]?.call.lookUp(each)) ?? [],
    });
    this.#history = this.#createHistory(clock, threads[0]?.metricsBuffers ?? []);
    this.#verdict = new HealthVerdict({
      clock,
      facts,
      history: this.#history,
      metricsBuffers: threads[0]?.metricsBuffers ?? [],
      stalledDrives: () => this.#stallDetector.stalledDrives(drivePaths),
      memory: () => this.#machine.memory(),
      ask: (otherId) => this.#controlPlane.ask(otherId, 'health'),
      onChange: () => this.#health.broadcast(),
    });
    const options = controlPlaneOptions(config, storage, this.#drives.reports, peerTls);
    this.#controlPlane = new ControlPlane(
      { ...options, log: consensus.value, startedMs, clock, time: clusterTime, random: systemRandom },
      {
        onAssignment: (number, assignment) =>
          this.#hostOf(assignment.shard).send.assign(assignment, (results) => this.#assigned(number, assignment.shard, results)),
        onRoles: (update) => this.#hostOf(update.shard).send.applyRoles(update),
        handOver: (shard, call) => this.#hostOf(shard).call.handOver(call),
        copyReplica: (...move) => this.#drives.copyReplica(...move),
        onView: (change) => {
          if (change.cluster !== undefined) this.#settings.apply(change.cluster.nodeConfigs);
          for (const { topicId } of change.removed) this.#cleaner.forgetTopic(topicId);
          const applied = Promise.all(this.#threads.map(({ call }) => call.applyView(change)));
          void applied.then(() => this.#controlPlane.viewApplied(change.version));
          this.#services.onView(change);
          this.#verdict.onView(change);
        },
        onReady: () => this.#ready(),
        onWaiting: (reason) => this.#health.setWaiting(reason),
        logEnds: (names, done) => void this.#logEnds(names).then(done),
        measureUsage: (done) => void this.#measureUsage().then(done),
        lookUp: (each, done) => void lookups.serve(each).then(done),
        onRepairRequest: (body, respond) => void this.#repair.respond(body).then(respond),
        onServiceCall: (call, respond) => void this.#hostOf(0).call.callService(call).then(respond),
        history: this.#history,
        checkHealth: () => this.#verdict.check(),
        localSettings: () => ({ settings, logLevel: this.#health.logLevel }),
        isDiskSlow: () => this.#drives.isSlow,
        onIsolated: (isIsolated) => {
          this.#health.setIsolated(isIsolated);
          this.#redirector.setIsolated(isIsolated);
        },
        onLog: ({ level, fields, text }) => log[level](fields, text),
        onRemoved,
        onFatal: (reason, message) => onFatal({ reason, message }),
      },
    );
    const rejectedPeers = new LogDeduplicator(clock, loggedOnceKeysMax);
    this.#peerListener = createPeerListener(
      {
        controlPlane: this.#controlPlane,
        adopt: (connection) => this.#hostOf(connection.plane.shard).send.adopt(connection),
        onRejected: (host, reason) => {
          this.#health.countRejectedPeer();
          if (rejectedPeers.isNew(`${host} ${reason.replace(/\d+/g, '')}`, ''))
            log.warn({ host }, `closed a connection to the peer port: ${reason}`);
        },
      },
      peerTls,
      failureTimeoutsOf(config).peerMs,
    );
    const batchSizeMax = Math.min(...storage.drives.map(({ directory }) => directory.report.batchSizeMax));
    const { mirrorTimes } = this.#services;
    const gateway = { ...gatewaySettings(config, memory, shardsCount, batchSizeMax, tls.clients?.credentialsId), mirrorTimes };
    const node = { dataDirectory: storage.home.path, settings };
    const coordinators = coordinatorSettings(config, batchSizeMax);
    const transactions = transactionSettings(config);
    this.#threads = workers.map((worker, index) => {
      const wiring = threads[index];
      assert(wiring !== undefined, 'the number of prepared threads must match the wiring');
      const core = cores[index % cores.length];
      const drive = this.#drives.driveOf(index);
      assert(drive !== undefined, 'every shard must have a drive');
      const place = { directory: drive.directory.id, firstShard: drive.shards[0] ?? 0 };
      const shared = { connectionLimiterId: connectionLimiter.id, ...place, facts, gateway, node, coordinators };
      const start: DataThreadStart = { wiring, ...shared, time, transactions, peerTls, ...(core === undefined ? {} : { core }) };
      const usage: ClusterThread['usage'] = (report) => {
        this.#health.setUsage(worker, report);
        this.#history.sampler.setUsage(worker, report.topics);
      };
      return new DataThreadHost(worker, start, { ...events, usage });
    });
    this.#repair = this.#createRepair(config, clock, new RepairReporter(repairMetricsBuffer, log, nameOf));
    const cleanerReporter = new CleanerReporter(cleanerMetricsBuffer, log, nameOf);
    this.#cleaner = new LogCleaner(
      config,
      clock,
      this.#threads.map(({ call }) => call),
      cleanerReporter,
      (name, pass) => this.#drives.compact(name, pass),
      (name) => void this.#repair.examine(name),
    );
    this.#machine = new MachineWatch(clock, machineMetricsBuffer);
    this.#stallDetector = new StallDetector(clock, threads[0]?.metricsBuffers ?? [], log, config['disk.stall.timeout.ms']);
    const groupLags = new GroupLags({
      clock,
      topicOf: (name) => this.#controlPlane.image.byName.get(name),
      lookUp: (nodeId, each) => this.#controlPlane.lookUp(nodeId, each),
      onReport: (report) => {
        this.#history.sampler.setGroupLags(report);
        if (!isDeepStrictEqual(report, this.#verdict.groups))
          for (const thread of this.#threads) thread.send.setGroupLags(report);
        this.#verdict.groups = report;
      },
    });
    const broadcast = (health: NodeHealth) => {
      const { balanceCounts: balance, exceptionsCount: controllerExceptionsCount } = this.#controlPlane;
      this.#verdict.node = health;
      const leaseRemainingMs = this.#lease.remainingMs;
      this.#broadcastLeaseEndMs = clock.monotonicMs() + (leaseRemainingMs ?? 0);
      const whole = { ...health, verdict: this.#verdict.exported, balance, controllerExceptionsCount, leaseRemainingMs };
      for (const thread of this.#threads) thread.send.setHealth(whole);
    };
    this.#lease = this.#createLease(config['security.max.isolation.ms'], clock);
    this.#health = new HealthMonitor(
      { log, threadsCount: workers.length, groupLags, drives: this.#drives, broadcast },
      config['log-level'],
    );
  }

  #createRepair(config: BrokerConfig, clock: Clock, reporter: RepairReporter): NodeRepair {
    return new NodeRepair(config, {
      clock,
      reporter,
      storage: this.#storage,
      controlPlane: this.#controlPlane,
      replicas: async () => (await this.#measureUsage()).replicas,
      scrubRateMax: () => this.#settings.current('log.scrub.io.max.bytes.per.second'),
      isWritable: (name) => this.#drives.driveOf(this.#controlPlane.shardOf(name))?.health.status.state === 'online',
      run: async ({ topicId, partition }, call) => {
        const name = { topicId, partition };
        return this.#threads[this.#controlPlane.shardOf(name)]?.call.repair(name, call) ?? unavailable;
      },
    });
  }

  #createHistory(clock: Clock, metricsBuffers: readonly MetricsBuffer[]): NodeHistory {
    const nodeId = this.#nodeId;
    return new NodeHistory({
      nodeId,
      clock,
      metricsBuffers,
      log: this.#log,
      data: this.#storage.home.path,
      hasStoppedCleanly: this.#storage.hasStoppedCleanly,
      drives: () => this.#drives.statuses,
      topicName: (topicId) => this.#controlPlane.image.topics.get(topicId)?.name,
      nodeIds: () => this.#controlPlane.image.nodes.keys(),
      ask: (otherId, query) => this.#controlPlane.ask(otherId, 'history', query),
      ownLags: ({ lags }) => {
        const { image, controllerId } = this.#controlPlane;
        const offsets = image.byName.get(offsetsTopic);
        return offsets ? ownLags({ nodeId, controllerId, nodes: [...image.nodes.values()] }, offsets, lags) : [];
      },
    });
  }

  #createLease(durationMs: number, clock: Clock): MetadataLease {
    return new MetadataLease(durationMs, {
      clock,
      commitIndex: () => this.#controlPlane.controllerIndex(),
      appliedIndex: () => this.#controlPlane.appliedIndex,
      // A lease with time to spare reaches the data threads with the next usage report.
      onRenewed: () => (this.#broadcastLeaseEndMs < clock.monotonicMs() + 60_000 ? this.#health.broadcast() : undefined),
      onExpiryChanged: (isExpired) => {
        if (isExpired) this.#log.error({ durationMs }, leaseExpired.message);
        else this.#log.info('this node has caught up with the controller, and serves clients again');
      },
    });
  }

  /**
   * Recovers the data directory and starts all subsystems. Resolves when the node serves clients. A node that waits
   * for other nodes may never do so, so it also resolves, without addresses, when `stopping` does.
   */
  static async start(
    config: BrokerConfig,
    workers: readonly Worker[],
    environment: NodeEnvironment,
  ): Promise<Result<Node, NodeExit>> {
    const { clock, log, stopping, onFatal } = environment;
    const users = await initialUsersOf(config);
    if (!users.ok) return users;
    const tls = await TlsFiles.load(config, 'ssl', { clock, log });
    if (!tls.ok) return failed({ reason: 'wrongUsage', message: tls.error });
    const peerTls = await TlsFiles.load(config, 'peer.ssl', { clock, log: log.child({ listener: 'peer' }) });
    if (!peerTls.ok) return failed({ reason: 'wrongUsage', message: peerTls.error });
    const claimed = await claimPorts(listenAddresses(config));
    if (!claimed.ok) return failed(exitForPortError(config, claimed.error));
    const claims = claimed.value;
    const startedMs = clock.monotonicMs();
    const opened = openStorage(config, workers.length, clock, log);
    if (!opened.ok) {
      await releasePorts(claims);
      return opened;
    }
    const storage = opened.value;
    // The shards of a drive that could not be opened do not run.
    const shardsCount = storage.drives.reduce((sum, drive) => sum + drive.shardsCount, 0);
    for (const worker of workers.slice(shardsCount)) void worker.terminate();
    const bound = boundConfig(config, claims);
    const paths = storage.drives.map(({ path }) => path);
    for (const warning of securityWarnings(config, paths)) log.warn({}, warning);
    const nodeTls = { clients: tls.value, peers: peerTls.value };
    const node = new Node(bound, storage, nodeTls, workers.slice(0, shardsCount), startedMs, environment);
    const running = await node.#start(bound, claims, users.value, stopping);
    // The data threads are already running and would keep the process alive.
    if (!running.ok) onFatal(running.error);
    else if (node.addresses !== undefined) node.#checkReplicationFactor(config['default.replication.factor'] ?? 1);
    if (!config['security.enable'] && node.#controlPlane.image.security.acls.size > 0)
      log.warn({}, 'the cluster has ACLs, but this node allows every request; start it with --security-enable');
    return running.ok ? ok(node) : running;
  }

  async #start(
    config: BrokerConfig,
    claims: readonly PortClaim[],
    initialUsers: readonly InitialUser[],
    stopping: Promise<void>,
  ): Promise<Result<void, NodeExit>> {
    const { peer } = config;
    const listeners = [...config.gateway, ...adminListenersOf(config)];
    const ready = this.#whenReady.promise;
    this.#health.setStarting(true);
    await Promise.all(this.#threads.map((thread) => thread.call.opened()));
    this.#tls.clients?.start(advertisedTlsHosts(config), (tls) => this.#health.setTls({ tls }));
    this.#tls.peers?.start([], (peerTls) => this.#health.setTls({ peerTls }));
    this.#drives.start();
    void this.#history.start();
    this.#controlPlane.start();
    // The node can be elected as soon as it has registered, while a drive that hangs would keep it from ever becoming ready.
    if (peer !== undefined) this.#drives.watchForStalls();
    // The last known users may be outdated, so a public password among them stops the node only once it is ready.
    const mayLogIn = config.dev || (await developmentStartError(false, this.#controlPlane.image.security)) === undefined;
    if (mayLogIn) this.#controlPlane.publishLastKnown();
    this.#verdict.start();
    if (peer !== undefined) {
      await releasePorts(claims.slice(-1));
      const listening = await this.#peerListener.listen(peer);
      if (!listening.ok) return failed({ reason: 'failed', message: listening.error });
    }
    // The gateways serve only the node's status until it is ready, which may be never.
    await releasePorts(claims.slice(0, listeners.length));
    const statusListening = await this.#listen('status');
    if (!statusListening.ok) return statusListening;
    const isReady = await (peer === undefined ? ready : Promise.race([ready, stopping]));
    // A ready node has the registrations of all founders, whatever their order was.
    const refusal = isReady === true ? await securityRefusal(config, this.#controlPlane.image.security) : undefined;
    if (refusal !== undefined) return failed({ reason: 'wrongUsage', message: refusal });
    if (isReady === true && config['security.enable'] && peer !== undefined) this.#lease.start();
    const stored = await storeInitialUsers(isReady === true ? initialUsers : [], this.#controlPlane.commands, stopping);
    if (!stored.ok) return stored;
    await releasePorts(claims.slice(listeners.length, peer === undefined ? undefined : -1));
    if (isReady !== true) return ok(undefined);
    const gateway = await this.#listen('clients');
    if (!gateway.ok) return gateway;
    const { kafka, gateways } = gateway.value;
    const urls = gateways.slice(0, config.gateway.length);
    const admin = gateways[config.gateway.length];
    this.#addresses = {
      kafka,
      gateway: urls[0] ?? '',
      ...(urls.length > 1 && { gateways: urls }),
      ...(admin && { admin }),
      ...(peer && { peer: formatAddress(peer) }),
    };
    this.#stallDetector.start();
    this.#cleaner.start();
    this.#repair.start();
    this.#services.start();
    this.#health.setStarting(false);
    return ok(undefined);
  }

  async #listen(purpose: ListenPurpose): Promise<Result<GatewayAddresses, NodeExit>> {
    const gateways = await Promise.all(this.#threads.map((thread) => thread.call.listen(purpose)));
    const gateway = gateways.find(({ ok }) => !ok) ?? gateways[0];
    assert(gateway !== undefined, 'a node must have at least one gateway');
    return gateway.ok ? gateway : failed({ reason: 'failed', message: gateway.error });
  }

  /** Resolves once a node that serves clients has caught up, or cannot. */
  whenSettled(): Promise<void> {
    return this.#health.whenSettled();
  }

  #checkReplicationFactor(replicationFactor: number): void {
    const nodesCount = this.#controlPlane.image.nodes.size;
    if (replicationFactor <= nodesCount) return;
    const text =
      'default.replication.factor exceeds the number of nodes; topics created without an explicit replication factor will be rejected';
    this.#log.warn({ replicationFactor, nodesCount }, text);
  }

  /** `undefined` if the node was told to stop before it was ready. */
  get addresses(): NodeAddresses | undefined {
    return this.#addresses;
  }

  /** The paths of the open drives. */
  get dataDirectories(): readonly string[] {
    return this.#storage.drives.map(({ path }) => path);
  }

  get clusterId(): string {
    return this.#controlPlane.image.clusterId ?? '';
  }

  #ready(): void {
    for (const data of this.dataDirectories) removeRecoveryRequest(data, this.#log);
    this.#whenReady.resolve(true);
  }

  #hostOf(shard: number): DataThreadHost {
    const thread = this.#threads[shard];
    assert(thread !== undefined, `shard ${shard} does not exist`);
    return thread;
  }

  #assigned(number: number, shard: number, results: readonly HostResult[]): void {
    this.#shardFailures.report(shard, results);
    // A replica that recovery has set aside is reported without a handle.
    for (const { topicId, partition } of results.filter(isUnusable)) this.#repair.suspect({ topicId, partition, offset: 0 });
    const { topics } = this.#controlPlane.image;
    const lacksSpace = (result: HostResult) => 'failure' in result && result.failure.error === 'disk-full';
    if (results.some((result) => lacksSpace(result) && isCoordinatorTopic(topics.get(result.topicId)?.name ?? '')))
      this.#drives.driveOf(shard)?.space.noSpace();
    this.#controlPlane.assigned(number, shard, results);
  }

  async #logEnds(names: readonly PartitionName[]): Promise<readonly ReplicaLogEnd[]> {
    const namesOn = (shard: number) => names.filter((name) => this.#controlPlane.shardOf(name) === shard);
    const ends = await Promise.all(this.#threads.map((thread, shard) => thread.call.logEnds(namesOn(shard))));
    return ends.flat();
  }

  async #measureUsage(): Promise<LocalUsage> {
    const { hasSeveralDrives } = this.#storage;
    const byShard = await Promise.all(
      this.#threads.map(async (thread, shard) => {
        // A drive that hangs must not keep the node from reporting on its other drives.
        if (hasSeveralDrives && this.#drives.driveOf(shard)?.health.isStalled) return [];
        // A failed drive keeps the replicas that have started again on another.
        return (await thread.call.replicaUsage()).filter(
          (name) => !hasSeveralDrives || this.#controlPlane.shardOf(name) === shard,
        );
      }),
    );
    const drives = this.#drives.statuses.map((drive) => {
      const replicas = byShard.filter((_, shard) => this.#drives.driveOf(shard)?.id === drive.id).flat();
      return { ...drive, dataSize: replicas.reduce((sum, { size }) => sum + size, 0) };
    });
    return { ...this.#health.diskUsage, replicas: byShard.flat(), drives };
  }

  async #command(name: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    const rejection = commandsThatCreateFiles.has(name) ? this.#health.rejection : undefined;
    const commands = name in this.#localCommands ? this.#localCommands : this.#controlPlane.commands;
    const result =
      rejection === undefined ? ((await callMethod(commands, name, args)) as Result<unknown, Failure>) : failed(rejection);
    this.#log.debug({ command: name, failure: result.ok ? undefined : result.error }, 'command completed');
    if (name === 'createOffsetsTopic' && !result.ok) this.#logInternalTopicFailure('consumer groups', offsetsTopic, result.error);
    if (name === 'createTransactionsTopic' && !result.ok)
      this.#logInternalTopicFailure('transactions', transactionsTopic, result.error);
    return result;
  }

  /** Clients get a retriable error and retry silently forever, so only the log can explain why nothing works. */
  #logInternalTopicFailure(feature: string, topic: string, failure: Failure): void {
    const { error } = failure;
    // Either another gateway created the topic first, or the node is stopping and there is nothing to fix.
    if (error === 'topic-exists' || error === 'shutting-down') return;
    if (this.#logDedup.isNew(topic, error)) this.#log.warn({ failure }, `${feature} are unavailable: could not create ${topic}`);
  }

  /**
   * Hands clients and leaderships to other nodes, completes requests in flight, disconnects, checkpoints and releases the data.
   */
  async stop(reason: string): Promise<readonly string[]> {
    this.#health.drain();
    await Promise.all(this.#threads.map((thread) => thread.call.handOverClients(reason, reconnectAfterMs)));
    this.#tls.clients?.stop();
    this.#tls.peers?.stop();
    this.#drives.stop();
    this.#machine.stop();
    this.#lease.stop();
    this.#redirector.setIsolated(false);
    this.#stallDetector.stop();
    this.#verdict.stop();
    const cleanerStopped = this.#cleaner.stop();
    const repairStopped = this.#repair.stop();
    await this.#controlPlane.handOver();
    await this.#services.stop();
    await Promise.all(this.#threads.map((thread) => thread.call.drain(reason, reconnectAfterMs)));
    this.#peerListener.close();
    this.#controlPlane.close();
    await cleanerStopped;
    await repairStopped;
    const problems = await Promise.all(this.#threads.map((thread) => thread.close()));
    await this.#records.close();
    await this.#history.stop();
    for (const { path, directory } of this.#storage.drives) {
      // A run that never became ready may not have told the controller of an earlier crash, which a clean stop would then hide.
      if (problems.flat().length === 0 && this.#addresses !== undefined) recordCleanStop(path, directory);
      // Remove the file before releasing the lock, after which it could belong to another node.
      removeNodeFile(path, this.#log);
      directory.close();
    }
    return problems.flat();
  }
}
