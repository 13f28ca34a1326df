import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { HardwareProfile } from '../../model/hardware-profile.js';
import { commandFile, programFile } from '../program.js';
import { firstLine } from './first-line.js';

const main = fileURLToPath(commandFile);
const endWithParent = programFile('end-with-parent').href;

/** The clock tick of /proc (USER_HZ), which is 10 ms on Linux. */
const tickMs = 10;

export interface CpuTimes {
  readonly processMs: number;
  /** CPU time by thread id. */
  readonly threadsMs: ReadonlyMap<string, number>;
}

/** An ordinary node process, started with a given profile and a temporary data directory. */
export class TrialNode {
  readonly gateway: string;
  readonly #child: ChildProcess;
  readonly #folder: string;

  private constructor(child: ChildProcess, folder: string, gateway: string) {
    this.#child = child;
    this.#folder = folder;
    this.gateway = gateway;
  }

  /** Starts the node. If it does not become ready, throws an error containing its stderr. */
  static async start(directory: string, profile: HardwareProfile): Promise<TrialNode> {
    const folder = mkdtempSync(join(directory, '.millrace-tune-'));
    const file = join(folder, 'profile.json');
    writeFileSync(file, JSON.stringify(profile));
    const settings = {
      data: join(folder, 'data'),
      profile: file,
      gateway: '127.0.0.1:0',
      kafka: '127.0.0.1:0',
      'log-level': 'warn',
    };
    const options = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
    const args = ['--import', endWithParent, main, 'start', ...options];
    // Ignore this machine's environment settings and config file, so that only the profile is tested.
    const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MILLRACE_')));
    // Detach it so that Ctrl-C does not reach it. It exits and cleans up when this process ends.
    const spawnOptions = { cwd: folder, env: environment, stdio: 'pipe', detached: true } as const;
    const child = spawn(process.execPath, args, spawnOptions);
    const stderrLines: string[] = [];
    createInterface({ input: child.stderr }).on('line', (line) => stderrLines.push(line));
    const ready = await firstLine(child);
    if (ready === undefined) {
      rmSync(folder, { recursive: true, force: true });
      throw new Error(`the node did not start: ${stderrLines.join('\n')}`);
    }
    const { gateway } = JSON.parse(ready) as { readonly gateway: string };
    return new TrialNode(child, folder, gateway.replace('http://', ''));
  }

  cpu(): CpuTimes {
    const tasks = `/proc/${this.#child.pid}/task`;
    const threads = readdirSync(tasks).map((task) => [task, readCpuMs(join(tasks, task, 'stat'))] as const);
    return { processMs: readCpuMs(`/proc/${this.#child.pid}/stat`), threadsMs: new Map(threads) };
  }

  async stop(): Promise<void> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) {
      const closed = once(this.#child, 'close');
      // Its data is discarded, so there is no need to wait for a checkpoint.
      this.#child.kill('SIGKILL');
      await closed;
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/**
 * Reads utime and stime (fields 14 and 15 in proc(5)), counting from after the command name, which may contain any
 * character. Returns 0 if the thread has exited.
 */
function readCpuMs(path: string): number {
  try {
    const text = readFileSync(path, 'utf8');
    const [user, system] = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 13)
      .map(Number);
    return ((user ?? 0) + (system ?? 0)) * tickMs;
  } catch {
    return 0;
  }
}
