import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const lifetimeSecondsMax = 300;
const running = new Set<Driver>();

/**
 * A child process that wraps a third-party client. Each command is one line, a JSON array of a name and an argument object.
 * The process responds to commands in order, each with one line: {"result": …} or {"error": TEXT}. client-suite.ts lists
 * the commands.
 */
export class Driver {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #pending: { resolve: (line: string) => void; reject: (error: Error) => void }[] = [];
  readonly #closed: Promise<unknown>;
  #errors = '';
  #exitError: Error | undefined;

  constructor(command: string, args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
    this.#child = spawn(command, args, {
      env: { ...process.env, ...environment },
      timeout: lifetimeSecondsMax * 1000,
      killSignal: 'SIGKILL',
    });
    running.add(this);
    this.#child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      this.#errors = (this.#errors + chunk).slice(-4000);
    });
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.#pending.shift()?.resolve(line));
    this.#closed = once(this.#child, 'close').then(
      ([code]) => this.#onExit(new Error(`${command} ${args.at(0)} exited with ${code}:\n${this.#errors}`)),
      (error) => this.#onExit(error),
    );
    // A failed write means that the process has exited, which the close handler reports.
    this.#child.stdin.on('error', () => undefined);
  }

  async call<T>(name: string, args: object = {}): Promise<T> {
    if (this.#exitError !== undefined) throw this.#exitError;
    const line = await new Promise<string>((resolve, reject) => {
      this.#pending.push({ resolve, reject });
      this.#child.stdin.write(`${JSON.stringify([name, args])}\n`);
    });
    const response = JSON.parse(line) as { result: T } | { error: string };
    if ('error' in response) throw new Error(`${name}: ${response.error}`);
    return response.result;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#closed;
  }

  #onExit(error: Error): void {
    running.delete(this);
    this.#exitError ??= error;
    for (const { reject } of this.#pending.splice(0)) reject(error);
  }
}

/** Kills all drivers, for use in `afterAll`. None has state worth a clean shutdown. */
export async function killDrivers(): Promise<void> {
  await Promise.all([...running].map((driver) => driver.kill()));
}
