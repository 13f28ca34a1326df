import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

export interface Command {
  readonly file: string;
  readonly args: readonly string[];
  /** Time limit, after which the child and its descendants are killed. */
  readonly secondsMax: number;
  /** Called for each line of stdout as it arrives. */
  readonly onLine: (line: string) => void;
}

/** A description of the failure, or `undefined` on success. */
export type Failure = string | undefined;

let running: ChildProcess | undefined;

/**
 * Runs a child in its own process group until it exits or reaches its time limit. Only one child runs at a time, so that
 * measurements do not disturb each other.
 */
export async function runChild({ file, args, secondsMax, onLine }: Command): Promise<Failure> {
  const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'pipe'], detached: true });
  running = child;
  let stderrTail = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderrTail = (stderrTail + text).slice(-4096);
  });
  createInterface({ input: child.stdout }).on('line', onLine);
  let hasTimedOut = false;
  const timer = setTimeout(() => {
    hasTimedOut = true;
    killChild();
  }, secondsMax * 1000);
  const exitStatus = await waitForExit(child);
  clearTimeout(timer);
  // A child that was killed, for example for lack of memory, has not stopped its servers.
  killChild();
  running = undefined;
  if (hasTimedOut) return `took more than ${secondsMax} s and was killed`;
  return exitStatus === 'ended with 0' ? undefined : `${exitStatus}${stderrTail === '' ? '' : `: ${stderrTail.trim()}`}`;
}

function waitForExit(child: ChildProcess): Promise<string> {
  return new Promise((resolve) => {
    child.on('error', (error) => resolve(error.message));
    child.on('close', (code, signal) => resolve(`ended with ${code ?? signal}`));
  });
}

/** Kills the running child, if any, and its descendants. */
export function killChild(): void {
  if (running?.pid === undefined) return;
  try {
    process.kill(-running.pid, 'SIGKILL');
  } catch (error) {
    // ESRCH: the whole process group has already exited.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
