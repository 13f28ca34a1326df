import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { TemporaryPostgres } from '../temporary-postgres.js';

const built = (path: string) => new URL(`../../${path}`, import.meta.url);
const moduleOf = (code: string) => `data:text/javascript,${encodeURIComponent(code)}`;

// The programs import the packages by name, as a user's would. This hook finds them in the build, so nothing is installed.
const packages = {
  '@millrace/client': built('sdk/node/index.js'),
  '@millrace/client/registry': built('sdk/registry/node.js'),
  '@millrace/streams': built('streams/index.js'),
};
const hook = moduleOf(
  `export const resolve = (name, context, next) => next(${JSON.stringify(packages)}[name] ?? name, context);`,
);
const withPackages = ['--import', moduleOf(`import { register } from 'node:module'; register(${JSON.stringify(hook)});`)];

/** A file in the example's folder, or `ExampleRun.millrace`, followed by its arguments. */
type Program = readonly [file: string, ...args: string[]];

/** The processes and the temporary directory of one run of an example. `examples/NAME/run.mjs` receives it. */
export class ExampleRun {
  /** The working directory of every program. It is deleted at the end. */
  readonly directory = mkdtempSync(join(tmpdir(), 'millrace-example-'));
  /** The `millrace` command, for `start` and `finish`. */
  readonly millrace = fileURLToPath(built('cli/main.js'));
  /** The environment of every program. `startNode` adds GATEWAY. */
  readonly env: NodeJS.ProcessEnv = { ...process.env };
  readonly #folder: string;
  readonly #children: ChildProcess[] = [];
  readonly #cleanups: (() => unknown)[] = [];
  readonly #origins: string[] = [];
  #stopping: Promise<never> | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Serves an HTML file and returns its origin. Call it before `startNode`, which allows that origin. */
  async servePage(file: string): Promise<string> {
    const page = readFileSync(join(this.#folder, file));
    const server = createServer((_, response) => response.setHeader('content-type', 'text/html').end(page));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    this.#origins.push(origin);
    return origin;
  }

  /** Starts a node on free ports, and returns its gateway as HOST:PORT. */
  async startNode(): Promise<string> {
    const ready = await this.start('a node', [
      this.millrace,
      ...['start', '--data', 'data', '--shards', '1', '--log-level', 'error'],
      ...['--gateway', '127.0.0.1:0', '--kafka', '127.0.0.1:0'],
      ...(this.#origins.length > 0 ? ['--origins', this.#origins.join(',')] : []),
    ]);
    this.env['GATEWAY'] = new URL(JSON.parse(ready).gateway).host;
    return this.env['GATEWAY'];
  }

  /** Starts a PostgreSQL server, and adds PGHOST, PGPORT, PGUSER and PGPASSWORD to the environment. */
  async startPostgres(): Promise<TemporaryPostgres> {
    console.log('starting PostgreSQL');
    const starting = TemporaryPostgres.start();
    this.onStop(async () => (await starting).remove());
    const postgres = await starting;
    Object.assign(this.env, postgres.environment);
    return postgres;
  }

  /** Starts a program and returns its first line of output. `echo` shows the later lines. If the program ends, so does the example. */
  start(name: string, program: Program, { echo = false } = {}): Promise<string> {
    console.log(`starting ${name}`);
    const child = this.#spawn(program, 'pipe');
    child.on('exit', () => this.#handleExit(name, child));
    const lines = createInterface({ input: child.stdout as Readable });
    return new Promise((onFirstLine) =>
      lines.once('line', (first) => {
        if (echo) lines.on('line', (line) => console.log(line));
        onFirstLine(first);
      }),
    );
  }

  /** Runs a program to its end and shows its output. If it fails, the example ends. */
  async finish(program: Program): Promise<void> {
    const child = this.#spawn(program, 'inherit');
    await once(child, 'exit');
    if (child.exitCode !== 0) await this.#handleExit(program[0], child);
  }

  /** Prints the addresses to visit, by label, and keeps the example running. Otherwise it ends when its `run` returns. */
  untilInterrupted(links: Readonly<Record<string, string>> = {}): Promise<never> {
    const rows = Object.entries({ ...links, Console: `http://${this.env['GATEWAY']}/` });
    const lines = rows.map(([label, url]) => `${label.padEnd(10)} ${url}`);
    console.log(`\n${lines.join('\n')}\n\nCtrl-C stops everything and deletes the data.`);
    return new Promise(() => undefined);
  }

  /** Adds a step that runs after the programs have ended and before the directory is deleted. */
  onStop(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  stop(exitCode: number): Promise<never> {
    this.#stopping ??= this.#stop(exitCode);
    return this.#stopping;
  }

  /** Everything is temporary, so nothing needs a graceful shutdown. */
  async #stop(exitCode: number): Promise<never> {
    const running = this.#children.filter((child) => child.exitCode === null && child.signalCode === null);
    for (const child of running.toReversed()) child.kill('SIGKILL');
    await Promise.all(running.map((child) => once(child, 'exit')));
    await Promise.allSettled(this.#cleanups.map(async (cleanup) => cleanup()));
    rmSync(this.directory, { recursive: true, force: true });
    process.exit(exitCode);
  }

  #spawn([file, ...args]: Program, stdout: 'pipe' | 'inherit'): ChildProcess {
    if (this.#stopping !== undefined) throw new Error(`${file} was not started, because the example is stopping`);
    const script = file === this.millrace ? [file] : [...withPackages, resolve(this.#folder, file)];
    const child = spawn(process.execPath, [...script, ...args], {
      cwd: this.directory,
      env: this.env,
      stdio: ['ignore', stdout, 'inherit'],
    });
    this.#children.push(child);
    return child;
  }

  #handleExit(name: string, { exitCode, signalCode }: ChildProcess): Promise<never> {
    // Ctrl-C reaches the children too, and one of them may end before this process has handled it.
    const isInterrupted = exitCode === 0 || signalCode === 'SIGINT';
    if (this.#stopping === undefined && !isInterrupted) console.error(`${name} ended with ${exitCode ?? signalCode}`);
    return this.stop(isInterrupted ? 0 : 1);
  }
}
