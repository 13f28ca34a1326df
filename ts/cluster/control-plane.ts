// The entry point of the control plane, through which the nodes agree on topics, replicas and leaders
// (docs/internals/cluster.md).
//
// Every change takes one path. A node sends a command, such as "create the topic orders", to the controller. The controller
// turns it into records and commits them to the metadata log with Raft. Every node applies that entry to its *image*, the
// metadata in memory. It then *publishes* the entry: it tells its shards and gateways what has changed for them.
//
// A *shard* is the storage half of a data thread. A *gateway* is the half that serves clients, and its *view* is its copy of the
// metadata. A *link* is a connection to another node's control plane. A *run* is one life of this node's process.

import type { Clock } from '@millrace/common/clock';
import { failed, type Result } from '@millrace/common/result';
import type { BalanceCounts } from '@millrace/protocol/admin/rebalance';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { HostResult } from '../model/assignment.js';
import { noNode } from '../model/cluster.js';
import { defaultFailureTimeouts, type FailureTimeouts } from '../model/config/failure-timeouts.js';
import type { DriveReport } from '../model/drives.js';
import type { ExitReason } from '../model/exit-codes.js';
import type { LogLookup, LookupResult } from '../model/log-lookup.js';
import type { Random } from '../model/ports.js';
import type { IsrProposal, ReplicaLogEnd } from '../model/replication.js';
import type { ServiceCall } from '../model/services.js';
import type { ShardMove } from '../model/shard-moves.js';
import type { Hello, Rejection, Welcome } from '../rpc/peer/hello.js';
import { Balancing } from './balance/balancing.js';
import { manualBalancing } from './balance/settings.js';
import type { LocalUsage } from './balance/usage-collector.js';
import { ControllerClient } from './controller/client.js';
import { Controller } from './controller/controller.js';
import { LinkMonitor } from './controller/link-monitor.js';
import { LongestLogElections } from './controller/longest-log-elections.js';
import type { ControllerSettings } from './controller/settings.js';
import { TopicGrowth } from './controller/topic-growth.js';
import type { Image, NodeImage } from './metadata/image.js';
import type { Delta } from './metadata/reducer.js';
import { type ClusterCommands, createClusterCommands } from './node/admin-commands.js';
import { CatchUp } from './node/catch-up.js';
import { ClusterLog, type ClusterLogLine } from './node/cluster-log.js';
import { ClusterTime, type ClusterTimeOptions } from './node/cluster-time.js';
import { DamagedReplicas } from './node/damaged-replicas.js';
import {
  healthCall,
  historyCall,
  logEndsCall,
  lookupCall,
  type NodeHandlers,
  repairCall,
  serveRequest,
  serviceCall,
} from './node/node-requests.js';
import { Publications } from './node/publications.js';
import { type NodeDescription, Registration } from './node/registration.js';
import { MetadataPublisher, type PublisherEvents, type PublisherOptions } from './publisher/publisher.js';
import { Bootstrap, type BootstrapSettings } from './quorum/bootstrap.js';
import { Campaigner } from './quorum/campaigner.js';
import type { ControlLink } from './quorum/link.js';
import { ControlLinks } from './quorum/links.js';
import { nodeOf } from './quorum/members.js';
import { type ControlNetwork, type OpenChannel, tickMs, ticksIn } from './quorum/network.js';
import { QuorumRecovery, type RecoveryRequest } from './quorum/recovery.js';
import { type RunIdentity, removedNode } from './quorum/run-identity.js';
import { VoterDisks } from './quorum/voter-disks.js';
import { nodeIdsOf } from './quorum/voters.js';
import { Witness } from './quorum/witness.js';
import type { MetadataLog } from './raft/host.js';
import { MetadataReplica } from './raft/metadata-replica.js';

export interface ControlPlaneOptions {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly random: Random;
  readonly identity: Pick<RunIdentity, 'nodeId' | 'directoryId' | 'startCount' | 'metadataVersions'>;
  readonly description: NodeDescription;
  /** The monotonic time since which this run has held the node's ports. */
  readonly startedMs?: number;
  readonly recovered?: PublisherOptions['recovered'];
  readonly settings: ControllerSettings;
  /** Absent on a node without a peer address, which is a cluster of one and needs no ticks. */
  readonly peers?: (BootstrapSettings & { readonly network: ControlNetwork }) | undefined;
  /** What `millrace cluster recover` has left in the data directory. */
  readonly recoveryRequest?: RecoveryRequest | undefined;
  /** Without it, the node neither compares its clock with those of other nodes, nor answers when they ask for its time. */
  readonly time?: ClusterTimeOptions;
  readonly timeouts?: FailureTimeouts;
  /** Limit on commands in progress. Beyond it, commands fail with `overloaded`. */
  readonly capacity?: number;
}

type ShardAndGatewayEvents = Pick<PublisherEvents, 'onAssignment' | 'onRoles' | 'onView' | 'handOver' | 'copyReplica'>;

export interface ControlPlaneEvents extends ShardAndGatewayEvents, NodeHandlers {
  /** Asks the shards where their replicas of these partitions end. */
  logEnds(names: readonly PartitionName[], done: (ends: readonly ReplicaLogEnd[]) => void): void;
  /** Asks the shards for the size and lag of their replicas, and the disk for its free space. */
  measureUsage(done: (usage: LocalUsage) => void): void;
  /** The node's history. `index` is that of a metadata entry, and undefined for a snapshot. */
  readonly history?: {
    /** Gets the change that registers this run of the node. */
    onRegistered(delta: Delta, index: number | undefined): void;
    /** Gets every later change. */
    onEntry(delta: Delta, index: number | undefined): void;
    /** Answers what another node sends with `ask`. */
    respond(query: unknown): Promise<unknown>;
  };
  /** Called once, when this node is registered, hosts its partitions and has given every gateway the initial view. */
  onReady(): void;
  /** What this node waits for before it is ready and its replicas are in sync. Undefined once they are, which is final. */
  readonly onWaiting?: (reason: string | undefined) => void;
  /** This node has lost the controller for longer than an election takes, or has found it again. */
  onIsolated(isIsolated: boolean): void;
  onLog(line: ClusterLogLine): void;
  /** The cluster has removed this node, which should now stop as it does on a signal. */
  onRemoved(): void;
  /** The node must exit for this reason. */
  onFatal(reason: ExitReason, message: string): void;
}

/**
 * The phases of one run, in order:
 * - `replaying`: reading this node's copy of the metadata log.
 * - `joining`: waiting until the controller has registered this run.
 * - `opening`: the shards are opening their partitions, and the gateways are getting their first view.
 * - `opened`: the node serves its peers, but a new cluster is still waiting for its other founders.
 * - `ready`: the node serves clients.
 */
type Phase = 'replaying' | 'joining' | 'opening' | 'opened' | 'ready' | 'stopped';

const capacityDefault = 1024;
/** Committed changes cannot be refused, so a node that has not applied this many gives up. */
const pendingChangesMax = 65_536;
const forkAdvice =
  "A voter's disk forgot it while this node was away. Keep the data directory, which may hold topics that the cluster lacks " +
  '(see millrace log dump), and start the node with an empty one';
const stalledMessage = `a data thread has not applied the last ${pendingChangesMax} metadata changes; check the disk and restart the node`;

/**
 * The control plane of one node. It connects these parts, and gives each of them ticks and news of changes:
 *
 * ```text
 *   commands ─► ControllerClient ─► ControlLinks ─► Controller (on the quorum's leader) ─► Raft
 *                    ▲                                                                      │ every node
 *   Bootstrap, Registration ◄───────────────── image ◄── MetadataReplica ◄──────────────────┘
 *                                                └─► MetadataPublisher ─► shards and gateways
 * ```
 * Runs on the cluster thread. Clock, randomness, network and disk are injected.
 */
export class ControlPlane {
  readonly commands: ClusterCommands;
  readonly damagedReplicas: DamagedReplicas;
  readonly voterDisks: VoterDisks;
  readonly #options: ControlPlaneOptions;
  readonly #events: ControlPlaneEvents;
  readonly #replica: MetadataReplica;
  readonly #links: ControlLinks;
  readonly #bootstrap: Bootstrap;
  readonly #recovery: QuorumRecovery;
  readonly #campaigner: Campaigner;
  readonly #controller: Controller;
  readonly #elections: LongestLogElections;
  readonly #growth: TopicGrowth;
  readonly #linkMonitor: LinkMonitor;
  readonly #witness: Witness;
  readonly #client: ControllerClient;
  readonly #balancing: Balancing;
  readonly #registration: Registration;
  readonly #publisher: MetadataPublisher;
  readonly #publications: Publications;
  readonly #log: ClusterLog;
  readonly #catchUp: CatchUp;
  readonly #time: ClusterTime | undefined;
  #phase: Phase = 'replaying';
  #waitingFor: string | undefined;
  #isReviewing = false;
  #needsReview = false;
  /** The links, the metadata or the leader have changed since the last review. */
  #hasNews = true;
  #deadNodes: readonly NodeImage[] = [];
  #isRemoved = false;
  #cancelTick: (() => void) | undefined;

  constructor(options: ControlPlaneOptions, events: ControlPlaneEvents) {
    const {
      clock,
      random,
      settings,
      description,
      peers,
      capacity = capacityDefault,
      timeouts = defaultFailureTimeouts,
    } = options;
    const { nodeId } = options.identity;
    this.#options = options;
    this.#events = events;
    const onFatal = (reason: ExitReason, message: string) => this.#fatal(reason, message);
    const own = () => this.#bootstrap.own;
    const isServing = () => this.#phase === 'opened' || this.#phase === 'ready';
    // The controller asks where replicas end in order to elect the longest log. A replica that is not open yet, or is moving
    // between shards, would look empty, and the end of one that has a leader can still change. None of these is reported.
    const logEnds: ControlPlaneEvents['logEnds'] = (names, done) => {
      const isOffline = ({ topicId, partition }: PartitionName) =>
        replica.image.topics.get(topicId)?.partitions[partition]?.leader === noNode;
      if (isServing()) publisher.afterShardMoves(names, () => events.logEnds(names.filter(isOffline), done));
      else done([]);
    };
    const replica = new MetadataReplica(options.log, clock, {
      onDelta: (delta, index) => this.#onDelta(delta, index),
      onProgress: () => this.#onProgress(),
      send: (to, message) => links.toMember(to)?.sendRaftMessage(message),
      onFatal,
    });
    const { raft } = replica;
    const links: ControlLinks = new ControlLinks(peers?.network, clock, ticksIn(timeouts.sessionMs), {
      knowledge: () => this.#bootstrap.knowledge,
      onRaftMessage: (link, message) => this.#step(link, message),
      onRequest: (...request) =>
        serveRequest(
          { links, clock, controller, client, publications, balancing, recovery, witness, time, logEnds, handlers: events },
          ...request,
        ),
      onChange: () => {
        time?.onLinksChanged();
        this.#hasNews = true;
        this.#review();
      },
    });
    const time: ClusterTime | undefined =
      options.time &&
      new ClusterTime(options.time, {
        nodeId,
        clock,
        links: () => links.toMembers,
        nodesCount: () => replica.image.nodes.size,
        isAlone: () => peers === undefined || (this.#phase === 'ready' && replica.image.nodes.size === 1),
      });
    this.#time = time;
    const reportsOf = (name: PartitionName) => this.#elections.reportsOf(name);
    const pendingElections = () => this.#elections.pending();
    const onException = (command: string, error: unknown) => this.#log.onException(command, error);
    const hooks = { own, reportsOf, pendingElections, onException };
    const controller = new Controller({ replica, links, clock, settings, capacity: 2 * capacity, ...hooks });
    const client = new ControllerClient(raft, links, controller, clock, 2 * capacity, timeouts.controllerWaitMs);
    const publisher = new MetadataPublisher(
      { nodeId, shardsCount: description.shardsCount, drives: description.drives, recovered: options.recovered, clock },
      {
        ...events,
        // A shard creates a topic's files only once this node's own metadata log has the topic on disk. After a crash, startup
        // would otherwise set those files aside as unknown (durability.md rule 12).
        onAssignment: (number, assignment) => raft.afterDurable(() => events.onAssignment(number, assignment)),
        onShardMoveFailed: (move, reason) => this.#onShardMoveFailed(move, reason),
        recordDrive: (...request) => this.#registration.recordDrive(...request),
        onDriveMoveFailed: ({ topicId, partition }, reason) => {
          const fields = { topic: replica.image.topics.get(topicId)?.name, partition, reason };
          events.onLog({ level: 'warn', text: 'could not move a replica to another drive; retrying', fields });
        },
      },
    );
    this.#growth = new TopicGrowth(replica, controller, settings);
    const publications = new Publications(raft, publisher);
    const isRegistered = () => this.#phase !== 'joining';
    this.#bootstrap = new Bootstrap({
      replica,
      links,
      settings: peers ?? { quorum: [], join: undefined },
      identity: { ...options.identity, runId: base64url(random.bytes(16)) },
      isRegistered,
      isRecovering: () => recovery.isPending,
      onFatal,
    });
    const freshClusterId = base64url(random.bytes(16));
    const onFounding = () => this.#bootstrap.leaveFormerCluster();
    const recovery: QuorumRecovery = new QuorumRecovery(
      { replica, links, freshClusterId, own, isRegistered, onFounding, onLog: events.onLog },
      options.recoveryRequest,
    );
    const onRejected = (message: string) =>
      peers === undefined ? onFatal('corruption', message) : onFatal('wrongUsage', message);
    this.#registration = new Registration({ replica, client, links, clock, description, freshClusterId, own, onRejected });
    this.#elections = new LongestLogElections({
      replica,
      controller,
      longWaitMs: settings.recoveryTimeoutMs,
      ask: (other, names, done) => (other === nodeId ? logEnds(names, done) : links.request(other, logEndsCall, names, done)),
      onLog: events.onLog,
    });
    const balancing: Balancing = new Balancing({
      nodeId,
      links,
      controller,
      clock,
      settings: settings.balance ?? manualBalancing,
      defaults: settings.defaults,
      image: () => replica.image,
      isController: () => raft.isActiveLeader && isServing(),
      controllerId: () => nodeOf(client.controller),
      voters: () => controller.settledVoters,
      measureUsage: events.measureUsage,
      onLog: events.onLog,
    });
    this.commands = createClusterCommands({
      nodeId,
      replica,
      client,
      links,
      publisher,
      publications,
      balancing,
      settings,
      clock,
      random,
      capacity,
      isServing,
      onException,
    });
    this.damagedReplicas = new DamagedReplicas({ client, registration: this.#registration, publisher, publications });
    this.#linkMonitor = new LinkMonitor({ replica, links, controller, onRecovered: () => balancing.onLinkRecovered() });
    const witness: Witness = new Witness(replica, links, clock);
    this.#witness = witness;
    this.#campaigner = new Campaigner(raft, clock, timeouts);
    this.voterDisks = new VoterDisks(raft, links);
    this.#log = new ClusterLog(events, ticksIn(2 * timeouts.electionMs));
    this.#catchUp = new CatchUp(nodeId, (name) => this.#registration.failedReplicas.has(name));
    this.#replica = replica;
    this.#links = links;
    this.#recovery = recovery;
    this.#controller = controller;
    this.#client = client;
    this.#balancing = balancing;
    this.#publisher = publisher;
    this.#publications = publications;
  }

  /** Calls a service of another node. */
  async callService(nodeId: number, call: ServiceCall): Promise<Result<unknown, Failure>> {
    const response = await this.#links.ask(nodeId, serviceCall, call);
    return response ?? failed({ error: 'timed-out', message: 'the node cannot be reached' });
  }

  /** Asks another node about its history, its health or a repair. Resolves with `undefined` if that node cannot be reached. */
  ask(nodeId: number, subject: 'history' | 'health' | 'repair', query: unknown = {}): Promise<unknown> {
    return this.#links.ask(nodeId, { history: historyCall, health: healthCall, repair: repairCall }[subject], query);
  }

  /** `noNode` while this node knows no controller. */
  get controllerId(): number {
    return nodeOf(this.#client.controller);
  }

  get image(): Image {
    return this.#replica.image;
  }

  /** The index of the last metadata entry that has been sent to the gateways. */
  get appliedIndex(): number {
    return this.#replica.raft.appliedIndex;
  }

  /** Resolves with the index up to which the controller has applied the metadata, or with `undefined` if none responds. */
  controllerIndex(): Promise<number | undefined> {
    return new Promise((resolve) =>
      this.#client.call('readIndex', {}, ({ result, index }) => resolve(result.ok ? index : undefined)),
    );
  }

  /** The number of commands that have failed with an exception on this node. */
  get exceptionsCount(): number {
    return this.#log.exceptionsCount;
  }

  get balanceCounts(): BalanceCounts {
    return this.#balancing.counts;
  }

  /** What this node is waiting for, if it is not ready because of other nodes. */
  get obstacle(): string | undefined {
    const isWaiting = this.#phase === 'joining' || this.#phase === 'opened';
    return isWaiting && this.#options.peers !== undefined
      ? `waiting for the cluster: ${this.#recovery.obstacle ?? this.#bootstrap.obstacle}`
      : undefined;
  }

  /** Replays the metadata log and sets out to register this node. `onReady` or `onFatal` follows, perhaps much later. */
  start(): void {
    const { raft } = this.#replica;
    const { log, peers, identity, settings, timeouts = defaultFailureTimeouts } = this.#options;
    const others = raft.members.map(({ member }) => nodeOf(member)).filter((nodeId) => nodeId !== identity.nodeId);
    if (peers === undefined && (others.length > 0 || raft.state.member !== identity.nodeId)) {
      this.#fatal('wrongUsage', 'the data directory belongs to a cluster of several nodes: start this node with --peer');
      return;
    }
    if (raft.isBlank && peers?.quorum.length === 0 && peers.join === undefined) this.#log.onFoundingAlone();
    // The disk may have lost committed entries, so this node first waits for absent voters before it helps to elect a leader.
    // That applies after a clean stop too: a disk that loses all writes of one run looks as it did after the previous clean stop.
    if (peers !== undefined) log.guardVotes(ticksIn(settings.quorumRecoveryTimeoutMs));
    log.setElectionTicks(ticksIn(timeouts.electionMs));
    raft.start();
    if (this.#bootstrap.isMember && raft.voters.length === 1) raft.campaign();
    if (this.#phase === 'stopped') return;
    this.#phase = 'joining';
    this.#time?.start();
    this.#onProgress();
    if (peers !== undefined) this.#tickLater();
  }

  /** Gives the gateways of a node that waits for a controller the last known nodes, users and ACLs, for its status. */
  publishLastKnown(): void {
    if (this.#phase === 'joining' && this.#client.controller === 0) this.#publisher.publishWithoutTopics(this.image);
  }

  /**
   * Decides whether to accept a connection from another node. Its `plane` says whether it is for the control plane or for a
   * shard.
   */
  greet(hello: Hello): Omit<Welcome, 'version'> | Rejection {
    const { clusterId, nodeId } = this.#bootstrap.own;
    const { from, to, plane } = hello;
    if (to !== noNode && to !== nodeId)
      return { rejected: 'wrong-node', message: `node ${from.nodeId} expected node ${to} at the address of node ${nodeId}` };
    if (plane.kind === 'control') return this.#links.greet(hello);
    const { node } = this.#registration;
    if (node === undefined || this.#phase === 'stopped' || from.clusterId !== clusterId || plane.shard >= node.shardsCount)
      return {
        rejected: 'not-serving',
        message: `node ${nodeId} does not serve shard ${plane.shard} of cluster ${from.clusterId}`,
      };
    return { from: { clusterId, nodeId, brokerEpoch: node.brokerEpoch } };
  }

  /** Takes over a control connection that `greet` has just welcomed. */
  accept(hello: Hello, open: OpenChannel): void {
    this.#links.accept(hello, open);
  }

  /** Called when a shard has applied the assignment with this number. */
  assigned(number: number, shard: number, results: readonly HostResult[]): void {
    this.#publisher.assigned(number, shard, results);
    if (this.#registration.failedReplicas.record(results)) this.#review();
  }

  /** Called when every gateway routes by this view version, and therefore by all earlier ones. */
  viewApplied(version: number): void {
    this.#publisher.viewApplied(version);
  }

  /** Called when disk space is available again, to retry partitions that failed for lack of it. */
  onDiskSpaceAvailable(): void {
    this.#publisher.onDiskSpaceAvailable();
  }

  /** Reports whether the disk is full, so that other replicas take over the partitions that can spare this node's. */
  setDiskFull(isFull: boolean): void {
    this.#registration.failedReplicas.setDiskFull(isFull);
    this.#publisher.setDiskFull(isFull);
    if (this.#registration.node !== undefined) this.#review();
  }

  /** Reports the state and the free space of the drives of a node that has several. */
  setDrives(drives: readonly DriveReport[]): void {
    this.#registration.drives = drives;
    if (this.#registration.node !== undefined) this.#review();
  }

  /** Reports the shards that are offline or stalled, so that other replicas take over their partitions. */
  setFailedShards(shards: ReadonlySet<number>): void {
    this.#registration.failedReplicas.setShards(shards);
    this.#publisher.setFailedShards(shards);
    this.#review();
  }

  /** See `Registration.resign`. For a node whose disk hangs. */
  resign(): boolean {
    return this.#registration.node !== undefined && this.#registration.resign();
  }

  /** See `MetadataPublisher.shardOf`. */
  shardOf(name: PartitionName): number {
    return this.#publisher.shardOf(name);
  }

  /** Asks a node about the logs that it leads. Resolves with no results if that node cannot be reached. */
  lookUp(nodeId: number, lookups: readonly LogLookup[]): Promise<readonly LookupResult[]> {
    return new Promise((resolve) => {
      const { lookUp } = this.#events;
      if (nodeId === this.#options.identity.nodeId && lookUp !== undefined && this.#phase !== 'stopped') lookUp(lookups, resolve);
      else this.#links.request(nodeId, lookupCall, lookups, (results = []) => resolve(results));
    });
  }

  testLinksTo(nodeId: number): void {
    this.#links.ping(nodeId);
  }

  proposeIsrs(proposals: readonly IsrProposal[]): void {
    this.#registration.proposeIsrs(proposals);
  }

  /** The first step of a clean stop: hands this node's leaderships to other nodes, as far as it can within a few seconds. */
  handOver(): Promise<void> {
    return new Promise((resolve) => this.#registration.handOver(resolve));
  }

  /** Stops accepting commands, fails those that are pending, and closes the log. Call it before closing the data directory. */
  close(): void {
    this.#stop();
    this.#replica.close();
  }

  /**
   * Asks the controller to record that the replica stays on its shard. If that request is lost, the move is tried again, fails
   * again, and so repeats it.
   */
  #onShardMoveFailed(move: ShardMove, reason: string): void {
    this.#events.onLog({
      level: 'warn',
      text: 'a replica could not be moved, and stays on its shard',
      fields: { ...move, reason },
    });
    this.#client.call('moveToShards', { moves: [move] }, () => undefined);
  }

  #tickLater(): void {
    this.#cancelTick = this.#options.clock.after(tickMs, () => {
      this.#tickLater();
      this.#tick();
    });
  }

  #tick(): void {
    this.#links.tick();
    if (this.#bootstrap.isMember) {
      this.#replica.raft.tick();
      this.#campaigner.tick();
      this.#witness.tick();
      if (this.#phase === 'joining') {
        const { log, description, clock, startedMs = clock.monotonicMs() } = this.#options;
        const ageMs = Math.floor(clock.monotonicMs() - startedMs);
        this.#witness.ask({ hasStoppedCleanly: description.hasStoppedCleanly === true, ageMs }, (member) =>
          log.addWitness(member),
        );
      }
    }
    this.#bootstrap.tick(this.#phase === 'ready');
    this.#recovery.tick();
    this.#client.tick();
    this.#balancing.tick();
    this.#publications.tick();
    this.#elections.tick();
    this.#growth.tick();
    this.#linkMonitor.tick();
    this.#review();
    this.#log.tick(this.#client.controller !== 0, this.obstacle, this.#links.failures);
  }

  #step(link: ControlLink, message: Uint8Array): void {
    const failure = this.#links.isToMember(link) ? this.#replica.raft.step(link.peer.memberId, message) : undefined;
    if (failure?.code === 'log-went-back') this.#bootstrap.onReplaced(failure.message);
    else if (failure?.code === 'log-forked') this.#fatal('corruption', `${failure.message}. ${forkAdvice}`);
    else if (failure !== undefined) link.close(failure.message);
    else this.#campaigner.onRaftMessage(link.peer.memberId);
  }

  #onDelta(delta: Delta, index: number | undefined): void {
    if (this.#phase === 'replaying' || this.#phase === 'stopped' || this.#bootstrap.isRemoved) return;
    if (this.#phase !== 'joining') {
      this.#log.onDelta(delta);
      this.#events.history?.onEntry(delta, index);
      // A later run of this node ID has registered. Its roles are not this run's.
      if (this.#registration.node === undefined) this.#bootstrap.onReplaced('another process has registered with this node ID');
      else if (this.#publisher.pendingCount >= pendingChangesMax) this.#fatal('failed', stalledMessage);
      else this.#publications.publish(delta);
    } else if (this.#registration.node !== undefined) {
      this.#phase = 'opening';
      this.#events.history?.onRegistered(delta, index);
      this.#log.logPolicyDifferences(delta.after);
      this.#publisher.start(delta.after, () => {
        if (this.#phase === 'opening') this.#phase = 'opened';
        this.#review();
      });
    }
  }

  #onProgress(): void {
    if (this.#phase === 'replaying' || this.#phase === 'stopped') return;
    this.#links.setTargets(this.#bootstrap.targets);
    this.#links.closeRejected();
    this.#hasNews = true;
    this.#review();
  }

  /** Lets every part act on the current state. A part's action may change that state, which leads to another round. */
  #review(): void {
    this.#needsReview = true;
    if (this.#isReviewing) return;
    this.#isReviewing = true;
    while (this.#needsReview && this.#phase !== 'replaying' && this.#phase !== 'stopped') {
      this.#needsReview = false;
      this.#reviewOnce();
    }
    this.#isReviewing = false;
  }

  #reviewOnce(): void {
    const { raft, image } = this.#replica;
    if (this.#bootstrap.isRemoved || this.#isRemoved) {
      this.#onRemoved();
      return;
    }
    this.#bootstrap.review();
    // On most ticks nothing has changed, and the work of one should not grow with the cluster.
    const hasNews = this.#hasNews;
    this.#hasNews = false;
    if (hasNews)
      this.#deadNodes = [...image.nodes.values()].filter((node) => node.state !== 'fenced' && this.#links.isProcessDead(node));
    const isLeaderDead = raft.state.leader !== 0 && this.#deadNodes.some(({ memberId }) => memberId === raft.state.leader);
    if (isLeaderDead && this.#client.controller === 0 && this.#bootstrap.isMember) this.#campaigner.onLeaderDead();
    this.#controller.review();
    this.#elections.review();
    this.#client.review();
    this.#balancing.review();
    if (this.#bootstrap.isMember) this.#registration.review();
    this.#publications.review();
    const { controllerId } = this;
    if (hasNews) {
      const voters = nodeIdsOf(raft.members.filter(({ isVoter }) => isVoter));
      this.#publisher.setQuorumStatus({ controllerId, deadNodes: this.#deadNodes.map(({ nodeId }) => nodeId), voters });
    }
    if (this.#options.peers !== undefined) this.#log.onController(controllerId, raft.state.quorumEpoch);
    if (this.#phase === 'opened' && this.#bootstrap.isComplete) {
      this.#phase = 'ready';
      this.#time?.review();
      this.#events.onReady();
    }
    const reason = this.#findWaitingReason();
    if (reason !== this.#waitingFor) this.#events.onWaiting?.(reason);
    this.#waitingFor = reason;
  }

  #findWaitingReason(): string | undefined {
    if (this.#phase !== 'ready') return this.obstacle ?? 'the node is opening its partitions';
    const count = this.#catchUp.count(this.image);
    return count === 0
      ? undefined
      : `the node is catching up: ${count} of its replicas are not in sync yet; stop no other node meanwhile`;
  }

  #onRemoved(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    if (this.#phase === 'ready') this.#events.onRemoved();
    else this.#fatal('wrongUsage', removedNode(this.#options.identity.nodeId).message);
  }

  #stop(): void {
    this.#phase = 'stopped';
    this.#cancelTick?.();
    this.#time?.stop();
    this.#balancing.stop();
    this.#client.stop();
    this.#controller.stop();
    this.#publications.stop();
    this.#publisher.stop();
    this.#links.close();
  }

  #fatal(reason: ExitReason, message: string): void {
    if (this.#phase === 'stopped') return;
    this.#replica.raft.stop();
    this.#stop();
    this.#events.onFatal(reason, message);
  }
}

/** Encodes an ID as Kafka encodes cluster IDs, in 22 characters. */
function base64url(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64url');
}
