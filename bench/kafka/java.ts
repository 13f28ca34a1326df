import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { killAtExit } from '../child-server.js';
import { cpuSecondsOf, threadTimesOf } from '../processes.js';

/** What a program of Kafka's said, and what it took. */
export interface ToolRun {
  readonly lines: readonly string[];
  /** Of the whole process. */
  readonly cpuSeconds: number;
  readonly wallSeconds: number;
  /** Of a core, by the thread that works most: at 1 the client cannot do more. */
  readonly busiestThreadShare: number;
}

const watchIntervalMs = 200;
const startSecondsMax = 60;
const saidSizeMax = 1 << 20;
/** They compile and collect; the program does not wait for them. */
const ofTheMachine = /^(C1|C2|G1|GC|VM) /;

/** What Kafka's start scripts give to its broker and to its tools alike. */
export const virtualMachine = [
  ...['-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35'],
  '-XX:+ExplicitGCInvokesConcurrent',
] as const;

// Compiled, this file lies in dist/bench/kafka.
const runAgain = fileURLToPath(new URL('../../../bench/kafka/RunAgain.java', import.meta.url));
const runIsOver = 'millrace-bench: ready for a run';

/** Runs one of Kafka's own programs in a virtual machine of its own. */
export function runJava(jars: string, program: string, args: readonly string[], secondsMax: number): Promise<ToolRun> {
  const java = new Java(jars, [program, ...args]);
  return java.watchUntil(() => java.exitCode === 0, secondsMax);
}

/**
 * One of Kafka's own programs that runs again and again in the same virtual machine. A new one compiles for ten seconds and more, and sends a
 * third of what it will meanwhile: what a broker takes for that is not what it takes behind a warm-up.
 */
export class LastingTool {
  readonly #java: Java;

  private constructor(java: Java) {
    this.#java = java;
  }

  static async start(jars: string, program: string): Promise<LastingTool> {
    const tool = new LastingTool(new Java(jars, [runAgain, program, runIsOver]));
    await tool.#watch(startSecondsMax);
    return tool;
  }

  /** One at a time. */
  run(args: readonly string[], secondsMax: number): Promise<ToolRun> {
    this.#java.tell(args.join('\t'));
    return this.#watch(secondsMax);
  }

  end(): void {
    this.#java.endInput();
  }

  #watch(secondsMax: number): Promise<ToolRun> {
    return this.#java.watchUntil((said) => said.includes(runIsOver), secondsMax);
  }
}

/** A virtual machine, and what it says. */
class Java {
  readonly #child: ChildProcessWithoutNullStreams;
  #said = '';
  #hasEnded = false;
  #onNews: (() => void) | undefined;

  constructor(jars: string, args: readonly string[]) {
    this.#child = spawn('java', [...virtualMachine, '-Xms512m', '-Xmx512m', '-cp', `${jars}/*`, ...args]);
    killAtExit(this.#child);
    // It has ended: whoever watches tells what it said.
    this.#child.stdin.on('error', () => undefined);
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#said = (this.#said + text).slice(-saidSizeMax);
        this.#onNews?.();
      });
    }
    this.#child.on('close', () => {
      this.#hasEnded = true;
      this.#onNews?.();
    });
  }

  /** Once all that it said is here. */
  get exitCode(): number | null {
    return this.#hasEnded ? this.#child.exitCode : null;
  }

  tell(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  endInput(): void {
    this.#child.stdin.end();
  }

  /** What it said and took from now until then. Rejects if it ends before. */
  async watchUntil(isOver: (said: string) => boolean, secondsMax: number): Promise<ToolRun> {
    if (this.#hasEnded) throw this.#failure();
    const watch = new Watch(this.#child.pid ?? 0);
    const watching = setInterval(() => watch.look(), watchIntervalMs);
    const limit = setTimeout(() => this.#child.kill('SIGKILL'), secondsMax * 1000);
    while (!(isOver(this.#said) || this.#hasEnded)) await new Promise<void>((resolve) => (this.#onNews = resolve));
    watch.look();
    clearInterval(watching);
    clearTimeout(limit);
    if (!isOver(this.#said)) throw this.#failure();
    const lines = this.#said.trim().split('\n');
    this.#said = '';
    return { lines, ...watch.spent() };
  }

  #failure(): Error {
    return new Error(`java ended with ${this.#child.exitCode ?? this.#child.signalCode}: ${this.#said.slice(-2000)}`);
  }
}

/** Looks at a process while it lives: what it, or a thread of it, used last is unknown, which is a matter of parts of a second. */
class Watch {
  readonly #pid: number;
  readonly #begin = performance.now();
  readonly #cpuSecondsBefore: number;
  readonly #threadsBefore: ReadonlyMap<string, number>;
  #last = this.#begin;
  #cpuSeconds = 0;
  #busiest = 0;

  constructor(pid: number) {
    this.#pid = pid;
    this.#cpuSecondsBefore = cpuSecondsOf(pid);
    this.#threadsBefore = new Map(threadTimesOf(pid).map(({ id, cpuSeconds }) => [id, cpuSeconds]));
  }

  look(): void {
    try {
      const threads = threadTimesOf(this.#pid).filter(({ name }) => !ofTheMachine.test(name));
      const grown = threads.map(({ id, cpuSeconds }) => cpuSeconds - (this.#threadsBefore.get(id) ?? 0));
      this.#cpuSeconds = cpuSecondsOf(this.#pid) - this.#cpuSecondsBefore;
      this.#busiest = Math.max(this.#busiest, ...grown);
      this.#last = performance.now();
    } catch {
      // It has ended.
    }
  }

  spent(): Omit<ToolRun, 'lines'> {
    const wallSeconds = (this.#last - this.#begin) / 1000;
    return { cpuSeconds: this.#cpuSeconds, wallSeconds, busiestThreadShare: this.#busiest / wallSeconds };
  }
}
