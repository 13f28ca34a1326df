import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cliMain } from '#paths';
import type { NodePlan } from './plan.ts';

/** One run of a node. Its log is appended to a file, and its pid file exists while it runs. */
export class NodeProcess {
  readonly plan: NodePlan;
  /** Resolves with true when the node is ready, or with false if it exits first. */
  readonly ready: Promise<boolean>;
  /** Resolves with a description of how the node ended. */
  readonly exited: Promise<string>;
  readonly #child: ChildProcess;

  constructor(plan: NodePlan) {
    this.plan = plan;
    const log = openSync(plan.logFile, 'a');
    const child = spawn(process.execPath, [cliMain, ...plan.args], { stdio: ['ignore', 'pipe', log] });
    closeSync(log);
    this.#child = child;
    writeFileSync(plan.pidFile, `${child.pid}\n`);
    this.exited = new Promise((resolve) => {
      child.on('exit', (code, signal) => {
        rmSync(plan.pidFile, { force: true });
        if (signal !== null) resolve(`was killed by ${signal}`);
        else resolve(code === 0 ? 'has stopped' : `exited with code ${code}: ${lastMessage(plan.logFile)}`);
      });
    });
    this.ready = new Promise((resolve) => {
      child.stdout?.on('data', () => resolve(true));
      void this.exited.then(() => resolve(false));
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
    // A node that was frozen with SIGSTOP must run to handle the signal.
    this.#child.kill('SIGCONT');
  }
}

/** A node's last line says why it failed. It is JSON, unless the node rejected its options. */
function lastMessage(logFile: string): string {
  const line = readFileSync(logFile, 'utf8').trimEnd().split('\n').at(-1) ?? '';
  try {
    return String(JSON.parse(line).msg ?? line);
  } catch {
    return line;
  }
}
