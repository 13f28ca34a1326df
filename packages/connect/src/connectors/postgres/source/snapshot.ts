// Opens the read-only transaction in which the PostgreSQL source copies the existing rows of tables. The transaction's view must
// correspond to an exact position in the WAL (an LSN), so that the stream of changes continues from it without a gap or an
// overlap. A table is "pending" while its copy is not complete.

import { randomBytes } from 'node:crypto';
import type { ConnectorContext } from '../../../api/connector.js';
import { Catalog, sqlName } from '../catalog.js';
import { Database } from '../database.js';
import { type SourceConfig, selectsTable } from './config.js';
import { parseLsn } from './pgoutput.js';
import type { Progress } from './progress.js';
import { type ListedTable, listTables } from './publication.js';
import { SnapshotTable } from './snapshot-table.js';

/** A view of the database that contains exactly the transactions whose commit record starts before `lsn`. */
export interface Snapshot {
  readonly lsn: number;
  readonly timeMicros: number;
  /** The pending tables that still exist and are still captured, by OID. */
  readonly tables: ReadonlyMap<number, SnapshotTable>;
}

// With row_security off, a policy causes an error instead of hiding rows. With enable_sort off, rows come from the key's index
// at once, instead of after a sort on the server's disk.
const settings = `SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET row_security = off;
  SET enable_sort = off; SET jit = off`;

/** Starts a read-only transaction. The snapshot lasts until `database` is closed. */
export async function openSnapshot(
  database: Database,
  context: ConnectorContext<SourceConfig>,
  { pending }: Progress,
): Promise<Snapshot> {
  await database.execute(settings);
  const lsn = await beginAtKnownLsn(database, context);
  const all = await listTables(database, context.config);
  const captured = all.filter((table) => pending.has(table.oid) && table.isPublished && selectsTable(context.config, table));
  const catalog = new Catalog(database);
  const tables = new Map<number, SnapshotTable>();
  for (const listed of captured) {
    await lock(database, listed);
    const table = await catalog.table(listed.oid);
    if (table !== undefined) tables.set(table.oid, new SnapshotTable(database, table, listed, context));
  }
  return { lsn, timeMicros: Date.now() * 1000, tables };
}

/**
 * Begins a transaction whose snapshot has a known LSN. Only the creation of a slot provides both, so this creates a temporary
 * slot, which disappears with its connection.
 */
async function beginAtKnownLsn(database: Database, context: ConnectorContext<SourceConfig>): Promise<number> {
  const exporter = await Database.connect(context, { isReplication: true });
  try {
    const name = `millrace_snapshot_${randomBytes(8).toString('hex')}`;
    const slot = await exporter.row<{ consistent_point: string; snapshot_name: string }>(
      `CREATE_REPLICATION_SLOT ${name} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT`,
    );
    await database.execute(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT '${slot.snapshot_name}'`);
    return parseLsn(slot.consistent_point);
  } finally {
    exporter.close();
  }
}

/**
 * Locks a table against TRUNCATE and ALTER TABLE, because a rewritten table looks empty to older snapshots. Other writes
 * continue. Throws if it was rewritten before the lock, which shows as a difference between pg_class in the snapshot and the
 * current file.
 */
async function lock(database: Database, table: ListedTable): Promise<void> {
  await database.execute(`LOCK TABLE ${sqlName(table)} IN ACCESS SHARE MODE`);
  const sql = `
    SELECT FROM pg_class WHERE oid = ANY ($1::oid || ARRAY(SELECT relid::oid FROM pg_partition_tree($1::oid)))
      AND (relfilenode <> coalesce(pg_relation_filenode(oid), 0) OR to_regclass($2)::oid <> $1::oid)`;
  if ((await database.execute(sql, [table.oid, sqlName(table)])) > 0)
    throw new Error(
      `${sqlName(table)} was truncated or rewritten while the snapshot began. The task takes a new one when it restarts`,
    );
}
