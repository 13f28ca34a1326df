import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const defaultReadySecondsMax = 60;
const stopSecondsMax = 15;
const outputTailSizeMax = 4096;

const running = new Set<ChildProcess>();

/** Kills the remaining children. Their CPU time counts as other load on the machine, unless this process awaits their exits. */
export const killAll = () => Promise.all([...running].map((child) => child.kill('SIGKILL') && once(child, 'exit')));

// A failed scenario must leave no processes behind.
process.on('exit', killAll);

export function killAtExit(child: ChildProcess): void {
  running.add(child);
  child.on('exit', () => running.delete(child));
}

/** A server process, in the same process group as the scenario that started it. */
export interface Server {
  readonly pid: number;
  readonly ready: string;
  /** Time from spawn until the server printed its ready line. */
  readonly readyMs: number;
  /** Stops the server and waits for it to exit. */
  end(signal?: NodeJS.Signals): Promise<void>;
}

export interface ServerCommand {
  readonly file: string;
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  readonly directory?: string;
  /** Called for each line of stdout and stderr. */
  readonly isReady: (line: string) => boolean;
  readonly readySecondsMax?: number;
}

/** Starts a server and resolves once it is ready. Rejects with the end of its output if it exits or times out first. */
export async function startServer({
  file,
  args,
  env,
  directory,
  isReady,
  readySecondsMax = defaultReadySecondsMax,
}: ServerCommand): Promise<Server> {
  const startTime = performance.now();
  const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'pipe'], env: env ?? defaultEnvironment(), cwd: directory });
  killAtExit(child);
  const exited = once(child, 'exit');
  let outputTail = '';
  const ready = new Promise<{ line: string; ms: number }>((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream }).on('line', (line) => {
        outputTail = `${outputTail}${line}\n`.slice(-outputTailSizeMax);
        if (isReady(line)) resolve({ line, ms: performance.now() - startTime });
      });
    }
  });
  let timer: NodeJS.Timeout | undefined;
  const timedOut = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, readySecondsMax * 1000, undefined);
  });
  const first = await Promise.race([ready, exited.then(() => undefined), timedOut]);
  clearTimeout(timer);
  if (first === undefined || child.pid === undefined) {
    child.kill('SIGKILL');
    throw new Error(`${file} ${args[0] ?? ''} did not become ready: ${outputTail}`);
  }
  return { pid: child.pid, ready: first.line, readyMs: first.ms, end: (signal = 'SIGTERM') => stopChild(child, exited, signal) };
}

/**
 * The current environment without NODE_EXTRA_CA_CERTS. Loading extra certificates adds about 250 ms to every Node start,
 * and no benchmark needs them.
 */
export function defaultEnvironment(): NodeJS.ProcessEnv {
  const { NODE_EXTRA_CA_CERTS: _certificates, ...rest } = process.env;
  return rest;
}

async function stopChild(child: ChildProcess, exited: Promise<unknown>, signal: NodeJS.Signals): Promise<void> {
  child.kill(signal);
  const timer = setTimeout(() => child.kill('SIGKILL'), stopSecondsMax * 1000);
  if (child.exitCode === null && child.signalCode === null) await exited;
  clearTimeout(timer);
}
