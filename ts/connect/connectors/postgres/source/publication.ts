// The publication, which decides the tables whose changes PostgreSQL sends.

import { sqlName, type TableName } from '../catalog.js';
import { type Database, quoteName } from '../database.js';
import { type SourceConfig, selectsTable } from './config.js';

export interface ListedTable extends TableName {
  readonly oid: number;
  /** The partitioned tables that this table is part of. */
  readonly ancestors: readonly number[];
  /** Without a replica identity, UPDATE and DELETE fail on a table as soon as it is published. */
  readonly hasIdentity: boolean;
  readonly isOwned: boolean;
  readonly isReadable: boolean;
  readonly isPublished: boolean;
  /** The column list and row filter in the publication, which exist since PostgreSQL 15. */
  readonly publishedColumns: readonly string[] | null;
  readonly rowFilter: string | null;
  readonly estimatedRows: number;
}

// New partitions inherit a primary key but no other replica identity, so a partitioned table needs a primary key.
const tablesQuery = `
  SELECT c.oid, n.nspname AS schema, c.relname AS name, greatest(c.reltuples, 0) AS "estimatedRows",
    ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid) AS ancestors,
    (
      SELECT bool_and((m.relkind = 'r' AND m.relreplident = 'f') OR EXISTS (
        SELECT FROM pg_index i WHERE i.indrelid = m.oid AND i.indimmediate AND i.indisvalid
          AND CASE WHEN m.relkind = 'p' OR m.relreplident = 'd' THEN i.indisprimary ELSE i.indisreplident END))
      FROM pg_class m WHERE m.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
    ) AS "hasIdentity",
    pg_has_role(c.relowner, 'USAGE') AS "isOwned",
    has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid) AS "isReadable",
    p.pubname IS NOT NULL AS "isPublished", to_jsonb(p) -> 'attnames' AS "publishedColumns", to_jsonb(p) ->> 'rowfilter' AS "rowFilter"
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_publication_tables p ON p.pubname = $1 AND p.schemaname = n.nspname AND p.tablename = c.relname
  WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
  ORDER BY n.nspname, c.relname`;

/** Lists the tables that can be published. */
export function listTables(database: Database, config: SourceConfig): Promise<ListedTable[]> {
  return database.rows<ListedTable>(tablesQuery, [config['publication.name']]);
}

export interface PublicationPlan {
  readonly exists: boolean;
  /** The tables that the connector has to publish. */
  readonly additions: readonly ListedTable[];
  /** The selected tables that are published after that. */
  readonly captured: readonly ListedTable[];
}

export async function planPublication(database: Database, config: SourceConfig): Promise<PublicationPlan> {
  const exists = (await database.execute('SELECT FROM pg_publication WHERE pubname = $1', [config['publication.name']])) > 0;
  const tables = await listTables(database, config);
  const mode = config['publication.autocreate.mode'];
  const wanted = tables.filter((table) => (mode === 'filtered' ? selectsTable(config, table) : mode === 'all_tables' && !exists));
  const published = tables.filter((table) => table.isPublished);
  // A partitioned table is published either as a whole or through its partitions.
  const wholeTables = new Set([...wanted, ...published].map((table) => table.oid));
  const publishedInParts = new Set(published.flatMap((table) => table.ancestors));
  const additions = wanted.filter(
    (table) => !table.isPublished && !publishedInParts.has(table.oid) && !table.ancestors.some((oid) => wholeTables.has(oid)),
  );
  return { exists, additions, captured: [...published, ...additions].filter((table) => selectsTable(config, table)) };
}

/** Creates the publication or adds tables to it. It never removes one, because another subscriber may depend on it. */
export async function publish(database: Database, config: SourceConfig, { exists, additions }: PublicationPlan): Promise<void> {
  if (additions.length === 0) return;
  const name = quoteName(config['publication.name']);
  const isForAll = config['publication.autocreate.mode'] === 'all_tables';
  const tables = isForAll ? 'ALL TABLES' : `TABLE ${additions.map((table) => `ONLY ${sqlName(table)}`).join(', ')}`;
  if (exists) await database.execute(`ALTER PUBLICATION ${name} ADD ${tables}`);
  else await database.execute(`CREATE PUBLICATION ${name} FOR ${tables} WITH (publish_via_partition_root)`);
}
