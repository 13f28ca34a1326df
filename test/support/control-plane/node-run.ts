// One run of a node: the shipped control plane and Raft on a real directory, with stand-ins for shards and gateways.

import { failed, ok } from '@millrace/common/result';
import type { PartitionName } from '@millrace/protocol/ids';
import { shardOf } from '../../../ts/cluster/assignments/shard-of.js';
import type { BalanceSettings } from '../../../ts/cluster/balance/settings.js';
import { ControlPlane, type ControlPlaneEvents, type ControlPlaneOptions } from '../../../ts/cluster/control-plane.js';
import type { RecoveryRequest } from '../../../ts/cluster/quorum/recovery.js';
import { View } from '../../../ts/cluster/view.js';
import type { ShardAssignment } from '../../../ts/model/assignment.js';
import { metadataVersions } from '../../../ts/model/cluster.js';
import type { FailureTimeouts } from '../../../ts/model/config/failure-timeouts.js';
import { defaultGroupConfigSettings } from '../../../ts/model/config/group-config.js';
import type { LinkThrottle, PartitionRole, RoleUpdate } from '../../../ts/model/replication.js';
import type { HandoverCall, HandoverResult } from '../../../ts/model/shard-moves.js';
import type { DataDirectory } from '../../../ts/native/log.js';
import type { Consensus } from '../../../ts/native/raft.js';
import { openDirectory, opened } from '../store.js';
import { addressOf, type Network } from './network.js';
import { Process, type Scheduler, type SeededRandom } from './scheduler.js';

export const keyOf = ({ topicId, partition }: PartitionName) => `${topicId}/${partition}`;

/** What survives a restart, and not a wipe. */
export interface Disk {
  readonly path: string;
  readonly directoryId: string;
  /** The name in the node's peer address, if that is not the usual one. */
  readonly host?: string | undefined;
  /** The partitions that the shards hold, by key. */
  readonly hosted: Map<string, PartitionName & { readonly shard: number }>;
  /** Where all its replicas claim to end. 0 by default. */
  logEnd?: number;
  recoveryRequest?: RecoveryRequest;
}

export interface World {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly network: Network;
  /** The node IDs in `--quorum`. */
  readonly voters: readonly number[];
  readonly balance: BalanceSettings;
  readonly timeouts?: FailureTimeouts | undefined;
  /** The node whose address this one gets as `--join`, or `undefined` if it gets `--quorum`. */
  contactOf(nodeId: number): number | undefined;
  trace(nodeId: number, text: string): void;
  afterEvent(run: NodeRun): void;
  onRole(run: NodeRun, role: PartitionRole): void;
  onFatal(run: NodeRun, message: string): void;
}

/** Replaces parts of a run. */
export interface Variation {
  readonly process?: Process | undefined;
  options?(usual: ControlPlaneOptions): ControlPlaneOptions;
  events?(usual: ControlPlaneEvents): ControlPlaneEvents;
}

const shardsCount = 2;
/** The shard of a replica that one shard has released and the next has not adopted yet. */
const noShard = -1;
const proposeIntervalMs = 300;

export class NodeRun {
  readonly nodeId: number;
  readonly contact: number | undefined;
  readonly disk: Disk;
  readonly process: Process;
  readonly log: Consensus;
  readonly controlPlane: ControlPlane;
  readonly view: View;
  readonly roles = new Map<string, PartitionRole>();
  /** By shard. */
  readonly throttles = new Map<number, readonly LinkThrottle[]>();
  /** How long each write to the metadata journal takes, at most. */
  syncMsMax = 1;
  /** No write to the metadata journal ends before this time. */
  stalledUntilMs = 0;
  isReady = false;
  readonly #world: World;
  readonly #directory: DataDirectory;

  constructor(world: World, nodeId: number, disk: Disk, variation: Variation = {}) {
    const { options = (usual) => usual, events = (usual) => usual } = variation;
    const { network, random, voters } = world;
    this.#world = world;
    this.nodeId = nodeId;
    this.disk = disk;
    // Recovery puts every replica on its default shard.
    for (const [key, name] of disk.hosted)
      disk.hosted.set(key, { ...name, shard: shardOf(name.topicId, name.partition, shardsCount) });
    this.process = variation.process ?? new Process(world.scheduler, () => world.afterEvent(this));
    this.view = new View({ nodeId, autoCreateTopics: false });
    this.#directory = openDirectory(disk.path, { nodeId, journalSize: 1 << 20, batchSizeMax: 1 << 16 });
    this.log = opened(this.#directory.takeConsensus());
    this.log.write = (compaction, done) => {
      const failure = this.log.beginWrite(compaction);
      this.#afterSync(random.below(this.syncMsMax + 1), () => done(failure ?? this.log.awaitWrite()));
    };
    const contact = world.contactOf(nodeId);
    this.contact = contact;
    const addresses = { peer: addressOf(nodeId, disk.host), gateway: '', kafka: [] };
    this.controlPlane = new ControlPlane(
      options({
        log: this.log,
        ...(world.timeouts && { timeouts: world.timeouts }),
        clock: this.process,
        startedMs: this.process.monotonicMs(),
        random,
        identity: { nodeId, directoryId: disk.directoryId, startCount: this.#directory.report.incarnation, metadataVersions },
        description: { shardsCount, rack: undefined, version: '0', topicDefaults: {}, ...addresses },
        settings: {
          defaults: { partitions: 2, replicationFactor: undefined, partitionsMax: 1000 },
          offsetsTopic: { configs: {} },
          transactionsTopic: { configs: {} },
          auditTopic: { configs: {} },
          balance: world.balance,
          recoveryTimeoutMs: 300_000,
          quorumRecoveryTimeoutMs: 10_000,
          groupSettings: defaultGroupConfigSettings,
        },
        recoveryRequest: disk.recoveryRequest,
        peers: {
          network: network.endpointOf(nodeId, this.process),
          quorum: contact === undefined ? voters.map((voter) => ({ nodeId: voter, address: addressOf(voter) })) : [],
          join: contact === undefined ? undefined : addressOf(contact),
        },
      }),
      events(this.#events()),
    );
  }

  start(): void {
    this.#world.network.listen(this);
    this.process.run(() => this.controlPlane.start());
    this.#proposeIsrs();
  }

  /** Ends a pause of the process, and any trouble with its disk. */
  recover(): void {
    [this.syncMsMax, this.stalledUntilMs] = [1, 0];
    this.process.resume();
  }

  /** Ends the process without giving the control plane a chance to act. */
  end(isPowerCut: boolean): void {
    this.process.isAlive = false;
    this.#world.network.disconnect(this.nodeId, isPowerCut);
    // A write that was running may or may not have reached the disk.
    if (this.#world.random.below(2) === 0) this.log.awaitWrite();
    this.log.release();
    this.#directory.close();
  }

  #afterSync(delayMs: number, action: () => void): void {
    this.process.after(delayMs, () =>
      this.#world.scheduler.nowMs < this.stalledUntilMs ? this.#afterSync(50, action) : action(),
    );
  }

  #events(): ControlPlaneEvents {
    const world = this.#world;
    const later = (action: () => void) => void this.process.after(1 + world.random.below(20), action);
    return {
      onAssignment: (number, assignment) => later(() => this.#assign(number, assignment)),
      onRoles: (update) => this.#applyRoles(update),
      onView: (change) => {
        this.view.apply(change);
        later(() => this.controlPlane.viewApplied(change.version));
      },
      handOver: (shard, call) => this.#handOver(shard, call),
      logEnds: (names, done) =>
        later(() =>
          done(
            names.map((name) => ({ ...name, leaderEpoch: -1, end: this.disk.logEnd ?? 0, earlierEpochs: [], hadHoles: false })),
          ),
        ),
      measureUsage: (done) => {
        const replicas = [...this.disk.hosted.values()].map(({ topicId, partition }) => ({ topicId, partition, size: 0 }));
        later(() => done({ diskSize: 0, diskFree: 0, diskHeadroom: 0, replicas, drives: [] }));
      },
      onReady: () => {
        this.isReady = true;
        world.trace(this.nodeId, 'ready');
      },
      onIsolated: () => undefined,
      onLog: ({ level, text, fields }) => {
        const line = `${text} ${JSON.stringify(fields)}`;
        if (level === 'error') throw new Error(line);
        world.trace(this.nodeId, line);
      },
      onRemoved: () => world.onFatal(this, 'it was removed from the cluster'),
      onFatal: (reason, message) => world.onFatal(this, `${reason}: ${message}`),
    };
  }

  #assign(number: number, { shard, host, remove, knownTopics = [] }: ShardAssignment): void {
    const { hosted } = this.disk;
    for (const name of [...host, ...remove]) this.#checkOwner(shard, name, 'an assignment');
    const known = [...hosted.values()].filter((name) => name.shard === shard && knownTopics.includes(name.topicId));
    for (const name of [...remove, ...known]) hosted.delete(keyOf(name));
    for (const name of host) hosted.set(keyOf(name), { ...name, shard });
    const results = host.map(({ topicId, partition }) => ({ topicId, partition, handle: partition }));
    this.controlPlane.assigned(number, shard, results);
  }

  /** One release in eight fails, as it does while the partition is being compacted. */
  #handOver(shard: number, { step, partition: name }: HandoverCall): Promise<HandoverResult> {
    const { random } = this.#world;
    const take = (): HandoverResult => {
      const held = this.disk.hosted.get(keyOf(name));
      if (step !== 'release' && step !== 'adopt') return ok(undefined);
      if (step === 'release' && held === undefined) return failed({ error: 'storage-failed', message: 'there is no replica' });
      if (held?.shard !== (step === 'release' ? shard : noShard)) throw new Error(`shard ${shard} cannot ${step} ${keyOf(name)}`);
      if (step === 'release' && random.below(8) === 0) return failed({ error: 'storage-failed', message: 'it is busy' });
      this.disk.hosted.set(keyOf(name), { ...held, shard: step === 'release' ? noShard : shard });
      return ok(step === 'release' ? undefined : { topicId: name.topicId, partition: name.partition, handle: name.partition });
    };
    return new Promise((resolve) => this.process.after(1 + random.below(50), () => resolve(take())));
  }

  #checkOwner(shard: number, name: PartitionName, what: string): void {
    const owner = this.disk.hosted.get(keyOf(name))?.shard ?? shard;
    if (owner !== shard)
      throw new Error(`shard ${shard} of node ${this.nodeId} got ${what} for ${keyOf(name)} of shard ${owner}`);
  }

  #applyRoles({ shard, roles, throttles }: RoleUpdate): void {
    if (throttles !== undefined) this.throttles.set(shard, throttles);
    for (const role of roles) {
      this.#checkOwner(shard, role, 'a role');
      this.roles.set(keyOf(role), role);
      this.#world.onRole(this, role);
    }
  }

  /** The partitions are empty, so a leader takes every active replica for caught up. */
  #proposeIsrs(): void {
    this.process.after(proposeIntervalMs, () => this.#proposeIsrs());
    const proposals = [...this.roles.values()].flatMap((role) => {
      const { topicId, partition, leader, leaderEpoch, partitionEpoch, replicas, isr } = role;
      if (isr.length === replicas.length) return [];
      const added = this.view.nodes.filter(
        ({ nodeId, state }) => state === 'active' && replicas.includes(nodeId) && !isr.includes(nodeId),
      );
      if (leader !== this.nodeId || added.length === 0 || !this.disk.hosted.has(keyOf(role))) return [];
      const members = [
        ...isr.map((nodeId) => ({ nodeId, brokerEpoch: 0 })),
        ...added.map(({ nodeId, brokerEpoch }) => ({ nodeId, brokerEpoch })),
      ];
      return [{ topicId, partition, leaderEpoch, partitionEpoch, isr: members }];
    });
    if (proposals.length > 0) this.controlPlane.proposeIsrs(proposals);
  }
}
