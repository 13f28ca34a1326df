import { afterAll, beforeAll } from 'vitest';
import type { TemporaryPostgres } from '../../../tools/temporary-postgres.js';
import { type ServerOptions, startServer } from './server.js';

let databasesCount = 0;

/** A new database on a test server. */
export class TestDatabase {
  readonly server: TemporaryPostgres;
  readonly name: string;

  static async create(server: TemporaryPostgres, sql = ''): Promise<TestDatabase> {
    const database = new TestDatabase(server, `db${++databasesCount}`);
    await server.query(`CREATE DATABASE ${database.name} STRATEGY file_copy`);
    await database.query(sql);
    return database;
  }

  private constructor(server: TemporaryPostgres, name: string) {
    this.server = server;
    this.name = name;
  }

  /** The copy of this database on a standby. */
  on(standby: TemporaryPostgres): TestDatabase {
    return new TestDatabase(standby, this.name);
  }

  get config(): Record<string, string> {
    return this.server.connectorConfig(this.name);
  }

  /** The settings of a source whose slot and topic prefix are the database's name. */
  get sourceConfig(): Record<string, string> {
    return { ...this.config, 'topic.prefix': this.name, 'slot.name': this.name };
  }

  query<Row = Record<string, unknown>>(sql: string): Promise<Row[]> {
    return this.server.query<Row>(sql, this.name);
  }

  /** Evaluates an SQL expression as a number. */
  async number(expression: string): Promise<number> {
    return Number((await this.query(`SELECT (${expression}) AS value`))[0]?.['value']);
  }

  /** Returns the end of the WAL that is on disk, which is as far as replication can read. */
  flushedLsn(): Promise<number> {
    return this.number(`pg_current_wal_flush_lsn() - '0/0'`);
  }

  slotLsn(column: 'confirmed_flush_lsn' | 'restart_lsn'): Promise<number> {
    return this.number(`SELECT ${column} - '0/0' FROM pg_replication_slots WHERE slot_name = '${this.name}'`);
  }

  /** Returns the sorted rows of a table in PostgreSQL's text format. */
  async dump(table: string): Promise<string[]> {
    const rows = await this.query<{ text: string }>(`SET TimeZone = UTC; SELECT whole::text AS text FROM ${table} whole`);
    return rows.map((row) => row.text).sort();
  }
}

/** Runs one server for the test file. Returns a function that creates a database on it. */
export function useDatabases(options: ServerOptions = {}): (sql?: string) => Promise<TestDatabase> {
  let server: TemporaryPostgres;
  beforeAll(async () => {
    server = await startServer({ ...options, settings: { max_replication_slots: '40', ...options.settings } });
  });
  afterAll(() => server?.remove());
  return (sql) => TestDatabase.create(server, sql);
}
