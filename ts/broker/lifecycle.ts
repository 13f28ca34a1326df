// The life of the node's process: it opens the log, installs the signal handlers, starts the node, announces that it is ready,
// and stops it cleanly on a signal. main.ts loads this file once the data threads are starting.

import { fstatSync } from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { type Logger, pino } from 'pino';
import { headSizeMax } from '../gateway/http/server.js';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { developmentLogin } from '../model/config/development.js';
import { type ExitReason, exitCodes } from '../model/exit-codes.js';
import { fatal, notifySupervisor } from '../native/process.js';
import { createSharedTime, systemClock } from './clock.js';
import type { NodeExit } from './log-directory.js';
import { Node } from './node.js';
import { writeNodeFile } from './node-file.js';
import { memoryOf, shardsOf } from './threads/thread-plan.js';

export interface NodeTerminal {
  out(text: string): void;
  onInterrupt(drain: () => void): void;
}

/** Shutdown timeout, so that a hung drain does not keep the supervisor waiting. */
const stopWaitMs = 30_000;

/**
 * Maximum log output to buffer while the log's disk is full or hangs. The buffer is written once there is space, and further
 * output is dropped.
 */
const logBacklogMax = 1 << 20;

/** Runs a node from opening the data directory until a signal stops it. */
export async function runUntilSignal(
  config: BrokerConfig,
  workers: readonly Worker[],
  terminal: NodeTerminal,
): Promise<ExitReason> {
  const { log, flushLog } = openLog(config);
  // uWebSockets.js reads this when a data thread loads it, and allows only 4 KiB without it. Only the main thread can set it.
  if (config['http-server'] === 'library') process.env['UWS_HTTP_MAX_HEADERS_SIZE'] = String(headSizeMax);
  // Install the signal handlers first, so that a node signalled during startup stops as soon as it is ready.
  const { promise: stopping, resolve: stop } = Promise.withResolvers<void>();
  // Keep the listener installed, or a second SIGTERM would kill the process in the middle of the drain. Two signals are
  // common: systemd signals every process of a service, including a parent npm, which forwards its signal.
  process.on('SIGTERM', () => stop());
  terminal.onInterrupt(stop);
  const onRemoved = () => {
    log.warn('this node was removed from the cluster, and stops; its data directory is no longer needed');
    stop();
  };
  const onFatal = ({ reason, message }: NodeExit) => {
    flushLog();
    fatal(reason, message);
  };
  const time = createSharedTime(Number.NEGATIVE_INFINITY);
  const started = await Node.start(config, workers, { clock: systemClock(time), time, log, stopping, onRemoved, onFatal });
  if (!started.ok) {
    log.fatal({ exitCode: exitCodes[started.error.reason].code }, started.error.message);
    return started.error.reason;
  }
  const node = started.value;
  if (node.addresses !== undefined) await announce(node, config, terminal, log, stopping);
  await stopping;
  log.info('stopping');
  notifySupervisor('STOPPING=1');
  setTimeout(() => fatal('failed', `the node did not stop within ${stopWaitMs / 1000} s`), stopWaitMs).unref();
  const problems = await node.stop('the node is shutting down');
  for (const problem of problems)
    log.error({ problem }, 'a shard did not close cleanly; its journal will be replayed on the next start');
  log.info('stopped');
  flushLog();
  return problems.length === 0 ? 'done' : 'failed';
}

/**
 * Tells the supervisor, such as systemd, at once that the node is ready. The printed ready line waits until the replicas are in
 * sync, as /readyz does. That can take hours on an empty disk, which would exceed a supervisor's start timeout.
 */
async function announce(node: Node, config: BrokerConfig, terminal: NodeTerminal, log: Logger, stopping: Promise<void>) {
  const ready = { ready: true, pid: process.pid, ...node.addresses, ...(config.dev && { auth: developmentLogin }) };
  for (const data of node.dataDirectories) writeNodeFile(data, ready, log);
  notifySupervisor('READY=1');
  const isSettled = node.whenSettled().then(() => true);
  if (!(await Promise.race([isSettled, stopping.then(() => false)]))) return;
  terminal.out(`${JSON.stringify(ready)}\n`);
  // Every log line already has the process ID.
  log.info({ ...ready, pid: undefined, clusterId: node.clusterId, shards: shardsOf(config), memory: memoryOf(config) }, 'ready');
}

/** A node with peers writes a log file on another thread, because its cluster thread must keep running while that disk hangs. */
function openLog(config: BrokerConfig): { readonly log: Logger; flushLog(): void } {
  const sync = config.peer === undefined || !fstatSync(2).isFile();
  const output = pino.destination({ fd: 2, sync, maxLength: logBacklogMax });
  // Without an error listener, a failed write throws in the code that logs, so an unwritable log would crash the node.
  output.on('error', () => undefined);
  const flushLog = () => {
    try {
      if (!sync) output.flushSync();
    } catch {
      // The exit code still says why the node stops.
    }
  };
  return { log: pino({ name: 'millrace', level: config['log-level'] }, output), flushLog };
}
