import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installedJars, quickJava } from './java.js';
import { writeTempFile } from './kafka-tools.js';

// Runs frameworks built on Kafka's clients (Streams, Connect). Each is a process that runs until it is stopped, and is
// checked through the topics it writes.

const lifetimeSecondsMax = 170;
const running = new Set<Framework>();

export class Framework {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  #output = '';

  /** `args` is a main class and its arguments, or a source file in kafka-frameworks/. */
  static start(...args: readonly string[]): Promise<Framework> {
    return Framework.startWithJars('kafka-frameworks', ...args);
  }

  /** Uses the jars that another folder pins. */
  static async startWithJars(folder: string, ...args: readonly string[]): Promise<Framework> {
    return new Framework(['-cp', join(await installedJars(folder), '*'), ...args]);
  }

  private constructor(args: readonly string[]) {
    const folder = fileURLToPath(new URL('kafka-frameworks', import.meta.url));
    const bounds = { timeout: lifetimeSecondsMax * 1000, killSignal: 'SIGKILL' } as const;
    this.#child = spawn('java', [...quickJava, '-Xmx256m', ...args], { cwd: folder, ...bounds });
    this.#closed = once(this.#child, 'close');
    running.add(this);
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        this.#output = (this.#output + chunk).slice(-8000);
      });
    }
  }

  /** Stops the process. Throws if it has already exited. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    running.delete(this);
    if (!this.#child.kill(signal))
      throw new Error(`the process had already exited with ${this.#child.exitCode}:\n${this.#output}`);
    await this.#closed;
  }
}

/** Writes the settings to a Java properties file and returns its path. */
export function propertiesFile(settings: Readonly<Record<string, string | number | boolean>>): Promise<string> {
  return writeTempFile(
    Object.entries(settings)
      .map(([name, value]) => `${name}=${value}\n`)
      .join(''),
  );
}

/** Kills the processes that a failed test left running, for use in `afterAll`. */
export async function killFrameworks(): Promise<void> {
  await Promise.all([...running].map((framework) => framework.stop('SIGKILL')));
}
