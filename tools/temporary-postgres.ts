import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import pg from 'pg';
import { postgresProgram } from './stages/postgres.ts';

const run = promisify(execFile);
const logLinesMax = 50;
/** PostgreSQL does not run as root, so root runs it as the kernel's unprivileged overflow user. */
const owner = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;
/** That user may have no access to root's TMPDIR. */
const parentDirectory = owner === undefined ? tmpdir() : '/tmp';

interface Options {
  /** Server settings, by their names in postgresql.conf. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Files to put in the data directory, such as server.crt or pg_hba.conf. */
  readonly files?: Readonly<Record<string, string>>;
  /** An address in 127.0.0.0/8. It is random by default, so that every server can use the same port. */
  readonly host?: string;
  /** The folder of the server's programs. The default is the installed version's. */
  readonly programs?: string;
  /** Makes the server a standby of `primary`, which streams from a new physical slot. */
  readonly standbyOf?: { readonly primary: TemporaryPostgres; readonly slot: string };
}

export function randomLoopbackHost(): string {
  return `127.${randomInt(1, 255)}.${randomInt(1, 255)}.${randomInt(1, 255)}`;
}

/** A PostgreSQL server on loopback with its data in a temporary directory, for tests, examples and benchmarks. */
export class TemporaryPostgres {
  readonly host: string;
  readonly port = 15432;
  readonly user = 'postgres';
  readonly password: string;
  readonly #directory = mkdtempSync(join(parentDirectory, 'millrace-postgres-'));
  readonly #settings: Readonly<Record<string, string>>;
  readonly #programs: string | undefined;
  #server: { readonly child: ChildProcess; readonly exited: Promise<unknown> } | undefined;

  static async start(options: Options = {}): Promise<TemporaryPostgres> {
    const postgres = new TemporaryPostgres(options);
    try {
      await postgres.#initialize(options);
      await postgres.restart();
      return postgres;
    } catch (cause) {
      await postgres.remove();
      throw new Error(`PostgreSQL did not start (on Debian, install it with "apt-get install postgresql"): ${cause}`, { cause });
    }
  }

  private constructor({ settings, programs, standbyOf, host = randomLoopbackHost() }: Options) {
    this.#programs = programs;
    this.host = host;
    this.password = standbyOf?.primary.password ?? randomBytes(12).toString('hex');
    const address = { listen_addresses: host, port: String(this.port), unix_socket_directories: '' };
    // Killing the server loses nothing without fsync, because the kernel keeps running.
    this.#settings = { ...address, wal_level: 'logical', fsync: 'off', dynamic_shared_memory_type: 'mmap', ...settings };
  }

  /** The environment in which psql, pgbench and the `pg` package connect to this server. */
  get environment(): Record<string, string> {
    return { PGHOST: this.host, PGPORT: String(this.port), PGUSER: this.user, PGPASSWORD: this.password };
  }

  /** The connection settings of a connector. */
  connectorConfig(database = 'postgres'): Record<string, string> {
    return {
      'database.hostname': this.host,
      'database.port': String(this.port),
      'database.user': this.user,
      'database.password': this.password,
      'database.dbname': database,
    };
  }

  async connect(database = 'postgres'): Promise<pg.Client> {
    const client = new pg.Client({ host: this.host, port: this.port, user: this.user, password: this.password, database });
    // A lost connection also fails the next query.
    client.on('error', () => undefined);
    await client.connect();
    return client;
  }

  /** Runs statements in one transaction on a new connection, and returns the rows of the last. */
  async query<Row = Record<string, unknown>>(sql: string, database?: string): Promise<Row[]> {
    const client = await this.connect(database);
    try {
      return [await client.query(sql)].flat().at(-1)?.rows ?? [];
    } finally {
      await client.end();
    }
  }

  /** Starts the stopped server, and resolves when it accepts connections. */
  restart(): Promise<void> {
    const settings = Object.entries(this.#settings).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
    // setpriv makes the kernel stop the server if this process dies.
    const args = ['--pdeathsig', 'QUIT', postgresProgram('postgres', this.#programs), '-D', 'data', ...settings];
    const child = spawn('setpriv', args, { ...owner, cwd: this.#directory, stdio: ['ignore', 'ignore', 'pipe'] });
    const exited = once(child, 'exit');
    this.#server = { child, exited };
    const log: string[] = [];
    return new Promise((resolve, reject) => {
      createInterface({ input: child.stderr }).on('line', (line) => {
        if (log.length < logLinesMax) log.push(line);
        if (line.includes('ready to accept')) resolve();
      });
      exited.then(() => reject(new Error(log.join('\n'))), reject);
    });
  }

  /** Sends SIGKILL to every process of the server. */
  async kill(): Promise<void> {
    const backends = await this.#signalBackends('KILL');
    await this.#stop('SIGKILL');
    // A new server does not start while an old process is attached to the shared memory.
    for (const pid of backends) while (await hasMemory(pid)) await setTimeout(10);
  }

  /** Suspends every process of the server, so that its connections stay open and get no response. End it with `kill`. */
  async freeze(): Promise<void> {
    await this.#signalBackends('STOP');
  }

  /** Performs a fast shutdown, which waits until replication clients have received all WAL. */
  shutDown(): Promise<void> {
    return this.#stop('SIGINT');
  }

  /** Stops the server and deletes its data. */
  async remove(): Promise<void> {
    await this.#stop('SIGQUIT');
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** Suspends the main process, so that it starts no more children, and then signals them. Returns their process IDs. */
  async #signalBackends(signal: 'KILL' | 'STOP'): Promise<readonly string[]> {
    const child = this.#server?.child;
    if (!child?.kill('SIGSTOP')) return [];
    const backends = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').match(/\d+/g) ?? [];
    await run('sh', ['-c', `kill -s ${signal} "$@" || true`, 'sh', ...backends]);
    return backends;
  }

  async #stop(signal: NodeJS.Signals): Promise<void> {
    if (this.#server?.child.kill(signal)) await this.#server.exited;
    this.#server = undefined;
  }

  async #initialize({ files = {}, standbyOf }: Options): Promise<void> {
    if (owner !== undefined) chownSync(this.#directory, owner.uid, owner.gid);
    const options = { ...owner, cwd: this.#directory };
    if (standbyOf === undefined) {
      this.#writeFile('password', this.password);
      const login = ['--username', this.user, '--pwfile', 'password', '--auth', 'scram-sha-256'];
      const args = [...login, '--encoding', 'UTF8', '--no-locale', '--no-sync', 'data'];
      await run(postgresProgram('initdb', this.#programs), args, options);
    } else {
      const streaming = ['--dbname', 'dbname=postgres', '--create-slot', '--slot', standbyOf.slot, '--write-recovery-conf'];
      const args = [...streaming, '--checkpoint', 'fast', '--no-sync', '--pgdata', 'data'];
      const env = { ...process.env, ...standbyOf.primary.environment };
      await run(postgresProgram('pg_basebackup', this.#programs), args, { ...options, env });
    }
    for (const [name, text] of Object.entries(files)) this.#writeFile(join('data', name), text);
  }

  #writeFile(name: string, text: string): void {
    const path = join(this.#directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    if (owner !== undefined) chownSync(path, owner.uid, owner.gid);
  }
}

async function hasMemory(pid: string): Promise<boolean> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return status.includes('VmSize');
}
