// Manages the PostgreSQL source's publication, which decides the tables whose changes PostgreSQL sends.
//
// A "plan" compares the tables that the settings select with those that are published, and changes nothing. validation.ts reports
// its problems, and task.ts carries it out with `publish`. Publishing a table can break the application: PostgreSQL rejects
// UPDATE and DELETE on a published table without a replica identity. So such tables are not added.

import type { ConnectorContext } from '../../../api/connector.js';
import { displayName, sqlName, type TableName } from '../catalog.js';
import { type Database, quoteName } from '../database.js';
import { type SourceConfig, selectsTable } from './config.js';

export interface ListedTable extends TableName {
  readonly oid: number;
  /** The partitioned tables that this table is part of. */
  readonly ancestors: readonly number[];
  readonly hasIdentity: boolean;
  /** The kinds of generated columns in the replica identity: `s` for stored and `v` for virtual. */
  readonly generatedInIdentity: readonly string[];
  readonly isOwned: boolean;
  readonly isReadable: boolean;
  readonly isPublished: boolean;
  /** The columns that PostgreSQL sends for a published table. */
  readonly publishedColumns: readonly string[];
  readonly rowFilter: string | null;
  readonly estimatedRows: number;
}

/** From this version on, PostgreSQL can publish stored generated columns, and requires it for those in a replica identity. */
const generatedColumnsVersion = 18;

// Column lists and row filters exist since PostgreSQL 15, so they are read through to_jsonb.
// New partitions inherit a primary key but no other replica identity, so a partitioned table needs a primary key before the
// connector publishes it. For a table that is already published, only its current partitions matter.
const tablesQuery = `
  SELECT c.oid, n.nspname AS schema, c.relname AS name, greatest(c.reltuples, 0) AS "estimatedRows",
    ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid) AS ancestors,
    (
      SELECT bool_and((m.relkind = 'r' AND m.relreplident = 'f') OR EXISTS (
        SELECT FROM pg_index i WHERE i.indrelid = m.oid AND i.indimmediate AND i.indisvalid
          AND CASE WHEN m.relkind = 'p' OR m.relreplident = 'd' THEN i.indisprimary ELSE i.indisreplident END))
      FROM pg_class m WHERE m.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
        AND (m.relkind <> 'p' OR p.pubname IS NULL)
    ) IS NOT FALSE AS "hasIdentity",
    ARRAY(
      SELECT a.attgenerated::text FROM pg_class m JOIN pg_attribute a ON a.attrelid = m.oid
      WHERE m.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
        AND a.attgenerated <> '' AND NOT a.attisdropped AND (m.relreplident = 'f' OR EXISTS (
          SELECT FROM pg_index i WHERE i.indrelid = m.oid AND a.attnum = ANY (i.indkey)
            AND CASE m.relreplident WHEN 'd' THEN i.indisprimary ELSE i.indisreplident END))
    ) AS "generatedInIdentity",
    pg_has_role(c.relowner, 'USAGE') AS "isOwned",
    has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
      AND NOT row_security_active(c.oid) AS "isReadable",
    p.pubname IS NOT NULL AS "isPublished", to_jsonb(p) ->> 'rowfilter' AS "rowFilter",
    ARRAY(
      SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0
        AND (to_jsonb(p) -> 'attnames' ? attname) IS NOT FALSE
        AND (attgenerated = '' OR current_setting('server_version_num')::int / 10000 >= ${generatedColumnsVersion})
    ) AS "publishedColumns"
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_publication_tables p ON p.pubname = $1 AND p.schemaname = n.nspname AND p.tablename = c.relname
  WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
  ORDER BY n.nspname, c.relname`;

/** Lists the tables that can be published. */
export function listTables(database: Database, config: SourceConfig): Promise<ListedTable[]> {
  return database.rows<ListedTable>(tablesQuery, [config['publication.name']]);
}

interface PublicationRow {
  /** The operations that the publication leaves out, as in `skipped.operations`. */
  readonly omitted: readonly string[];
  /** Whether the publication includes stored generated columns. It is null before PostgreSQL 18, which has no such option. */
  readonly publishesGenerated: boolean | null;
}

const publicationQuery = `
  SELECT ARRAY(SELECT op FROM (VALUES ('c', pubinsert), ('u', pubupdate), ('d', pubdelete), ('t', pubtruncate)) ops(op, is_on)
    WHERE NOT is_on) AS omitted, to_jsonb(p) ->> 'pubgencols' = 's' AS "publishesGenerated"
  FROM pg_publication p WHERE pubname = $1`;

export interface PublicationPlan extends PublicationRow {
  readonly exists: boolean;
  readonly version: number;
  /** The tables that the connector has to publish. */
  readonly additions: readonly ListedTable[];
  /** The selected tables that will be in the publication once `additions` have been published. */
  readonly captured: readonly ListedTable[];
  /** The selected tables that will not be in the publication, each with a message that says why and what to do. */
  readonly uncaptured: readonly { readonly table: ListedTable; readonly problem: string }[];
  readonly published: readonly ListedTable[];
  /** The highest OID of any table. */
  readonly oidMax: number;
}

export async function planPublication(database: Database, config: SourceConfig): Promise<PublicationPlan> {
  const version = await database.version();
  const [existing] = await database.rows<PublicationRow>(publicationQuery, [config['publication.name']]);
  const exists = existing !== undefined;
  const options = existing ?? { omitted: [], publishesGenerated: version >= generatedColumnsVersion };
  const tables = await listTables(database, config);
  const mode = config['publication.autocreate.mode'];
  const published = tables.filter((table) => table.isPublished);
  const isForAll = mode === 'all_tables' && !exists;
  const wanted = tables.filter((table) => isForAll || selectsTable(config, table));
  // A partitioned table is published either as a whole or through its partitions.
  const wholeTables = new Set([...wanted, ...published].map((table) => table.oid));
  const publishedInParts = new Set(published.flatMap((table) => table.ancestors));
  const missing = wanted.filter(
    (table) => !table.isPublished && !publishedInParts.has(table.oid) && !table.ancestors.some((oid) => wholeTables.has(oid)),
  );
  const additions = isForAll || mode === 'filtered' ? missing : [];
  const captured = [...published, ...additions].filter((table) => selectsTable(config, table));
  const uncaptured = (additions === missing ? [] : missing).map((table) =>
    notCaptured(table, `it is not published. Run ALTER PUBLICATION ${config['publication.name']} ADD TABLE ${sqlName(table)}`),
  );
  const oidMax = tables.reduce((max, { oid }) => Math.max(max, oid), 0);
  return { ...options, exists, version, additions, captured, uncaptured, published, oidMax };
}

function notCaptured(table: ListedTable, reason: string): PublicationPlan['uncaptured'][number] {
  return { table, problem: `${displayName(table)} is not captured, because ${reason}` };
}

/** Returns the plan of a connector that has started before. It leaves out the new tables that it cannot publish safely. */
export async function planUpdate(database: Database, config: SourceConfig): Promise<PublicationPlan> {
  const plan = await planPublication(database, config);
  const rejected = plan.additions.flatMap((table) => {
    const reason = table.isOwned
      ? whyUpdatesFail(table, plan)
      : 'the role does not own it. Have its owner add it to the publication';
    return reason === undefined ? [] : [notCaptured(table, reason)];
  });
  const rejectedTables = new Set(rejected.map(({ table }) => table));
  return {
    ...plan,
    additions: plan.additions.filter((table) => !rejectedTables.has(table)),
    captured: plan.captured.filter((table) => !rejectedTables.has(table)),
    uncaptured: [...plan.uncaptured, ...rejected],
  };
}

/** If PostgreSQL rejects the application's UPDATE and DELETE while the table is published, returns why and what to do. */
export function whyUpdatesFail(table: ListedTable, plan: PublicationPlan): string | undefined {
  if (!table.hasIdentity) return 'it has no replica identity. Add a primary key, or run ALTER TABLE … REPLICA IDENTITY FULL';
  if (plan.version < generatedColumnsVersion || table.generatedInIdentity.length === 0) return undefined;
  if (table.generatedInIdentity.includes('v'))
    return 'its replica identity has a virtual generated column. Use a primary key and ALTER TABLE … REPLICA IDENTITY DEFAULT';
  if (plan.publishesGenerated) return undefined;
  return 'its replica identity has a generated column. Run ALTER PUBLICATION … SET (publish_generated_columns = stored)';
}

/** Returns a message for each published table on which PostgreSQL now rejects the application's UPDATE and DELETE. */
export function findUnwritableTables(plan: PublicationPlan): string[] {
  if (['u', 'd'].every((operation) => plan.omitted.includes(operation))) return [];
  return plan.published.flatMap((table) => {
    const reason = whyUpdatesFail(table, plan);
    return reason ? [`UPDATE and DELETE fail on ${displayName(table)} while it is published, because ${reason}`] : [];
  });
}

/**
 * Returns why the connector must not change the publication's options or drop it, or undefined if it may. PostgreSQL does not
 * record which slots read a publication, so any other logical slot in the database may depend on it.
 */
async function whyNotExclusive(database: Database, config: SourceConfig): Promise<string | undefined> {
  if (config['publication.autocreate.mode'] === 'disabled') return 'publication.autocreate.mode is disabled';
  const sql = `
    SELECT (SELECT pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = $1) AS "isOwned",
      (SELECT min(slot_name::text) FROM pg_replication_slots
        WHERE database = current_database() AND plugin = 'pgoutput' AND NOT temporary AND slot_name <> $2) AS "otherSlot"`;
  const names = [config['publication.name'], config['slot.name']];
  const { isOwned, otherSlot } = await database.row<{ isOwned: boolean | null; otherSlot: string | null }>(sql, names);
  if (isOwned === false) return 'the role does not own it';
  return otherSlot === null ? undefined : `the replication slot ${otherSlot} may use it`;
}

/**
 * Makes an existing publication include stored generated columns, as a new one does. One that was created before an upgrade to
 * PostgreSQL 18 lacks that option, and UPDATE and DELETE then fail as soon as a replica identity has such a column.
 */
export async function publishGeneratedColumns(
  database: Database,
  { config, log }: ConnectorContext<SourceConfig>,
): Promise<void> {
  const [publication] = await database.rows<PublicationRow>(publicationQuery, [config['publication.name']]);
  if (publication?.publishesGenerated !== false || (await whyNotExclusive(database, config)) !== undefined) return;
  const statement = `ALTER PUBLICATION ${quoteName(config['publication.name'])} SET (publish_generated_columns = stored)`;
  await database.execute(statement);
  log.info(`ran ${statement}`);
}

/** Drops the publication unless something else may depend on it. Returns a sentence that says which happened. */
export async function dropPublication(database: Database, config: SourceConfig): Promise<string> {
  const name = config['publication.name'];
  const reason = await whyNotExclusive(database, config);
  if (reason !== undefined)
    return `The publication ${name} remains, because ${reason}. Once it is unused, run DROP PUBLICATION ${name}.`;
  await database.execute(`DROP PUBLICATION IF EXISTS ${quoteName(name)}`);
  return `The publication ${name} was dropped.`;
}

/** Creates the publication or adds tables to it. It never removes one, because another subscriber may depend on it. */
export async function publish(database: Database, config: SourceConfig, plan: PublicationPlan): Promise<void> {
  const { exists, additions, publishesGenerated } = plan;
  if (additions.length === 0) return;
  const name = quoteName(config['publication.name']);
  const isForAll = config['publication.autocreate.mode'] === 'all_tables';
  const tables = isForAll ? 'ALL TABLES' : `TABLE ${additions.map((table) => `ONLY ${sqlName(table)}`).join(', ')}`;
  const options = `publish_via_partition_root${publishesGenerated ? ', publish_generated_columns = stored' : ''}`;
  if (exists) await database.execute(`ALTER PUBLICATION ${name} ADD ${tables}`);
  else await database.execute(`CREATE PUBLICATION ${name} FOR ${tables} WITH (${options})`);
}
