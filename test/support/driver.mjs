import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** @type {Set<Driver>} */
const running = new Set();

/**
 * @typedef {object} DriverOptions
 * @property {number} [secondsMax] The process is killed after this time. Default: 300.
 * @property {(text: string) => void} [onLog] Receives what the process writes to stderr.
 */

/**
 * A child process that wraps a client library. Each command is one line, a JSON array of a name and an argument object.
 * The process responds to commands in order, each with one line: {"result": …} or {"error": TEXT}. The commands are listed in
 * test/conformance/client-suite.ts and transactions/transactors.mjs.
 */
export class Driver {
  #child;
  /** @type {{ resolve: (line: string) => void, reject: (error: Error) => void }[]} */
  #pending = [];
  #closed;
  #errors = '';
  /** @type {Error | undefined} */
  #exitError;

  /**
   * @param {string} command
   * @param {readonly string[]} args
   * @param {Readonly<Record<string, string>>} [environment]
   * @param {DriverOptions} [options]
   */
  constructor(command, args, environment = {}, { secondsMax = 300, onLog } = {}) {
    this.#child = spawn(command, args, {
      env: { ...process.env, ...environment },
      timeout: secondsMax * 1000,
      killSignal: 'SIGKILL',
    });
    running.add(this);
    this.#child.stderr.setEncoding('utf8').on('data', (chunk) => {
      this.#errors = (this.#errors + chunk).slice(-4000);
      onLog?.(chunk);
    });
    // node:readline would also end a line at U+2028 and U+2029, which JSON allows inside strings.
    let partial = '';
    this.#child.stdout.setEncoding('utf8').on('data', (/** @type {string} */ chunk) => {
      const [first = '', ...rest] = chunk.split('\n');
      const lines = [partial + first, ...rest];
      partial = lines.pop() ?? '';
      for (const line of lines) this.#pending.shift()?.resolve(line);
    });
    this.#closed = once(this.#child, 'close').then(
      ([code]) => this.#onExit(new Error(`${command} ${args.at(0)} exited with ${code}:\n${this.#errors}`)),
      (error) => this.#onExit(error),
    );
    // A failed write means that the process has exited, which the close handler reports.
    this.#child.stdin.on('error', () => undefined);
  }

  get hasExited() {
    return this.#exitError !== undefined;
  }

  /**
   * @template [T=unknown]
   * @param {string} name
   * @param {object} [args]
   * @returns {Promise<T>}
   */
  async call(name, args = {}) {
    if (this.#exitError !== undefined) throw this.#exitError;
    const line = await new Promise((resolve, reject) => {
      this.#pending.push({ resolve, reject });
      this.#child.stdin.write(`${JSON.stringify([name, args])}\n`);
    });
    const response = JSON.parse(line);
    if ('error' in response) throw new Error(`${name}: ${response.error}`);
    return response.result;
  }

  /** Stops the process. Returns a function that resumes it. */
  pause() {
    this.#child.kill('SIGSTOP');
    return () => void this.#child.kill('SIGCONT');
  }

  async kill() {
    this.#child.kill('SIGKILL');
    await this.#closed;
  }

  /** @param {Error} error */
  #onExit(error) {
    running.delete(this);
    this.#exitError ??= error;
    for (const { reject } of this.#pending.splice(0)) reject(error);
  }
}

/** Kills all drivers, for use in `afterAll`. None has state worth a clean shutdown. */
export async function killDrivers() {
  await Promise.all([...running].map((driver) => driver.kill()));
}
