// The connection that the PostgreSQL source and sink use, on top of the `pg` driver. It finds the primary among the configured
// servers, connects only to hosts that the operator has granted with `--allow-host`, and fixes the text formats in which the
// server sends values.

import { readFile } from 'node:fs/promises';
import { type LookupFunction, Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { formatAddress } from '@millrace/common/quantities';
import { Semaphore } from '@millrace/common/semaphore';
import type pg from 'pg';
import type { ConfigProblems } from '../../api/config.js';
import type { ConnectorContext } from '../../api/connector.js';
import { messageOf } from '../../errors.js';
import { type ConnectionConfig, type connectionFields, type Server, serversOf } from './connection-config.js';

type Context = ConnectorContext<ConnectionConfig>;

/**
 * The timeout for connecting to one server. An unreachable standby delays every connection by this, so it is shorter than a
 * validation's timeout.
 */
const connectTimeoutMs = 10_000;
const keepAliveMs = 30_000;

/** The text formats that types/ expects, whatever the defaults of the server and the role are. */
const textFormats = `SET DateStyle = ISO; SET TimeZone = UTC; SET IntervalStyle = iso_8601; SET bytea_output = hex;
  SET extra_float_digits = 3; SET lc_monetary = 'C'`;

export function quoteName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Returns the SQLSTATE of an error from the server, the code of a system error, or an empty string. */
export function errorCodeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** One connection to PostgreSQL. It closes when the context's signal is aborted, which fails the query in flight. */
export class Database {
  readonly client: pg.Client;
  readonly server: Server;
  readonly #signal: AbortSignal;
  /** Serializes the queries, because the driver expects one at a time. */
  readonly #queries = new Semaphore(1);
  #failure: Error | undefined;
  #isStandby = false;

  /** Connects to the one primary among the configured servers. */
  static async connect(context: Context, { isReplication = false } = {}): Promise<Database> {
    const servers = serversOf(context.config);
    // Every server needs a grant now, and not only after a failover.
    for (const { host, port } of servers) context.access.host(host, port);
    const results = await Promise.allSettled(servers.map((server) => Database.connectTo(context, server, isReplication)));
    const connected = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const primaries = connected.filter((database) => !database.isStandby);
    const chosen = primaries.length === 1 ? primaries[0] : undefined;
    for (const database of connected) if (database !== chosen) database.close();
    if (chosen !== undefined) return chosen;
    if (primaries.length === 0) throw noPrimaryError(servers, results);
    const addresses = primaries.map(({ server }) => formatAddress(server)).join(' and ');
    throw new Error(`${addresses} are each a primary. Stop the former primary, or remove it from database.hostname`);
  }

  /** Connects to one server, which may be a standby. */
  static async connectTo(context: Context, server: Server, isReplication = false): Promise<Database> {
    const { config, access, signal } = context;
    const lookup = access.host(server.host, server.port);
    const options = {
      stream: () => socketWith(lookup),
      ...server,
      user: config['database.user'],
      // With a function, the driver never falls back to the worker's own PGPASSWORD or .pgpass.
      password: () => config['database.password'] ?? '',
      database: config['database.dbname'],
      application_name: `millrace ${context.name}`,
      connectionTimeoutMillis: connectTimeoutMs,
      keepAlive: true,
      keepAliveInitialDelayMillis: keepAliveMs,
      ...(isReplication && { replication: 'database' }),
    };
    try {
      return await Database.#open({ ...options, ssl: await tlsOptions(context) }, signal);
    } catch (error) {
      if (config['database.sslmode'] !== 'prefer' || !String(error).includes('does not support SSL')) throw error;
      return Database.#open({ ...options, ssl: false }, signal);
    }
  }

  static async #open(options: pg.ClientConfig & Server, signal: AbortSignal): Promise<Database> {
    // A worker without PostgreSQL connectors does not load the driver.
    const { Client } = (await import('pg')).default;
    signal.throwIfAborted();
    const database = new Database(new Client(options), { host: options.host, port: options.port }, signal);
    try {
      await database.client.connect();
      await database.execute(textFormats);
      database.#isStandby = (await database.execute('SELECT WHERE pg_is_in_recovery()')) > 0;
      return database;
    } catch (error) {
      database.#abort();
      throw error;
    }
  }

  private constructor(client: pg.Client, server: Server, signal: AbortSignal) {
    this.client = client;
    this.server = server;
    this.#signal = signal;
    client.on('error', (error) => {
      this.#failure ??= error;
    });
    signal.addEventListener('abort', this.#abort);
  }

  /** Whether the server was a standby when the connection was made. */
  get isStandby(): boolean {
    return this.#isStandby;
  }

  async rows<Row>(sql: string, parameters: readonly unknown[] = []): Promise<Row[]> {
    return (await this.#query(sql, parameters)).rows;
  }

  /** Runs a query that always returns one row. */
  async row<Row>(sql: string, parameters: readonly unknown[] = []): Promise<Row> {
    return (await this.#query(sql, parameters)).rows[0];
  }

  /** Returns the number of affected rows. */
  async execute(sql: string, parameters: readonly unknown[] = []): Promise<number> {
    return (await this.#query(sql, parameters)).rowCount ?? 0;
  }

  /** The server's major version. */
  async version(): Promise<number> {
    return (await this.row<{ major: number }>(`SELECT current_setting('server_version_num')::int / 10000 AS major`)).major;
  }

  assertConnected(): void {
    if (this.#failure !== undefined) throw new Error(`the connection to PostgreSQL was lost: ${this.#failure.message}`);
  }

  /** Rolls back any open transaction. It does not wait for the server, which may be unreachable. */
  close(): void {
    void this.client.end();
    this.#abort();
  }

  readonly #abort = (): void => {
    this.#signal.removeEventListener('abort', this.#abort);
    this.client.connection.stream.destroy();
  };

  async #query(sql: string, parameters: readonly unknown[]): Promise<pg.QueryResult> {
    try {
      return await this.#queries.run(() => this.client.query(sql, [...parameters]));
    } catch (error) {
      // The driver's own message for a lost connection does not name the cause.
      this.assertConnected();
      throw error;
    }
  }
}

function noPrimaryError(servers: readonly Server[], results: readonly PromiseSettledResult<Database>[]): unknown {
  const [first] = results;
  if (servers.length === 1 && first?.status === 'rejected') return first.reason;
  const states = servers.map((server, index) => {
    const result = results[index];
    return `${formatAddress(server)} ${result?.status === 'rejected' ? `failed (${messageOf(result.reason)})` : 'is a standby'}`;
  });
  return new Error(`no primary was found: ${states.join(', ')}. Promote a standby, or add the primary to database.hostname`);
}

/**
 * Returns a socket that resolves names with `lookup`. The driver has no option for that, but it calls `connect(port, host)` on
 * the socket that it is given.
 */
function socketWith(lookup: LookupFunction): Socket {
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  return Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, lookup }) });
}

async function tlsOptions({ config, access }: Context): Promise<ConnectionOptions | false> {
  const mode = config['database.sslmode'];
  if (mode === 'disable') return false;
  const read = async (path: string | undefined) => (path === undefined ? undefined : readFile(await access.path(path)));
  const ca = await read(config['database.sslrootcert']);
  return {
    ca,
    cert: await read(config['database.sslcert']),
    key: await read(config['database.sslkey']),
    passphrase: config['database.sslpassword'],
    rejectUnauthorized: mode.startsWith('verify') || ca !== undefined,
    ...(mode !== 'verify-full' && { checkServerIdentity: () => undefined }),
  };
}

/** Runs `check` on a new connection. A failure to connect is reported as a problem of the setting that most likely caused it. */
export async function validateWithDatabase<Problems>(
  context: Context,
  check: (database: Database) => Promise<Problems>,
): Promise<Problems | ConfigProblems<typeof connectionFields>> {
  let database: Database;
  try {
    database = await Database.connect(context);
  } catch (error) {
    const reason = messageOf(error) || errorCodeOf(error);
    return { [settingAtFault(errorCodeOf(error), reason)]: `cannot connect to PostgreSQL: ${reason}` };
  }
  return check(database).finally(() => database.close());
}

function settingAtFault(code: string, reason: string): keyof ConnectionConfig {
  if (code === '3D000') return 'database.dbname';
  if (/password/.test(reason)) return 'database.password';
  if (code === '28000' || code === '42501') return 'database.user';
  return /SSL|TLS|certificate|ENOENT/.test(reason) ? 'database.sslmode' : 'database.hostname';
}
