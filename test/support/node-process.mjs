import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const currentMain = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

/**
 * @typedef {object} RunningNode
 * @property {number} pid
 * @property {string} gateway The WebSocket and HTTP address, as host:port.
 * @property {string} url
 * @property {readonly string[]} urls The URLs of all gateway listeners.
 * @property {string} kafka The first Kafka listener, as host:port.
 * @property {readonly string[]} listeners All Kafka listeners.
 * @property {readonly string[]} log The log lines so far.
 * @property {() => boolean} isRunning
 * @property {Promise<number | null>} exited Resolves with the exit code, or null if killed by a signal.
 * @property {(signal: NodeJS.Signals) => Promise<number | null>} kill
 */

/** Matches the log line of an exception that a node has survived. */
export const containedBug = /because of a bug|a bug in Millrace|internal error in /;

/**
 * The running nodes, with their data directories.
 * @type {Map<import('node:child_process').ChildProcess, string>}
 */
const running = new Map();

/** @type {Set<string>} */
const keptDirectories = new Set();

/**
 * @typedef {object} ProcessOptions
 * @property {number} [filesMax] Limit on open descriptors, including sockets.
 * @property {boolean} [choosesShards] Whether the node picks its own number of shards, from its profile or the cores.
 * @property {string} [main] The `millrace` script of another release.
 * @property {Readonly<Record<string, string>>} [env] Further environment variables, such as those of a `FaultyClock`.
 * @property {readonly string[]} [launcher] A command, such as `nsenter`, that executes the node under its own process ID.
 * @property {string} [runtime] The Node.js executable, by default the one that runs the test.
 * @property {string} [logFile] Receives the log, in place of `RunningNode.log`.
 */

const anyPorts = { '--gateway': '127.0.0.1:0', '--kafka': '127.0.0.1:0' };
/**
 * Production servers run many shards, but the default on two cores is one, which would leave the paths between threads
 * untested. A test that is about one shard passes its own `--shards`.
 */
const severalShards = { '--shards': '3' };

/**
 * Starts a node without waiting for it to be ready.
 * @param {string} data
 * @param {readonly string[]} options
 * @param {ProcessOptions} [processOptions]
 */
export function spawnNode(
  data,
  options,
  { filesMax, choosesShards = false, main = currentMain, env, logFile, launcher = [], runtime = process.execPath } = {},
) {
  // A config file has its own addresses.
  const defaults = {
    ...(!options.includes('--config') && anyPorts),
    ...(!choosesShards && severalShards),
  };
  const added = Object.entries(defaults).flatMap(([name, value]) => (options.includes(name) ? [] : [name, value]));
  const args = [main, 'start', '--data', data, ...added, ...options];
  const limit = filesMax === undefined ? '' : `ulimit -n ${filesMax}; `;
  const redirection = logFile === undefined ? '' : ` 2>> '${logFile}'`;
  const child = spawn('sh', ['-c', `${limit}exec "$0" "$@"${redirection}`, ...launcher, runtime, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...env },
  });
  running.set(child, data);
  const exited = once(child, 'close').then(([code, signal]) => {
    running.delete(child);
    // No test may be waiting for a shared node, so its crash is an uncaught error, which fails the test run.
    if (keptDirectories.has(dirname(data)) && code !== 0 && signal !== 'SIGKILL')
      void Promise.reject(new Error(`a shared node has crashed with ${signal ?? code}:\n${log.slice(-5).join('\n')}`));
    return /** @type {number | null} */ (code);
  });
  /** @type {string[]} */
  const log = [];
  createInterface({ input: child.stderr }).on('line', (line) => {
    log.push(line);
    // The uncaught error fails the test run.
    if (containedBug.test(line)) throw new Error(`a node has survived an exception: ${line}`);
  });
  return { child, exited, log };
}

/**
 * Starts a node that is expected to fail at startup, and returns its exit code and log.
 * @param {string} data
 * @param {readonly string[]} options
 * @returns {Promise<{ readonly code: number | null, readonly log: string }>}
 */
export async function startFailingNode(data, options = []) {
  const { child, exited, log } = spawnNode(data, options);
  child.stdout.resume();
  const code = await exited;
  return { code, log: log.join('\n') };
}

/**
 * Starts a real node in its own process. Resolves once it prints its ready line, or rejects with its log if it exits first.
 * @param {string} data
 * @param {readonly string[]} options
 * @param {ProcessOptions} [processOptions]
 * @returns {Promise<RunningNode>}
 */
export function startNode(data, options = [], processOptions = {}) {
  return readyNode(spawnNode(data, options, processOptions));
}

/**
 * Waits for the ready line of a node that `spawnNode` has started.
 * @param {ReturnType<typeof spawnNode>} spawned
 * @returns {Promise<RunningNode>}
 */
export async function readyNode({ child, exited, log }) {
  const lines = createInterface({ input: child.stdout });
  const ready = await Promise.race([once(lines, 'line').then(([line]) => String(line)), exited.then(() => undefined)]);
  if (ready === undefined) throw new Error(`the node exited before it was ready:\n${log.join('\n')}`);
  const { pid, gateway, gateways = [gateway], kafka } = JSON.parse(ready);
  return {
    pid,
    url: gateway,
    urls: gateways,
    gateway: gateway.replace(/^https?:\/\//, ''),
    kafka: kafka[0] ?? '',
    listeners: kafka,
    log,
    isRunning: () => running.has(child),
    exited,
    kill: (signal) => {
      child.kill(signal);
      return exited;
    },
  };
}

/** Kills all nodes that a test left running, apart from the shared ones. For `afterEach`. */
export function killAll() {
  for (const [child, data] of running) if (!keptDirectories.has(dirname(data))) child.kill('SIGKILL');
}

/**
 * Makes `killAll` spare the nodes whose data directories are in `parent`. Returns a function that kills them, and resolves once
 * they have exited.
 * @param {string} parent
 */
export function keepNodesIn(parent) {
  keptDirectories.add(parent);
  return async () => {
    const children = [...running].flatMap(([child, data]) => (dirname(data) === parent ? child : []));
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(children.map((child) => once(child, 'close')));
  };
}
