import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { FaultyClock } from '../../support/faulty-clock.mjs';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { containedBug } from '../../support/node-process.mjs';
import { eagerOptions } from '../../support/transactions/workload.mjs';
import { Access } from './access.mjs';
import { millrace } from './built.mjs';
import { hasFaultsOf } from './schedule.mjs';

/** Holds the faulty disks, and what libfaketime leaves behind. The campaign has a private one. */
export const memoryDirectory = '/dev/shm';
const damageExitCode = 11;

/** A node gives up on a clean stop after 30 s. */
const stopMsMax = 45_000;

const dataOn = (/** @type {FaultyDisk} */ disk) => join(disk.path, 'data');

/**
 * One run of a node.
 * @typedef {object} NodeProcess
 * @property {import('node:child_process').ChildProcess} child
 * @property {Promise<number | string>} exited Resolves with the exit code or the signal.
 * @property {boolean} isReady
 * @property {boolean} isExitExpected
 */

/** The processes of the cluster. Each node appends to its own log file across restarts. */
export class Nodes {
  /** @type {Map<number, NodeProcess>} */
  #running = new Map();
  /** Only a campaign with disk faults or several drives has these. @type {Map<number, readonly FaultyDisk[]>} */
  #disks = new Map();
  /** Only a campaign with clock faults has these. @type {Map<number, FaultyClock>} */
  #clocks = new Map();
  #directory;
  #network;
  #options;
  #onViolation;
  #optionsOf;

  /**
   * @param {string} directory
   * @param {import('./network.mjs').Network} network
   * @param {import('./options.mjs').Options} options
   * @param {import('./history.mjs').OnViolation} onViolation
   * @param {(nodeId: number) => readonly string[]} optionsOf Further options of `millrace start`.
   */
  constructor(directory, network, options, onViolation, optionsOf) {
    this.#optionsOf = optionsOf;
    this.#directory = directory;
    this.#network = network;
    this.#options = options;
    this.#onViolation = onViolation;
    this.ids = Array.from({ length: options.nodesCount }, (_, index) => index + 1);
    this.access = new Access(directory, this.ids, options);
    const { faults, seconds, rate, libraries, drivesCount } = options;
    // A record takes about 500 bytes, and the transactions about as much as 100 records per second.
    const diskMiB = 512 + Math.ceil((seconds * (rate + 100) * libraries.length * 500) / 2 ** 20);
    for (const nodeId of this.ids) {
      if (hasFaultsOf('disk', faults) || drivesCount > 1)
        this.#disks.set(
          nodeId,
          Array.from(
            { length: drivesCount },
            (_, drive) => new FaultyDisk(diskMiB, memoryDirectory, drive % 2 === 0 ? 'ext4' : 'xfs'),
          ),
        );
      if (hasFaultsOf('clock', faults)) this.#clocks.set(nodeId, new FaultyClock(join(directory, `node-${nodeId}.clock`)));
    }
  }

  /** @param {number} nodeId */
  disksOf(nodeId) {
    return this.#disks.get(nodeId) ?? [];
  }

  /** One of the node's faulty disks, and the data directory on it. @param {number} nodeId @param {number} choice */
  driveOf(nodeId, choice) {
    const disk = /** @type {FaultyDisk} */ (this.disksOf(nodeId)[choice % this.#options.drivesCount]);
    return { disk, data: dataOn(disk) };
  }

  get hasSeveralDrives() {
    return this.#options.drivesCount > 1;
  }

  /** @param {number} nodeId */
  clockOf(nodeId) {
    return /** @type {FaultyClock} */ (this.#clocks.get(nodeId));
  }

  /** The node's data directories. @param {number} nodeId */
  directoriesOf(nodeId) {
    return this.#disks.get(nodeId)?.map(dataOn) ?? [join(this.#directory, `node-${nodeId}`)];
  }

  /** @param {number} nodeId */
  isReady(nodeId) {
    return this.#running.get(nodeId)?.isReady === true;
  }

  /**
   * Starts a node without waiting for it, since it cannot become ready while there is no quorum.
   * @param {number} nodeId
   * @param {object} [run]
   * @param {readonly string[]} [run.options]
   * @param {() => void} [run.onDamage] Allows the node to refuse to start because of damaged files, and is called if it does.
   */
  start(nodeId, { options = [], onDamage } = {}) {
    const log = openSync(this.#logOf(nodeId), 'a');
    const command = this.#network.commandOn(nodeId, [
      process.execPath,
      millrace,
      'start',
      ...this.#argumentsOf(nodeId),
      ...options,
    ]);
    // Extra certificates only slow down the start.
    const { NODE_EXTRA_CA_CERTS: _, ...env } = process.env;
    const child = spawn(...command, { stdio: ['ignore', 'pipe', log], env: { ...env, ...this.#clocks.get(nodeId)?.env } });
    closeSync(log);
    const exited = once(child, 'exit').then(([code, signal]) => {
      this.#running.delete(nodeId);
      if (code === damageExitCode && !node.isReady && onDamage !== undefined) onDamage();
      else if (!node.isExitExpected) this.#onViolation('node-exit', `node ${nodeId} exited by itself with ${code ?? signal}`);
      const bug = readFileSync(this.#logOf(nodeId), 'utf8')
        .split('\n')
        .find((line) => containedBug.test(line));
      if (bug !== undefined) this.#onViolation('node-exception', `node ${nodeId} survived an exception: ${bug}`);
      return code ?? signal;
    });
    /** @type {NodeProcess} */
    const node = { child, exited, isReady: false, isExitExpected: false };
    child.stdout?.on('data', () => {
      node.isReady = true;
    });
    this.#running.set(nodeId, node);
  }

  /** @param {number} nodeId @param {'SIGSTOP' | 'SIGCONT'} signal */
  signal(nodeId, signal) {
    this.#note(nodeId, signal);
    this.#running.get(nodeId)?.child.kill(signal);
  }

  /**
   * Ends a node and waits for its exit. After SIGTERM it must exit with 0.
   * @param {number} nodeId @param {'SIGKILL' | 'SIGTERM'} signal
   * @param {{ hasFailedDrive?: boolean }} [state] The shards of a failed drive cannot close cleanly, so the exit code may be 1.
   */
  async end(nodeId, signal, { hasFailedDrive = false } = {}) {
    const node = this.#running.get(nodeId);
    if (node === undefined) return;
    this.#note(nodeId, signal);
    node.isExitExpected = true;
    // A process that has just been spawned has no signal handler yet.
    const codes = hasFailedDrive ? [0, 1] : [0];
    const expected = signal === 'SIGKILL' ? [signal] : node.isReady ? codes : [...codes, signal];
    node.isReady = false;
    node.child.kill(signal);
    const timer = setTimeout(() => node.child.kill('SIGKILL'), stopMsMax);
    const status = await node.exited;
    clearTimeout(timer);
    if (!expected.some((one) => one === status))
      this.#onViolation('node-exit', `node ${nodeId} exited with ${status} after ${signal}`);
  }

  /** @param {'SIGKILL' | 'SIGTERM'} signal */
  async endAll(signal) {
    await Promise.all(this.ids.map((nodeId) => this.end(nodeId, signal)));
  }

  /** Kills the nodes, also those that wait for a hung disk. */
  async destroy() {
    await Promise.all([this.endAll('SIGKILL'), ...[...this.#disks.values()].flat().map((disk) => disk.release())]);
  }

  /**
   * Copies the data from the faulty disks, which end with the campaign, to its directory. A failed disk is copied as far as it
   * can be read.
   */
  saveData() {
    for (const nodeId of this.#disks.keys())
      for (const [drive, data] of this.directoriesOf(nodeId).entries())
        spawnSync('cp', ['-a', data, join(this.#directory, `node-${nodeId}-drive-${drive}`)]);
  }

  /** @param {number} nodeId */
  #argumentsOf(nodeId) {
    const settings = {
      data: this.directoriesOf(nodeId).join(','),
      shards: this.#options.shardsCount ?? (nodeId % 2 === 0 ? 3 : 2),
      memory: '256MiB',
      ...(this.#disks.size > 0 && { journal: '32MiB' }),
      'log-level': this.#options.logLevel,
      // A lost topic must not be replaced by an empty one.
      'auto-create-topics-enable': false,
      'group-initial-rebalance-delay-ms': 0,
      // With one partition, its leader is the group's coordinator.
      'offsets-topic-num-partitions': 1,
      'transaction-state-log-num-partitions': 3,
      // A wrong clock gets many chances to expire offsets and transactional IDs.
      'offsets-retention-check-interval-ms': 2000,
      'transaction-remove-expired-transaction-cleanup-interval-ms': 2000,
    };
    return [
      ...this.access.optionsOf(nodeId),
      ...this.#optionsOf(nodeId),
      ...eagerOptions,
      ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
    ];
  }

  /** @param {number} nodeId */
  #logOf(nodeId) {
    return join(this.#directory, `node-${nodeId}.log`);
  }

  /** @param {number} nodeId @param {string} signal */
  #note(nodeId, signal) {
    appendFileSync(this.#logOf(nodeId), `${JSON.stringify({ time: Date.now(), name: 'campaign', msg: signal })}\n`);
  }
}
