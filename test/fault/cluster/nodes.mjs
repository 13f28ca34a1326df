import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eagerOptions } from '../../support/transactions/workload.mjs';
import { addressOf } from './network.mjs';

export const millrace = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));

/** A node gives up on a clean stop after 30 s. */
const stopMsMax = 45_000;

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
  #directory;
  #network;
  #options;
  #onViolation;

  /**
   * @param {string} directory
   * @param {import('./network.mjs').Network} network
   * @param {import('./options.mjs').Options} options
   * @param {import('./history.mjs').OnViolation} onViolation
   */
  constructor(directory, network, options, onViolation) {
    this.#directory = directory;
    this.#network = network;
    this.#options = options;
    this.#onViolation = onViolation;
    this.ids = Array.from({ length: options.nodesCount }, (_, index) => index + 1);
  }

  /** @param {number} nodeId */
  dataOf(nodeId) {
    return join(this.#directory, `node-${nodeId}`);
  }

  /** @param {number} nodeId */
  isReady(nodeId) {
    return this.#running.get(nodeId)?.isReady === true;
  }

  /** Starts a node without waiting for it, since it cannot become ready while there is no quorum. @param {number} nodeId */
  start(nodeId) {
    const log = openSync(this.#logOf(nodeId), 'a');
    const command = this.#network.commandOn(nodeId, [process.execPath, millrace, 'start', ...this.#argumentsOf(nodeId)]);
    // Extra certificates only slow down the start.
    const { NODE_EXTRA_CA_CERTS: _, ...env } = process.env;
    const child = spawn(...command, { stdio: ['ignore', 'pipe', log], env });
    closeSync(log);
    const exited = once(child, 'exit').then(([code, signal]) => {
      this.#running.delete(nodeId);
      if (!node.isExitExpected) this.#onViolation('node-exit', `node ${nodeId} exited by itself with ${code ?? signal}`);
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
   */
  async end(nodeId, signal) {
    const node = this.#running.get(nodeId);
    if (node === undefined) return;
    this.#note(nodeId, signal);
    node.isExitExpected = true;
    // A process that has just been spawned has no signal handler yet.
    const expected = signal === 'SIGKILL' ? [signal] : node.isReady ? [0] : [0, signal];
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

  /** @param {number} nodeId */
  #argumentsOf(nodeId) {
    const settings = {
      data: this.dataOf(nodeId),
      'node-id': nodeId,
      kafka: addressOf(nodeId, 'kafka'),
      gateway: addressOf(nodeId, 'gateway'),
      peer: addressOf(nodeId, 'peer'),
      quorum: this.ids.map((voter) => `${voter}@${addressOf(voter, 'peer')}`).join(','),
      shards: this.#options.shardsCount ?? (nodeId % 2 === 0 ? 3 : 2),
      memory: '256MiB',
      'log-level': this.#options.logLevel,
      // A lost topic must not be replaced by an empty one.
      'auto-create-topics-enable': false,
      'group-initial-rebalance-delay-ms': 0,
      // With one partition, its leader is the group's coordinator.
      'offsets-topic-num-partitions': 1,
      'transaction-state-log-num-partitions': 3,
    };
    return ['--insecure', ...eagerOptions, ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])];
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
