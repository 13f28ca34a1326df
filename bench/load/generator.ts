// Drives the native load generator and measures the resources that it and the server use.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Numbers } from '../harness/measurement.js';
import { meter, type Pids } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { perRun } from '../harness/statistics.js';

/** The result of one run, as the native load generator prints it. */
export interface LoadRun {
  readonly published: number;
  readonly expected: number;
  readonly delivered: number;
  readonly p50_ms: number;
  readonly p99_ms: number;
  readonly max_ms: number;
  /** How far the load generator fell behind its own schedule: the maximum and the 99th percentile. */
  readonly send_delay_ms: number;
  readonly send_delay_p99_ms: number;
  readonly wall_s: number;
  /** Deliveries that arrived after the end of the run, and the time spent waiting for them. */
  readonly drained: number;
  readonly drained_s: number;
}

/** A run, with the resources that the server and the clients used during it. */
export interface MeteredRun extends LoadRun, ResourceUsage {}

export async function meterRun(pid: Pids, load: LoadGenerator, work: () => Promise<LoadRun>): Promise<MeteredRun> {
  const [server, client] = [meter(pid), meter(load.pid)];
  const run = await work();
  return { ...run, server: server(), client: { ...client(), wallSeconds: run.wall_s + run.drained_s } };
}

/**
 * Metrics of fixed-rate runs: resource usage of both ends, and the client's send delay, which shows whether the client was
 * the bottleneck.
 */
export function pacedNumbers(variant: string, runs: readonly MeteredRun[]): Numbers {
  return {
    ...usageNumbers(variant, runs, 'million', ({ delivered, drained }) => (delivered + drained) / 1e6),
    [`${variant}_send_delay_ms`]: Math.max(...runs.map(({ send_delay_ms }) => send_delay_ms)),
    [`${variant}_send_delay_p99_ms`]: perRun(runs, ({ send_delay_p99_ms }) => send_delay_p99_ms),
  };
}

const responseSecondsMax = 75;

/** The native load generator, a separate process that owns the sockets, the pacing and the clock. */
export class LoadGenerator {
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #exited: Promise<unknown>;
  #stderrText = '';

  private constructor(program: string, args: readonly string[]) {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    this.#child = child;
    this.#exited = once(child, 'exit');
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderrText += text;
    });
    // A write to an exited process is detected by the missing response.
    child.stdin.on('error', () => undefined);
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }

  /** Resolves when all connections are open and have completed their handshakes. */
  static async start(program: string, args: readonly string[]): Promise<LoadGenerator> {
    const load = new LoadGenerator(program, args);
    await load.#nextLine();
    return load;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Publishes at a fixed rate in an open loop. The same seed gives the same send times, and seed 0 spaces them evenly. */
  deliver(rate: number, seconds: number, seed = 0): Promise<LoadRun> {
    return this.#runCommand(`deliver ${rate} ${seconds} ${seed}`);
  }

  async end(): Promise<void> {
    this.#child.stdin?.end();
    if (this.#child.exitCode === null && this.#child.signalCode === null) await this.#exited;
  }

  async #runCommand(command: string): Promise<LoadRun> {
    this.#child.stdin?.write(`${command}\n`);
    return JSON.parse(await this.#nextLine()) as LoadRun;
  }

  async #nextLine(): Promise<string> {
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), responseSecondsMax * 1000);
    const { value, done } = await this.#lines.next();
    clearTimeout(timer);
    if (done !== true) return value;
    await this.#exited;
    throw new Error(`the load generator exited: ${this.#stderrText.trim()}`);
  }
}
