// The simulated nodes. Each run of one is `runNode`, as `millrace start` calls it, in a simulated process.

import type { MessagePort } from 'node:worker_threads';
import type { Result } from '@millrace/common/result';
import { clean } from '../../ts/broker/cleaner/cleaner-worker.js';
import { systemClock } from '../../ts/broker/clock.js';
// `runNode` imports this on demand. Loading it during a run would make the first run differ from later ones.
import '../../ts/broker/lifecycle.js';
import { runNode } from '../../ts/broker/main.js';
import type { ServiceStart } from '../../ts/broker/services/messages.js';
import { runService } from '../../ts/broker/services/service-thread.js';
import { tierStarter } from '../../ts/broker/services/tier-start.js';
import { DataThread, type DataThreadStart } from '../../ts/broker/threads/data-thread.js';
import { settingsConflict } from '../../ts/model/config/broker-config-conflicts.js';
import { readBrokerConfig } from '../../ts/model/config/broker-config-reader.js';
import { exitCodes } from '../../ts/model/exit-codes.js';
import type { ServiceName } from '../../ts/model/services.js';
import { DataDirectory, LogStore } from '../../ts/native/log.js';
import { Net } from '../../ts/native/net.js';
import { startBackupService } from '../../ts/services/backup/service/service.js';
import { startMirrors } from '../../ts/services/mirror/service.js';
import { startRegistry } from '../../ts/services/registry/service.js';
import { startScheduler } from '../../ts/services/scheduler/service.js';
import type { StartService } from '../../ts/services/service.js';
import type { Random } from '../fault/crash/kill/random.mjs';
import { SafetyChecker } from '../support/control-plane/safety.js';
import { containedBug } from '../support/node-process.mjs';
import { bucket, tierPrefix } from './bucket.js';
import { watch } from './invariants.js';
import { securitySettings } from './logins.js';
import { oneOf, type Plan, remoteNodeId } from './plan.mjs';
import type { Report } from './report.js';
import { type Disk, kernel } from './runtime/kernel.js';
import { Host, Process, scheduler } from './runtime/scheduler.js';
import { poolTasks, threadPrograms } from './runtime/threads.js';

threadPrograms.set('data-worker.js', (port) =>
  port.once(
    'message',
    (start: DataThreadStart) => new DataThread(start, systemClock(start.time), port as unknown as MessagePort),
  ),
);
/** As in service-worker.ts, which imports them on demand. */
const services: Partial<Record<ServiceName, (start: ServiceStart) => StartService>> = {
  backup: () => startBackupService,
  tier: ({ shards, deletedTopics }) => tierStarter(shards, deletedTopics),
  mirror: () => startMirrors,
  registry: () => startRegistry,
  scheduler: () => startScheduler,
};
threadPrograms.set('service-worker.js', (port, start: ServiceStart) => {
  const service = services[start.name];
  if (service === undefined) throw new Error(`the simulator does not run the service ${start.name}`);
  runService(start, port as unknown as MessagePort, Promise.resolve(service(start)));
});
poolTasks.set('cleaner-worker.js', clean);

/** Closes the objects that a class opens when their process ends. Their module keeps them, and their memory, until then. */
function closeAtExit<Opened>(type: { open(...args: never[]): Result<Opened, unknown> }, close: (opened: Opened) => void): void {
  const { open } = type;
  type.open = (...args) => {
    const result = open(...args);
    if (result.ok) scheduler.running.cleanups.push(() => close(result.value));
    return result;
  };
}
closeAtExit(DataDirectory, (directory) => directory.close());
closeAtExit(LogStore, (store) => store.release());
closeAtExit(Net, (net) => net.shut());

const ports = { gateway: 9080, kafka: 9092, peer: 9093 } as const;
/** The node that replaces a removed one on the same machine has an ID that is higher by this. */
const idStep = 10;
const addressOf = (nodeId: number, listener: keyof typeof ports) => `10.0.0.${nodeId % idStep}:${ports[listener]}`;

/** The longest that a partition waits for an absent replica. Only an outage or a lasting fault is longer. */
export const uncleanRecoveryMs = 20_000;
/** How long a supervisor waits before it starts a node that has exited. */
const restartMs = 1000;

/** The lines that every start logs, which the timeline leaves out. */
const everyStart = /^(running with --insecure|any process that can reach the peer port)/;
/** The lines that every node logs when it applies a metadata entry. The timeline shows only the first node's. */
const metadataChange = /^(partitions|replicas|reassignments|node|controller elected)\b/;

/** The `Frame` and `Protocol` errors of native/src/replication/link.rs. TCP damages no byte, so they show a bug. */
const brokenProtocol = /"reason":"(the other node (?!closed the|sent nothing)|[^"]*frame).*a replication link failed/;

const commonSettings = {
  insecure: true,
  'message-size-max': '1MiB',
  memory: '128MiB',
  // A lost topic must not be replaced by an empty one.
  'auto-create-topics-enable': false,
  'unclean-recovery-timeout-ms': uncleanRecoveryMs,
  'group-consumer-min-session-timeout-ms': 6000,
  'group-consumer-session-timeout-ms': 6000,
  'group-consumer-min-heartbeat-interval-ms': 1000,
  'group-consumer-heartbeat-interval-ms': 1000,
  // A delivery that a fault loses counts too, and a queue skips a job at this limit.
  'group-share-delivery-count-limit': 10,
  'log-cleaner-backoff-ms': 2000,
  'remote-storage': bucket.urlOf(tierPrefix),
  'remote-storage-endpoint': bucket.endpoint,
  'remote-log-manager-task-interval-ms': 2000,
  // A wrong clock gets many chances to expire offsets and transactional IDs.
  'offsets-retention-check-interval-ms': 2000,
  'transaction-remove-expired-transaction-cleanup-interval-ms': 2000,
};

/** A machine and the node that a supervisor keeps running on it. */
export class SimulatedNode {
  readonly host: Host;
  readonly disk: Disk;
  /** The checker of the node's cluster. */
  readonly controlPlane: SafetyChecker;
  directories: readonly string[];
  /** `undefined` while the node is down. */
  process: Process | undefined;
  /** Whether the running node has printed its ready line. */
  isReady = false;
  /** Whether the running node has started without one of its drives. */
  hasRefusedDrive = false;
  /** When the node last became the controller. */
  controllerSinceMs = 0;
  /** The number of disk faults that entitle the node to exit. */
  diskFaultsCount = 0;
  /** While set, the node may refuse to start because of damaged files. This is then called instead of a restart. */
  onDamage: (() => void) | undefined;
  /** Further options for each start, until the node is ready. */
  nextOptions: Readonly<Record<string, string>> = {};
  readonly #options: Readonly<Record<string, string>>;
  readonly #random: Random;
  readonly #report: Report;
  /** The number of faults that keep the node down, that keep its machine without power, and that keep it paused. */
  readonly #holds = { down: 0, power: 0, pause: 0 };
  #isTerminating = false;
  #lastLine = '';
  id: number;

  constructor(id: number, plan: Plan, random: Random, report: Report) {
    this.id = id;
    const { shardsCount = 1, drivesCount = 1 } = plan.nodes[id - 1] ?? {};
    const latencyNs = plan.machines.diskLatencyMs * 1e6;
    [this.#random, this.#report] = [random, report];
    this.disk = kernel.createSimulatedDisk(this.#newSeed(), latencyNs / 10, latencyNs);
    this.host = new Host(`10.0.0.${id}`, this.disk);
    this.directories = Array.from({ length: drivesCount }, (_, drive) => `/drive-${drive}`);
    this.controlPlane = id === remoteNodeId ? new SafetyChecker(report.onViolation) : report.controlPlane;
    const voterIds = id === remoteNodeId ? [id] : Array.from({ length: plan.votersCount }, (_, index) => index + 1);
    const voters = voterIds.map((voterId) => `${voterId}@${addressOf(voterId, 'peer')}`);
    const settings = {
      ...commonSettings,
      ...plan.settings,
      ...(voterIds.includes(id) ? { quorum: voters } : { join: addressOf(1, 'peer') }),
      shards: shardsCount,
      gateway: this.address('gateway'),
      kafka: this.address('kafka'),
      peer: this.address('peer'),
      ...(plan.security && securitySettings(plan.security, this.address('kafka'))),
    };
    this.#options = Object.fromEntries(Object.entries(settings).map(([name, value]) => [name, String(value)]));
  }

  address(listener: keyof typeof ports): string {
    return addressOf(this.id, listener);
  }

  /** Starts the node, unless it is running or a fault keeps it down. */
  start(): void {
    if (this.process !== undefined || this.#holds.down > 0) return;
    const config = readBrokerConfig({ options: { ...this.#currentOptions(), ...this.nextOptions } });
    const problem = config.ok ? settingsConflict(config.value) : config.error;
    if (!config.ok || problem !== undefined) throw new Error(`node ${this.id} has a wrong setting: ${problem}`);
    const process = new Process(`node ${this.id}`, this.host, this.#newSeed());
    [this.process, this.#isTerminating, this.hasRefusedDrive] = [process, false, false];
    if (this.#holds.pause > 0) process.pause();
    watch(process, this.id, this.controlPlane, this.#report.unknownProducers);
    process.onOutput = (line) => this.#onLog(line);
    process.onExit = (code) => this.#onExit(process, code);
    const onReady = () => {
      this.isReady = process.isAlive && this.#holds.down === 0;
      if (this.isReady) this.nextOptions = {};
    };
    process.after(this.#random.between(50, 300), () => {
      const terminal = { out: onReady, onInterrupt: () => undefined };
      void runNode(config.value, terminal).then((reason) => process.exit(exitCodes[reason].code));
    });
  }

  /** Kills the node, and keeps it down until the returned function is called. */
  kill(): () => void {
    this.process?.end();
    this.process = undefined;
    return this.#holdDown();
  }

  /** Sends SIGTERM. The node stays down until the returned function is called. */
  terminate(): () => void {
    const { process } = this;
    // A process that has just been spawned has no signal handler yet.
    if (process === undefined || process.signalHandlers.length === 0) return this.kill();
    this.#isTerminating = true;
    for (const handler of process.signalHandlers) process.after(0, handler);
    return this.#holdDown();
  }

  /** Sends SIGSTOP, also to any later run of the node, until the returned function is called. */
  pause(): () => void {
    this.#holds.pause += 1;
    this.process?.pause();
    return () => {
      if (--this.#holds.pause === 0) this.process?.resume();
    };
  }

  /** The machine stays without power until the returned function is called. */
  cutPower(): () => void {
    this.host.hasPower = false;
    this.#holds.power += 1;
    const release = this.kill();
    this.disk.cutPower(this.#newSeed());
    return () => {
      this.host.hasPower = --this.#holds.power === 0;
      release();
    };
  }

  /**
   * Once a node has been removed, `--quorum` may name no member any more, so every node gets `--join` with the address of one.
   */
  #currentOptions(): Readonly<Record<string, string>> {
    const { nodes, removedNodes } = this.controlPlane.latestImage;
    const options = { ...this.#options, 'node-id': String(this.id), data: this.directories.join() };
    if (removedNodes.size === 0) return options;
    const { quorum: _, ...rest }: Record<string, string> = options;
    const others = [...nodes.keys()].filter((nodeId) => nodeId !== this.id);
    return { ...rest, join: addressOf(oneOf(this.#random, others), 'peer') };
  }

  #holdDown(): () => void {
    this.isReady = false;
    this.#holds.down += 1;
    return () => {
      this.#holds.down -= 1;
      this.start();
    };
  }

  #newSeed(): number {
    return this.#random.between(0, 2 ** 31);
  }

  #onExit(process: Process, code: number): void {
    if (this.process !== process) return;
    const isDamaged = code === exitCodes.corruption.code && !this.isReady && this.onDamage !== undefined;
    [this.process, this.isReady] = [undefined, false];
    this.#report.note(process.name, `exits with ${code}`);
    if (isDamaged) return void this.onDamage?.();
    const isRemoved = this.controlPlane.latestImage.removedNodes.has(this.id);
    if (isRemoved) {
      this.id += idStep;
      this.directories = this.directories.map((directory) => `${directory}-${this.id}`);
      this.#report.note(process.name, `is replaced by node ${this.id}, with empty directories`);
    }
    const isDiskFailure = code === exitCodes.failed.code || code === exitCodes.diskOffline.code;
    const isAsked =
      code === exitCodes.done.code ? this.#isTerminating || isRemoved : code === exitCodes.wrongUsage.code && isRemoved;
    const isExcused = isDiskFailure ? this.diskFaultsCount > 0 : isAsked;
    if (!isExcused) this.#report.onViolation('node-exit', `node ${this.id} exited with ${code}: ${this.#lastLine}`);
    scheduler.main.after(restartMs, () => this.start());
  }

  #onLog(line: string): void {
    const {
      level,
      time: _,
      pid: __,
      hostname: ___,
      name: ____,
      msg,
      ...fields
    } = line.startsWith('{') ? JSON.parse(line) : { msg: line };
    const details = Object.keys(fields).length === 0 ? '' : ` ${JSON.stringify(fields)}`;
    this.#lastLine = `${level >= 50 ? 'ERROR ' : level === 40 ? 'WARN ' : ''}${msg}${details}`;
    const isRepeated = metadataChange.test(msg) && this.#report.hasJustNoted(this.#lastLine);
    if (!everyStart.test(msg) && !isRepeated) this.#report.note(`node ${this.id}`, this.#lastLine);
    if (msg.startsWith('starting without a drive')) this.hasRefusedDrive = true;
    if (msg.startsWith("discarding a replica's log"))
      this.#report.unknownProducers.onNewLog({ ...fields, nodeId: this.id }, fields.newEnd);
    if (msg === 'controller elected' && fields.controllerId === this.id) this.controllerSinceMs = scheduler.nowMs;
    if (brokenProtocol.test(line)) this.#report.onViolation('protocol-error', `node ${this.id}: ${line}`);
    if (containedBug.test(line)) this.#report.onViolation('node-exception', `node ${this.id} survived an exception: ${line}`);
  }
}
