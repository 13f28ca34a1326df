import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { killAtExit } from '../../harness/child-server.js';
import { cpuSecondsOf, threadTimesOf } from '../../harness/meters/processes.js';

/** The output and resource usage of one run of a Kafka tool. */
export interface ToolRun {
  readonly lines: readonly string[];
  /** CPU time of the whole process. */
  readonly cpuSeconds: number;
  readonly wallSeconds: number;
  /** CPU share of one core used by the busiest thread. At 1 the client is saturated. */
  readonly busiestThreadShare: number;
}

const watchIntervalMs = 200;
const startSecondsMax = 60;
const outputSizeMax = 1 << 20;
/** JIT compiler and garbage collector threads. The program does not wait for them. */
const jvmInternalThreads = /^(C1|C2|G1|GC|VM) /;

/** The JVM flags that Kafka's start scripts pass to both the broker and the tools. */
export const jvmFlags = [
  ...['-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35'],
  '-XX:+ExplicitGCInvokesConcurrent',
] as const;

// The compiled file is in dist/bench/load/kafka.
const runAgain = fileURLToPath(new URL('../../../../bench/load/kafka/RunAgain.java', import.meta.url));
const runEndMarker = 'millrace-bench: ready for a run';

/** Runs one of Kafka's tools in a fresh JVM. */
export function runJava(jars: string, program: string, args: readonly string[], secondsMax: number): Promise<ToolRun> {
  const java = new Java(jars, [program, ...args]);
  return java.watchUntil(() => java.exitCode === 0, secondsMax);
}

/**
 * A Kafka tool that runs repeatedly in one JVM. A fresh JVM spends ten seconds or more on JIT compilation and meanwhile
 * sends at a third of its final rate, which changes the broker's cost compared with a warm client.
 */
export class PersistentTool {
  readonly #java: Java;

  private constructor(java: Java) {
    this.#java = java;
  }

  /** `classes` is a directory with further classes. */
  static async start(jars: string, program: string, classes?: string): Promise<PersistentTool> {
    const tool = new PersistentTool(new Java(jars, [runAgain, program, runEndMarker], classes));
    await tool.#watch(startSecondsMax);
    return tool;
  }

  /** Runs the tool once. Calls must not overlap. */
  run(args: readonly string[], secondsMax: number): Promise<ToolRun> {
    this.#java.writeLine(args.join('\t'));
    return this.#watch(secondsMax);
  }

  stop(): void {
    this.#java.endInput();
  }

  #watch(secondsMax: number): Promise<ToolRun> {
    return this.#java.watchUntil((output) => output.includes(runEndMarker), secondsMax);
  }
}

/** A JVM child process and its captured output. */
class Java {
  readonly #child: ChildProcessWithoutNullStreams;
  #output = '';
  #hasExited = false;
  #onActivity: (() => void) | undefined;

  constructor(jars: string, args: readonly string[], classes?: string) {
    const classPath = classes === undefined ? `${jars}/*` : `${classes}:${jars}/*`;
    this.#child = spawn('java', [...jvmFlags, '-Xms512m', '-Xmx512m', '-cp', classPath, ...args]);
    killAtExit(this.#child);
    // A write fails only if the process has exited, and `watchUntil` reports that along with its output.
    this.#child.stdin.on('error', () => undefined);
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#output = (this.#output + text).slice(-outputSizeMax);
        this.#onActivity?.();
      });
    }
    this.#child.on('close', () => {
      this.#hasExited = true;
      this.#onActivity?.();
    });
  }

  /** The exit code, or `null` until the process has exited and all its output has been read. */
  get exitCode(): number | null {
    return this.#hasExited ? this.#child.exitCode : null;
  }

  writeLine(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  endInput(): void {
    this.#child.stdin.end();
  }

  /** Collects output and CPU usage until `isOver` returns true. Rejects if the process exits first. */
  async watchUntil(isOver: (output: string) => boolean, secondsMax: number): Promise<ToolRun> {
    if (this.#hasExited) throw this.#failure();
    const sampler = new CpuSampler(this.#child.pid ?? 0);
    const sampling = setInterval(() => sampler.sample(), watchIntervalMs);
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), secondsMax * 1000);
    while (!(isOver(this.#output) || this.#hasExited)) await new Promise<void>((resolve) => (this.#onActivity = resolve));
    sampler.sample();
    clearInterval(sampling);
    clearTimeout(timer);
    if (!isOver(this.#output)) throw this.#failure();
    const lines = this.#output.trim().split('\n');
    this.#output = '';
    return { lines, ...sampler.spent() };
  }

  #failure(): Error {
    return new Error(`java exited with ${this.#child.exitCode ?? this.#child.signalCode}: ${this.#output.slice(-2000)}`);
  }
}

/**
 * Samples a live process's CPU usage. What the process or a thread uses between the last sample and its exit is missed,
 * which is a fraction of a second.
 */
class CpuSampler {
  readonly #pid: number;
  readonly #startTime = performance.now();
  readonly #cpuSecondsBefore: number;
  readonly #threadsBefore: ReadonlyMap<string, number>;
  #last = this.#startTime;
  #cpuSeconds = 0;
  #busiest = 0;

  constructor(pid: number) {
    this.#pid = pid;
    this.#cpuSecondsBefore = cpuSecondsOf(pid);
    this.#threadsBefore = new Map(threadTimesOf(pid).map(({ id, cpuSeconds }) => [id, cpuSeconds]));
  }

  sample(): void {
    try {
      const threads = threadTimesOf(this.#pid).filter(({ name }) => !jvmInternalThreads.test(name));
      const increases = threads.map(({ id, cpuSeconds }) => cpuSeconds - (this.#threadsBefore.get(id) ?? 0));
      this.#cpuSeconds = cpuSecondsOf(this.#pid) - this.#cpuSecondsBefore;
      this.#busiest = Math.max(this.#busiest, ...increases);
      this.#last = performance.now();
    } catch {
      // The process has exited.
    }
  }

  spent(): Omit<ToolRun, 'lines'> {
    const wallSeconds = (this.#last - this.#startTime) / 1000;
    return { cpuSeconds: this.#cpuSeconds, wallSeconds, busiestThreadShare: this.#busiest / wallSeconds };
  }
}
