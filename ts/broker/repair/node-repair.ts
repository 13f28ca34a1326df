// The entry point for finding and fixing damaged log files on one node. The *scrub* (scrubber.ts) reads every replica in the
// background and verifies it. A *suspect* is a partition and an offset at which the scrub, or any other reader, has met possible
// damage. repairer.ts checks each suspect, and restores the data from another node's replica.
//
// This file connects the two, keeps their state across restarts, and answers the requests of other nodes: to copy batches, to
// verify a replica, and to start or describe a scrub.

import type { Clock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { NodeScrubStatus, ScrubStatus } from '@millrace/protocol/admin/scrub';
import type { PartitionName } from '@millrace/protocol/ids';
import { minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import { isNeededInIsr } from '../../cluster/commands/partition-rules.js';
import type { ControlPlane } from '../../cluster/control-plane.js';
import { noNode } from '../../model/cluster.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { type CallSchemas, matches } from '../../rpc/schema.js';
import { type Suspect, unavailable } from '../../shard/repair.js';
import type { NodeStorage } from '../log-directory.js';
import { DroppedFiles } from './dropped-files.js';
import { copyCall, peerRequest, statusCall, verifyCall } from './peer-requests.js';
import { type OtherReplicas, Repairer } from './repairer.js';
import { checksOf, type RunStep } from './replica-checks.js';
import type { RepairReporter } from './reporter.js';
import { Scrubber } from './scrubber.js';
import { ScrubStateFile } from './state-file.js';

export interface NodeRepairPorts {
  readonly storage: NodeStorage;
  readonly clock: Clock;
  readonly run: RunStep;
  readonly replicas: () => Promise<readonly ReplicaUsage[]>;
  /** False while the disk is full or has failed. */
  readonly isWritable: (name: PartitionName) => boolean;
  /** The current value of `log.scrub.io.max.bytes.per.second`. */
  readonly scrubRateMax: () => number;
  readonly controlPlane: Pick<ControlPlane, 'image' | 'damagedReplicas' | 'ask'>;
  readonly reporter: RepairReporter;
}

/** Copies share the control link with Raft, so they are small. A single larger batch must still fit a frame, in base64. */
const copySize = { wanted: 1 << 20, max: 32 << 20 };
const statusWaitMs = 2000;
const listedMax = 20;

/** The node's scrub and repairs, and its responses to those of other nodes. Runs on the cluster thread. */
export class NodeRepair {
  readonly #ports: NodeRepairPorts;
  readonly #nodeId: number;
  readonly #file: ScrubStateFile;
  readonly #dropped: DroppedFiles;
  readonly #scrubber: Scrubber;
  readonly #repairer: Repairer;
  readonly #verifications = new Semaphore(2);
  /** Suspects that came before `start`, when the node may not know its replicas yet. */
  #early: Suspect[] | undefined;
  #isStopped = false;

  constructor(config: BrokerConfig, ports: NodeRepairPorts) {
    const { clock, reporter, controlPlane } = ports;
    this.#ports = ports;
    this.#nodeId = config['node-id'];
    this.#file = new ScrubStateFile(ports.storage.home.path, clock, () => ({
      ...this.#scrubber.position,
      suspects:
        this.#early ??
        this.#repairer.repairs.flatMap(({ name, segments }) => [...segments].map((offset) => ({ ...name, offset }))),
    }));
    this.#dropped = new DroppedFiles(
      ports.storage.drives.map(({ path }) => path),
      clock,
      (files, added) => reporter.onDroppedFiles(files, added),
    );
    const { suspects, ...position } = this.#file.read();
    this.#early = [...suspects];
    reporter.setCompletedAt(position.completedAt);
    this.#scrubber = new Scrubber(
      {
        clock,
        run: this.#run,
        replicas: ports.replicas,
        hasOtherNodes: () => controlPlane.image.nodes.size > 1,
        onSuspect: (suspect) => this.suspect(suspect),
        onPositionChanged: () => this.#file.changed(),
        onCompleted: (progress) => {
          reporter.setCompletedAt(this.#scrubber.position.completedAt);
          reporter.onScrubCompleted(progress);
          this.#file.changed();
        },
      },
      { intervalMs: config['log.scrub.interval.ms'], bytesPerSecondMax: ports.scrubRateMax },
      position,
    );
    this.#repairer = new Repairer({
      clock,
      run: this.#run,
      isWritable: ports.isWritable,
      othersOf: (name) => this.#othersOf(name),
      copy: async (nodeId, name, offset) =>
        Buffer.from((await this.#ask(nodeId, copyCall, { kind: 'copy', ...name, offset }))?.batches ?? '', 'base64'),
      isIntact: async (nodeId, name) => (await this.#ask(nodeId, verifyCall, { kind: 'verify', ...name }))?.isIntact === true,
      request: (...request) => controlPlane.damagedReplicas.request(...request),
      replace: (name) => controlPlane.damagedReplicas.replace(name),
      onEvent: (event, repair) => {
        reporter.onRepairEvent(event, repair);
        this.#file.changed();
      },
    });
  }

  readonly #run: RunStep = async (name, call) => {
    const outcome = this.#isStopped ? unavailable : await this.#ports.run(name, call);
    if (call.step === 'check') this.#ports.reporter.onRead(outcome.size);
    return outcome;
  };

  /** Call this once the node serves its partitions. */
  start(): void {
    const early = this.#early ?? [];
    this.#early = undefined;
    for (const suspect of early) this.suspect(suspect);
    this.#scrubber.start();
    void this.#dropped.watch();
  }

  /** Must complete before the data directory is released. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#scrubber.stop();
    this.#dropped.stop();
    this.#repairer.stop();
    return this.#file.flush();
  }

  suspect(suspect: Suspect): void {
    if (this.#early === undefined) this.#repairer.suspect(suspect);
    else this.#early.push(suspect);
  }

  /** Reports the damaged segments of a replica that some other reader has failed on, without saying where. */
  async examine(name: PartitionName): Promise<void> {
    await this.#verifications.run(() => this.#isIntact(name));
  }

  /** The status of every node. With `starts`, each first starts a scrub. */
  scrubCluster(starts: boolean): Promise<readonly NodeScrubStatus[]> {
    const { clock, controlPlane } = this.#ports;
    const request = { kind: starts ? 'scrub' : 'status' } as const;
    const statusOf = (nodeId: number) =>
      new Promise<NodeScrubStatus>((resolve) => {
        const cancel = clock.after(statusWaitMs, () => resolve({ nodeId }));
        void this.#ask(nodeId, statusCall, request).then((status) => {
          cancel();
          resolve({ nodeId, ...(status && { status }) });
        });
      });
    return Promise.all([...controlPlane.image.nodes.keys()].sort((a, b) => a - b).map(statusOf));
  }

  /** Answers another node. */
  async respond(request: unknown): Promise<object> {
    if (!matches(peerRequest, request) || this.#early !== undefined || this.#isStopped) return {};
    if (request.kind === 'copy') {
      const { batches = new Uint8Array() } = await this.#run(request, {
        step: 'copy',
        offset: request.offset,
        sizeMax: copySize.wanted,
      });
      return batches.length > copySize.max ? {} : { batches: Buffer.from(batches).toString('base64') };
    }
    if (request.kind === 'verify') return { isIntact: await this.#verifications.run(() => this.#isIntact(request)) };
    if (request.kind === 'scrub') this.#scrubber.request();
    return this.#status();
  }

  async #isIntact({ topicId, partition }: PartitionName): Promise<boolean> {
    const name = { topicId, partition };
    if (this.#repairer.isSuspect(name)) return false;
    for await (const { status, damage } of checksOf(this.#run, name)) {
      if (damage !== undefined) this.suspect({ ...name, offset: damage.at.segment });
      if (status !== 'done' || damage !== undefined) return false;
    }
    return !this.#repairer.isSuspect(name);
  }

  #status(): ScrubStatus {
    const { reporter } = this.#ports;
    const { progress, position } = this.#scrubber;
    const { repairs } = this.#repairer;
    const damaged = repairs.filter(({ isConfirmed }) => isConfirmed);
    return {
      ...(progress && { progress }),
      ...(position.completedAt !== undefined && { completedAt: position.completedAt }),
      repairingCount: repairs.filter(({ obstacle }) => obstacle === undefined).length,
      damagedCount: damaged.length,
      damaged: damaged.slice(0, listedMax).map((repair) => reporter.describe(repair)),
      repairedCount: reporter.repairedCount,
      droppedCount: this.#dropped.files.length,
      dropped: this.#dropped.files.slice(0, listedMax).map((file) => reporter.withTopicName(file)),
    };
  }

  /** Resolves with `undefined` if the node cannot be reached or does not serve the request. */
  async #ask<Q, R>(nodeId: number, call: CallSchemas<Q, R>, request: NoInfer<Q>): Promise<R | undefined> {
    const { controlPlane } = this.#ports;
    const response = await (nodeId === this.#nodeId ? this.respond(request) : controlPlane.ask(nodeId, 'repair', request));
    return matches(call.response, response) ? response : undefined;
  }

  #othersOf({ topicId, partition }: PartitionName): OtherReplicas | undefined {
    const { topics, topicDefaults } = this.#ports.controlPlane.image;
    const topic = topics.get(topicId);
    const state = topic?.partitions[partition];
    if (state?.replicas.includes(this.#nodeId) !== true) return undefined;
    const { replicas, leader, isr, elr } = state;
    const isOther = (nodeId: number) => nodeId !== this.#nodeId && nodeId !== noNode;
    const isLedHere = leader === this.#nodeId;
    const sources = (isLedHere ? [...isr, ...elr] : [leader]).filter(isOther);
    const areTooFew = isNeededInIsr(state, this.#nodeId, minInSyncReplicasOf(topic?.configs ?? {}, topicDefaults));
    return { all: replicas.filter(isOther), sources, isLedHere, areTooFew };
  }
}
