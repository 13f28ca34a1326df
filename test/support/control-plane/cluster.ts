// The fixture of directed tests of the control plane: several nodes without shards or clients, on a manual clock. A test can stop
// at a chosen millisecond and look inside every node. The seed decides only delays. Random faults belong in test/simulation.

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type BalanceSettings, manualBalancing } from '../../../ts/cluster/balance/settings.js';
import type { ClusterCommands } from '../../../ts/cluster/node/admin-commands.js';
import type { FailureTimeouts } from '../../../ts/model/config/failure-timeouts.js';
import type { PartitionRole } from '../../../ts/model/replication.js';
import { describeMembers, healthProblem } from './health.js';
import { Network } from './network.js';
import { type Disk, NodeRun, type World } from './node-run.js';
import { SafetyChecker } from './safety.js';
import { Scheduler, SeededRandom } from './scheduler.js';

export interface Shape {
  readonly votersCount: number;
  readonly learnersCount: number;
  readonly balance?: BalanceSettings;
  readonly timeouts?: FailureTimeouts;
  /** Whether nodes join and leave, so that the cluster chooses its voters. */
  readonly isResizing?: boolean;
}

/** The simulated time within which a cluster without faults must become healthy and answer every command. */
const healMsMax = 30_000;
const reportedLinesMax = 80;

/** Runs a scenario on a new cluster. A failure names the seed and shows the last events. */
export async function withCluster(
  seed: number,
  shape: Shape,
  scenario: (cluster: ControlPlaneCluster) => Promise<void>,
): Promise<void> {
  const cluster = new ControlPlaneCluster(seed, shape);
  try {
    await scenario(cluster);
  } catch (error) {
    const context = [...cluster.events.slice(-reportedLinesMax), ...cluster.describe()].join('\n');
    throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}\n${context}`, { cause: error });
  } finally {
    cluster.close();
  }
}

export class ControlPlaneCluster implements World {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly network: Network;
  /** The nodes that have not learned of their removal. */
  nodes: readonly number[];
  readonly voters: readonly number[];
  readonly balance: BalanceSettings;
  readonly timeouts: FailureTimeouts | undefined;
  readonly events: string[] = [];
  readonly #checker = new SafetyChecker((_, description) => {
    throw new Error(description);
  });
  /** In memory, because thousands of syncs would dominate the run time, and a simulated crash loses no synced write. */
  readonly #root = mkdtempSync('/dev/shm/millrace-cluster-');
  readonly #disks = new Map<number, Disk>();
  readonly #runs = new Map<number, NodeRun>();
  readonly #unanswered = new Set<{ readonly run: NodeRun; readonly what: string }>();
  /** The topics whose creation has been acknowledged. */
  readonly #topics = new Set<string>();
  readonly #isResizing: boolean;
  #lastNodeId: number;
  #isRecovered = false;
  #disksCount = 0;
  #violation: unknown;

  constructor(seed: number, { votersCount, learnersCount, balance = manualBalancing, isResizing = false, timeouts }: Shape) {
    this.timeouts = timeouts;
    this.#isResizing = isResizing;
    this.#lastNodeId = votersCount + learnersCount;
    this.balance = balance;
    this.random = new SeededRandom(seed);
    this.network = new Network(this.scheduler, this.random);
    this.nodes = Array.from({ length: votersCount + learnersCount }, (_, index) => index + 1);
    this.voters = this.nodes.slice(0, votersCount);
  }

  get runs(): readonly NodeRun[] {
    return [...this.#runs.values()];
  }

  /** The running node that leads the highest quorum epoch, if any does. */
  get controller(): NodeRun | undefined {
    const leaders = this.runs.filter(({ log }) => log.state().isLeader);
    return leaders.sort((a, b) => b.log.state().quorumEpoch - a.log.state().quorumEpoch)[0];
  }

  trace(nodeId: number, text: string): void {
    this.events.push(`${this.scheduler.nowMs} ms, node ${nodeId}: ${text}`);
  }

  afterEvent(run: NodeRun): void {
    this.#checker.checkRaftState(run, run.log);
    this.#checker.checkImage(run, () => run.log.members());
  }

  onRole(run: NodeRun, role: PartitionRole): void {
    this.#checker.checkRole(run, role);
  }

  onFatal({ nodeId, process }: NodeRun, message: string): void {
    if (!message.includes('was removed from the cluster')) throw new Error(`node ${nodeId} stopped itself: ${message}`);
    if (!this.#checker.latestImage.removedNodes.has(nodeId)) throw new Error(`node ${nodeId} stops without having been removed`);
    this.trace(nodeId, 'learns of its removal');
    this.nodes = this.nodes.filter((other) => other !== nodeId);
    process.after(0, () => this.crash(nodeId, 'exit'));
  }

  /** As docs/operating/resizing.md advises, a founder gets `--join` once its `--quorum` no longer describes the cluster. */
  contactOf(nodeId: number): number | undefined {
    if (!this.#isResizing) return this.voters.includes(nodeId) ? undefined : 1;
    const { nodes, removedNodes } = this.#checker.latestImage;
    const others = [...nodes.keys()].filter((other) => other !== nodeId);
    const isCurrent = this.voters.length > 1 && this.voters.some((voter) => voter !== nodeId && !removedNodes.has(voter));
    if (this.voters.includes(nodeId) && (isCurrent || others.length === 0)) return undefined;
    return others.length === 0 ? 1 : this.random.pick(others);
  }

  addNode(): number {
    const nodeId = ++this.#lastNodeId;
    this.nodes = [...this.nodes, nodeId];
    this.start(nodeId);
    return nodeId;
  }

  /** Starts the node, unless it is running. A new disk is in the given host. */
  start(nodeId: number, host?: string): void {
    if (this.#runs.has(nodeId)) return;
    const directoryId = `disk-${++this.#disksCount}`;
    const disk = this.#disks.get(nodeId) ?? { path: join(this.#root, directoryId), directoryId, host, hosted: new Map() };
    this.#disks.set(nodeId, disk);
    this.trace(nodeId, `starts with ${disk.directoryId}`);
    const run = new NodeRun(this, nodeId, disk);
    this.#runs.set(nodeId, run);
    run.start();
  }

  crash(nodeId: number, how: 'kill' | 'power cut' | 'exit'): void {
    if (this.#runs.has(nodeId)) this.trace(nodeId, how);
    this.#runs.get(nodeId)?.end(how === 'power cut');
    this.#runs.delete(nodeId);
  }

  wipe(nodeId: number, how: 'kill' | 'power cut'): void {
    this.crash(nodeId, how);
    this.trace(nodeId, 'loses its disk');
    this.#disks.delete(nodeId);
  }

  /** Kills the node, and starts it with a disk that it had earlier. */
  restartWith(nodeId: number, disk: Disk): void {
    this.crash(nodeId, 'kill');
    this.#disks.set(nodeId, disk);
    this.start(nodeId);
  }

  /** As `millrace cluster recover` does. All nodes must be stopped, and the cluster chooses its voters from here on. */
  requestRecovery(disk: Disk, gone: readonly number[]): void {
    disk.recoveryRequest = { clusterId: this.#checker.latestImage.clusterId ?? '', gone };
    this.#checker.forgetQuorum();
    this.#isRecovered = true;
  }

  /** Sends a command through a node. Unless that run ends first, it must get a response. */
  command<A>(
    run: NodeRun,
    what: string,
    send: (commands: ClusterCommands) => Promise<Result<A, Failure>>,
    done: (result: Result<A, Failure>) => void = () => undefined,
  ): void {
    const call = { run, what };
    this.#unanswered.add(call);
    const respond = (result: Result<A, Failure>) => {
      this.#unanswered.delete(call);
      this.trace(run.nodeId, `${what}: ${result.ok ? 'done' : result.error.error}`);
      done(result);
    };
    const fail = (error: unknown) => {
      this.#violation ??= error;
    };
    run.process.run(() => void send(run.controlPlane.commands).then(respond).catch(fail));
  }

  createTopic(run: NodeRun, name: string, configs: Record<string, string> = {}): void {
    this.command(
      run,
      `create ${name}`,
      (commands) => commands.createTopic({ name, configs }, false),
      (result) => result.ok && this.#topics.add(name),
    );
  }

  allocateProducer(run: NodeRun): void {
    this.command(
      run,
      'allocate a producer ID',
      (commands) => commands.allocateProducer(),
      (result) => result.ok && this.#checker.checkProducerId(result.value.producerId),
    );
  }

  /** Advances the time in steps, between which promises settle. */
  async advance(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 50) {
      this.scheduler.advance(Math.min(leftMs, 50));
      await new Promise(setImmediate);
      if (this.#violation !== undefined) throw this.#violation;
    }
  }

  /** Advances the time to the first millisecond in which the condition holds. */
  advanceUntil(isReached: () => boolean): void {
    for (let leftMs = healMsMax; !isReached(); leftMs--) {
      if (leftMs === 0) throw new Error(`this never became true: ${isReached}`);
      this.scheduler.advance(1);
    }
  }

  /** Ends all faults, waits until the cluster is healthy, and checks that it has kept what it acknowledged. */
  async heal(): Promise<void> {
    this.trace(0, 'all faults end');
    this.network.unblockAll();
    for (const run of this.runs) run.recover();
    const deadlineMs = this.scheduler.nowMs + healMsMax;
    for (let problem = this.#problem(); problem !== undefined; problem = this.#problem()) {
      if (this.scheduler.nowMs > deadlineMs) throw new Error(`the cluster has not healed: ${problem}`);
      // An operator gives another address to a node whose contact has been removed.
      const isStranded = ({ isReady, contact }: NodeRun) => !isReady && contact !== undefined && !this.nodes.includes(contact);
      for (const { nodeId } of this.runs.filter(isStranded)) this.crash(nodeId, 'kill');
      for (const nodeId of this.nodes) this.start(nodeId);
      await this.advance(100);
    }
    for (const name of this.#topics) {
      if (!this.controller?.controlPlane.image.byName.has(name))
        throw new Error(`the acknowledged creation of topic ${name} is lost`);
    }
  }

  #problem(): string | undefined {
    if (this.#runs.size !== this.nodes.length) return 'a node is down, or runs after its removal';
    const call = [...this.#unanswered].find(({ run }) => run.process.isAlive);
    return (
      healthProblem(this.runs, this.#isResizing || this.#isRecovered ? undefined : this.voters) ??
      (call && `node ${call.run.nodeId} has not responded to "${call.what}"`)
    );
  }

  describe(): readonly string[] {
    return this.runs.map(
      ({ nodeId, log }) => `node ${nodeId}: ${JSON.stringify(log.state())}, members ${describeMembers(log.members())}`,
    );
  }

  close(): void {
    for (const run of this.runs) run.end(true);
    rmSync(this.#root, { recursive: true, force: true });
  }
}
