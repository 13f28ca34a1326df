// Hundreds of control planes in one process. The three voters are complete. So that the other nodes fit into memory, they
// connect only to the voters, and once they have joined they acknowledge metadata entries without applying them. The controller
// cannot tell the difference.

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { serialize } from 'node:v8';
import { ok, type Result } from '@millrace/common/result';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { Failure } from '@millrace/protocol/errors';
import { manualBalancing } from '../../../../ts/cluster/balance/settings.js';
import type { ControlPlaneEvents, ControlPlaneOptions } from '../../../../ts/cluster/control-plane.js';
import type { Image } from '../../../../ts/cluster/metadata/image.js';
import type { ClusterCommands } from '../../../../ts/cluster/node/admin-commands.js';
import type { ControlNetwork } from '../../../../ts/cluster/quorum/network.js';
import { addressOf, Network } from '../../../support/control-plane/network.js';
import { NodeRun, type World } from '../../../support/control-plane/node-run.js';
import { Scheduler, SeededRandom } from '../../../support/control-plane/scheduler.js';
import { MeteredProcess } from './metered-process.js';

export const racksCount = 3;
const waitMsMax = 60_000;

export class LargeCluster implements World {
  readonly scheduler = new Scheduler();
  readonly random = new SeededRandom(1);
  readonly network = new Network(this.scheduler, this.random);
  readonly voters = [1, 2, 3];
  readonly balance = manualBalancing;
  readonly trace = () => undefined;
  readonly afterEvent = () => undefined;
  readonly onRole = () => undefined;
  readonly contactOf = (nodeId: number) => (this.voters.includes(nodeId) ? undefined : 1);
  /** The processes of the voters. */
  readonly meters = new Map<number, MeteredProcess>();
  readonly #root = mkdtempSync('/dev/shm/millrace-scale-');
  readonly #runs = new Map<number, NodeRun>();
  #replicas = new Map<number, ReplicaUsage[]>();

  get controller(): NodeRun {
    const controller = this.runningVoters.find(({ log }) => log.state().isLeader);
    if (controller === undefined) throw new Error('the cluster has no controller');
    return controller;
  }

  get runningVoters(): readonly NodeRun[] {
    return this.voters.flatMap((nodeId) => this.#runs.get(nodeId) ?? []);
  }

  get image(): Image {
    return this.controller.controlPlane.image;
  }

  onFatal({ nodeId }: NodeRun, message: string): void {
    throw new Error(`node ${nodeId} stopped itself: ${message}`);
  }

  /** Starts the voters, and then lets the other nodes join one at a time. */
  async start(nodesCount: number, onJoined: (count: number) => void): Promise<void> {
    const voters = this.voters.map((nodeId) => this.#start(nodeId));
    await this.advanceUntil(() => voters.every(({ isReady }) => isReady));
    for (let nodeId = voters.length + 1; nodeId <= nodesCount; nodeId++) {
      const run = this.#start(nodeId);
      await this.advanceUntil(() => run.isReady);
      stopApplying(run);
      onJoined(nodeId);
    }
    await this.advance(1000);
  }

  kill(nodeId: number): void {
    this.#runs.get(nodeId)?.end(false);
    this.#runs.delete(nodeId);
  }

  /** Sends commands through the controller, all at once, and waits for their results. */
  async send<A>(commands: readonly ((commands: ClusterCommands) => Promise<Result<A, Failure>>)[]): Promise<readonly A[]> {
    const { process, controlPlane } = this.controller;
    const results: Result<A, Failure>[] = [];
    for (const command of commands) process.run(() => void command(controlPlane.commands).then((result) => results.push(result)));
    await this.advanceUntil(() => results.length === commands.length);
    return results.map((result) => {
      if (!result.ok) throw new Error(`a command failed: ${JSON.stringify(result.error)}`);
      return result.value;
    });
  }

  /** Sets the sizes that the nodes report for their present replicas. */
  setSizes(sizeOf: () => number): void {
    this.#replicas = new Map([...this.#runs.keys()].map((nodeId) => [nodeId, []]));
    for (const { topicId, partitions } of this.image.topics.values()) {
      for (const [partition, { replicas }] of partitions.entries()) {
        const usage = { topicId, partition, size: sizeOf() };
        for (const nodeId of replicas) this.#replicas.get(nodeId)?.push(usage);
      }
    }
  }

  advance(durationMs: number): Promise<void> {
    const endMs = this.scheduler.nowMs + durationMs;
    return this.advanceUntil(() => this.scheduler.nowMs >= endMs);
  }

  async advanceUntil(isReached: () => boolean): Promise<void> {
    for (let leftMs = waitMsMax; !isReached(); leftMs--) {
      if (leftMs === 0) throw new Error(`this never became true: ${isReached}`);
      this.scheduler.advance(1);
      await new Promise(setImmediate);
    }
  }

  close(): void {
    for (const run of this.#runs.values()) run.end(true);
    rmSync(this.#root, { recursive: true, force: true });
  }

  #start(nodeId: number): NodeRun {
    const meter = this.voters.includes(nodeId) ? new MeteredProcess(this.scheduler, () => undefined) : undefined;
    if (meter !== undefined) this.meters.set(nodeId, meter);
    const directoryId = `disk-${nodeId}`;
    const disk = { path: join(this.#root, directoryId), directoryId, hosted: new Map() };
    const run = new NodeRun(this, nodeId, disk, {
      process: meter,
      options: (options) => this.#adjustOptions(nodeId, options),
      events: (events) => this.#adjustEvents(nodeId, events),
    });
    this.#runs.set(nodeId, run);
    run.start();
    return run;
  }

  #adjustOptions(nodeId: number, { description, settings, peers, ...rest }: ControlPlaneOptions): ControlPlaneOptions {
    const dial: ControlNetwork['dial'] = (address, ...call) => {
      const hasVoter = this.voters.some((voter) => voter === nodeId || addressOf(voter) === address);
      if (hasVoter) peers?.network.dial(address, ...call);
    };
    return {
      ...rest,
      description: { ...description, rack: `rack-${nodeId % racksCount}` },
      settings: { ...settings, defaults: { ...settings.defaults, partitionsMax: Number.MAX_SAFE_INTEGER } },
      peers: peers && { ...peers, network: { dial } },
    };
  }

  #adjustEvents(nodeId: number, events: ControlPlaneEvents): ControlPlaneEvents {
    return {
      ...events,
      // The routes belong to a data thread. The cluster thread only pays for posting them, here to one thread.
      onView: (change) => {
        if (this.voters.includes(nodeId)) serialize(change);
        events.onView({ ...change, changed: [], rerouted: [] });
      },
      measureUsage: (done) =>
        done({
          diskSize: 2 ** 46,
          diskFree: 2 ** 45,
          diskHeadroom: 2 ** 45,
          replicas: this.#replicas.get(nodeId) ?? [],
          drives: [],
        }),
    };
  }
}

/** From now on the node only stores and acknowledges entries. */
function stopApplying({ log }: NodeRun): void {
  const members = log.members();
  log.members = () => members;
  const write = log.write.bind(log);
  // It writes no commit markers.
  log.write = (compaction, done) => (log.state().needsWrite ? write(compaction, done) : done(undefined));
  const state = log.state.bind(log);
  // Otherwise every node would write a snapshot for each later node that joins.
  log.state = () => ({ ...state(), hasOutdatedSnapshot: false });
  const processReady = log.processReady.bind(log);
  log.processReady = () => {
    const ready = processReady();
    if (!ready.ok) return ready;
    return ok({ ...ready.value, committed: ready.value.committed.map((entry) => ({ ...entry, content: new Uint8Array() })) });
  };
}
