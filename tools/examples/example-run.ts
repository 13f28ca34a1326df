import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, parse, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { parseEnv } from 'node:util';
import { cliMain } from '#paths';
import { TemporaryPostgres } from '../temporary-postgres.ts';

/** A file in the example's folder, or `ExampleRun.millrace`, followed by its arguments. */
type Program = readonly [file: string, ...args: string[]];

/** A node of a cluster. The example continues while it is killed. */
export interface ExampleNode {
  start(): Promise<void>;
  kill(): Promise<void>;
}

/** The processes and the temporary directory of one run of an example. `examples/NAME/run.mjs` receives it. */
export class ExampleRun {
  /** The working directory of every program. It is deleted at the end. */
  readonly directory = mkdtempSync(join(tmpdir(), 'millrace-example-'));
  /** The `millrace` command, for `start` and `finish`. */
  readonly millrace = cliMain;
  /** The environment of every program. Starting nodes adds GATEWAY. */
  readonly env: NodeJS.ProcessEnv = { ...process.env };
  readonly #folder: string;
  /** The running programs, by name. */
  readonly #named = new Map<string, ChildProcess>();
  readonly #children = new Set<ChildProcess>();
  readonly #cleanups: (() => unknown)[] = [];
  readonly #origins: string[] = [];
  /** How to log in to the console, if that is needed. */
  #login = '';
  #stopping: Promise<never> | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Serves an HTML file and returns its origin. Call it before `startNode`, which allows that origin. */
  async servePage(file: string): Promise<string> {
    const page = readFileSync(join(this.#folder, file));
    const server = createServer((_, response) => response.setHeader('content-type', 'text/html').end(page));
    return this.#allow(await listen(server));
  }

  /** Returns a free origin for a page that the example serves itself. Call it before starting nodes, which allow that origin. */
  async reserveOrigin(): Promise<string> {
    const [address = ''] = await freeAddresses(1);
    return this.#allow(address);
  }

  /** Bundles a page's script with React and the SDK. `NAME.tsx` becomes `NAME.js` in the working directory. */
  async bundle(file: string): Promise<void> {
    const { build, stop } = await import('esbuild');
    await build({
      entryPoints: [join(this.#folder, file)],
      outfile: join(this.directory, `${parse(file).name}.js`),
      jsx: 'automatic',
      format: 'esm',
      bundle: true,
      minify: true,
    });
    await stop();
  }

  /** Starts a node on free ports, and returns its gateway as HOST:PORT. */
  async startNode(): Promise<string> {
    const ready = await this.start('a node', [
      this.millrace,
      ...['start', '--data', 'data', '--shards', '1', '--log-level', 'error'],
      ...['--gateway', '127.0.0.1:0', '--kafka', '127.0.0.1:0'],
      ...this.#originsOption,
    ]);
    this.env['GATEWAY'] = new URL(JSON.parse(ready).gateway).host;
    return this.env['GATEWAY'];
  }

  /**
   * Starts three nodes that require a login, and adds the admin's MILLRACE_USER and MILLRACE_PASSWORD to the environment,
   * as well as KAFKA and KAFKA_CA. Their gateways are on loopback without TLS, because a browser would not trust the temporary authority.
   */
  async startSecuredCluster(): Promise<readonly ExampleNode[]> {
    const addresses = await freeAddresses(9);
    const [gateways, peers, brokers] = [addresses.slice(0, 3), addresses.slice(3, 6), addresses.slice(6)];
    const quorum = peers.map((peer, index) => `${index + 1}@${peer}`).join(',');
    await this.finish([this.millrace, 'init', '--secure', '--dir', 'secure', '--quorum', quorum], { quiet: true });
    const nodes = gateways.map((gateway, index): ExampleNode => {
      const [nodeId, name] = [String(index + 1), `node ${index + 1}`];
      const program: Program = [
        this.millrace,
        ...['start', '--config', 'secure/millrace.config.json', '--node-id', nodeId, '--data', `data-${nodeId}`],
        ...['--gateway', gateway, '--peer', peers[index] ?? '', '--kafka', `SASL_SSL://${brokers[index]}`],
        ...['--shards', '1', '--log-level', 'error', ...this.#originsOption],
      ];
      return { start: async () => void (await this.start(name, program)), kill: () => this.kill(name) };
    });
    await Promise.all(nodes.map((node) => node.start()));
    const admin = parseEnv(readFileSync(join(this.directory, 'secure/admin.env'), 'utf8')) as NodeJS.ProcessEnv;
    for (const name of ['MILLRACE_USER', 'MILLRACE_PASSWORD']) this.env[name] = admin[name];
    Object.assign(this.env, { GATEWAY: gateways.join(','), KAFKA: brokers.join(','), KAFKA_CA: 'secure/ca.pem' });
    this.#login = ` (log in as ${admin['MILLRACE_USER']}, with the password ${admin['MILLRACE_PASSWORD']})`;
    return nodes;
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

  /**
   * Starts a program and returns its first line of output. `echo` shows the later lines. If the program ends, so does the
   * example.
   */
  start(name: string, program: Program, { echo = false } = {}): Promise<string> {
    console.log(`starting ${name}`);
    const child = this.#spawn(program, 'pipe');
    this.#named.set(name, child);
    child.on('exit', () => this.#named.get(name) === child && this.#handleExit(name, child));
    const lines = createInterface({ input: child.stdout as Readable });
    return new Promise((onFirstLine) =>
      lines.once('line', (first) => {
        if (echo) lines.on('line', (line) => console.log(line));
        onFirstLine(first);
      }),
    );
  }

  /** Kills a program that `start` has started. The example continues. */
  async kill(name: string): Promise<void> {
    const child = this.#named.get(name);
    if (child === undefined) return;
    console.log(`killing ${name} with SIGKILL`);
    this.#named.delete(name);
    child.kill('SIGKILL');
    await once(child, 'exit');
    this.#children.delete(child);
  }

  /** Runs a program to its end and shows its output, unless it is `quiet`. If it fails, the example ends. */
  async finish(program: Program, { quiet = false } = {}): Promise<void> {
    const child = this.#spawn(program, quiet ? 'ignore' : 'inherit');
    await once(child, 'exit');
    if (child.exitCode !== 0) await this.#handleExit(program[0], child);
  }

  /** Prints the addresses to visit, by label, and keeps the example running. Otherwise it ends when its `run` returns. */
  untilInterrupted(links: Readonly<Record<string, string>> = {}): Promise<never> {
    const rows = Object.entries({ ...links, Console: `http://${this.env['GATEWAY']?.split(',')[0]}/${this.#login}` });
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
    const running = [...this.#children].filter((child) => child.exitCode === null && child.signalCode === null);
    for (const child of running.toReversed()) child.kill('SIGKILL');
    await Promise.all(running.map((child) => once(child, 'exit')));
    await Promise.allSettled(this.#cleanups.map(async (cleanup) => cleanup()));
    rmSync(this.directory, { recursive: true, force: true });
    process.exit(exitCode);
  }

  #allow(address: string): string {
    this.#origins.push(`http://${address}`);
    return `http://${address}`;
  }

  get #originsOption(): readonly string[] {
    return this.#origins.length > 0 ? ['--origins', this.#origins.join(',')] : [];
  }

  #spawn([file, ...args]: Program, stdout: 'pipe' | 'inherit' | 'ignore'): ChildProcess {
    if (this.#stopping !== undefined) throw new Error(`${file} was not started, because the example is stopping`);
    const script = file === this.millrace ? [file] : [resolve(this.#folder, file)];
    const child = spawn(process.execPath, [...script, ...args], {
      cwd: this.directory,
      env: this.env,
      stdio: ['ignore', stdout, 'inherit'],
    });
    this.#children.add(child);
    return child;
  }

  #handleExit(name: string, { exitCode, signalCode }: ChildProcess): Promise<never> {
    // Ctrl-C reaches the children too, and one of them may end before this process has handled it.
    const isInterrupted = exitCode === 0 || signalCode === 'SIGINT';
    if (this.#stopping === undefined && !isInterrupted) console.error(`${name} ended with ${exitCode ?? signalCode}`);
    return this.stop(isInterrupted ? 0 : 1);
  }
}

/** Listens on a free port, and returns HOST:PORT. */
async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** For addresses that others must know before the program that listens there has started. */
async function freeAddresses(count: number): Promise<readonly string[]> {
  const servers = Array.from({ length: count }, () => createServer());
  const addresses = await Promise.all(servers.map(listen));
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}
