// Decides which tables of the PostgreSQL source need a snapshot after a migration. A "captured" table is one whose changes go to
// a topic, which is named after the table. task.ts calls `update` with what the catalog says, and change-reader.ts calls
// `observe` with what the replication stream says.
//
// The WAL has no DDL, so the offsets remember the OID that each name referred to. Say `orders` had OID 16400, and a migration
// drops it and renames `orders_new`, with OID 16500, to `orders`. No event tells the topic that all its rows were replaced. The
// OID differs from the stored one, so the table gets a new snapshot, which begins with a truncate event.
//
// This file also tracks "null columns": those that ADD COLUMN left null in all existing rows. The WAL lacks the values that
// existing rows get from a default, so these are the only columns that a sink can add to its copy by itself.

import type { ConnectorContext } from '../../../api/connector.js';
import { displayName, type TableName } from '../catalog.js';
import type { Database } from '../database.js';
import { type SourceConfig, selectsColumn, selectsTable } from './config.js';
import { type CapturedTable, notStarted, type Progress } from './progress.js';
import type { ListedTable, PublicationPlan } from './publication.js';

type IdentifiedTable = Pick<ListedTable, 'oid' | 'schema' | 'name'>;

/** What the catalog now says about a table's files and columns, and about how it is published. */
interface Storage extends Pick<CapturedTable, 'files' | 'lastColumn'> {
  readonly oid: number;
  /** The columns that allow null and have no default, and for which PostgreSQL stores no value from an earlier default. */
  readonly plainColumns: readonly { readonly number: number; readonly name: string }[];
  readonly isInAllTables: boolean;
  readonly isPublishedThroughRoot: boolean;
}

// This is one statement, so that the files and the columns are from the same moment. Unlike pg_partition_tree, it locks no table.
// A publication with a column list may have hidden any column, so no column counts as plain then.
const storageQuery = `
  SELECT c.oid, c.relnatts AS "lastColumn", tree.files, p.puballtables AS "isInAllTables",
    c.relispartition AND p.pubviaroot AS "isPublishedThroughRoot",
    (
      SELECT coalesce(json_agg(json_build_object('number', attnum, 'name', attname)), '[]')
      FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid
      WHERE attrelid = c.oid AND attnum > 0 AND NOT attnotnull AND NOT atthasdef AND typdefault IS NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = ANY (tree.oids) AND attname = a.attname AND atthasmissing)
        AND to_jsonb(r) ->> 'prattrs' IS NULL
    ) AS "plainColumns"
  FROM pg_class c JOIN pg_publication p ON pubname = $2
  LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid
  CROSS JOIN LATERAL (
    WITH RECURSIVE parts(oid) AS (SELECT c.oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = parts.oid)
    SELECT array_agg(oid) AS oids, md5(string_agg(relfilenode::text, ',' ORDER BY oid)) AS files
    FROM parts JOIN pg_class USING (oid)
  ) tree
  WHERE c.oid = ANY ($1)`;

export class CapturedTables {
  readonly #context: ConnectorContext<SourceConfig>;
  readonly #database: Database;
  readonly #progress: Progress;

  constructor(context: ConnectorContext<SourceConfig>, database: Database, progress: Progress) {
    this.#context = context;
    this.#database = database;
    this.#progress = progress;
  }

  /** Whether `update` has anything to do. */
  differFrom(plan: PublicationPlan): boolean {
    return this.#newTables(plan).length > 0 || this.#goneTables(plan).length > 0 || this.#lostTable(plan) !== undefined;
  }

  /** Records the tables of `plan` as captured, and schedules the snapshots that they need. */
  async update(plan: PublicationPlan): Promise<void> {
    const progress = this.#progress;
    const lost = this.#lostTable(plan);
    if (lost !== undefined)
      throw new Error(`${lost.problem}. It replaces a captured table, so its topic is out of date. You can also deselect it`);
    // No table is recorded at the first start, which schedules its own snapshots, or if the offsets were set by hand.
    const isFirstUpdate = progress.captured.size === 0;
    for (const [name, known] of this.#goneTables(plan)) progress.setCaptured(name, { ...known, isCurrent: false });
    const tables = this.#newTables(plan);
    const storages = await this.#storageOf(tables);
    for (const table of tables) {
      const storage = storages.get(table.oid);
      const isComplete = (isFirstUpdate && table.isPublished) || this.#isStreamedFromCreation(table, storage);
      if (!isComplete) this.#scheduleSnapshot(table);
      this.#record(table, storage, true);
    }
    // A table counts as new if its OID is above `oidMax`. While a new table cannot be published, `oidMax` stays where it is, so
    // that the table still counts as new, and gets its snapshot, once it is published.
    if (isFirstUpdate || plan.uncaptured.every(({ table }) => table.oid <= progress.oidMax)) progress.oidMax = plan.oidMax;
  }

  /**
   * Takes note of a table as the stream describes it before a change. This also finds a rename that was undone before the next
   * check of the catalog. Returns the columns that were null in all existing rows when they were added.
   */
  async observe(table: IdentifiedTable): Promise<readonly string[]> {
    const progress = this.#progress;
    const name = displayName(table);
    const storage = (await this.#storageOf([table])).get(table.oid);
    if (storage?.isPublishedThroughRoot) return [];
    // The name now refers to another table than the stored one. The topics of this name and of the table's former name are out of
    // date.
    if (progress.captured.get(name)?.oid !== table.oid)
      for (const [other, known] of progress.captured)
        if ((other === name || known.oid === table.oid) && known.isCurrent && !progress.pending.has(known.oid))
          progress.setCaptured(other, { ...known, isCurrent: false });
    if (!selectsTable(this.#context.config, table)) {
      // This change is not delivered, so the table needs a snapshot if it is selected later.
      if (storage?.isInAllTables) progress.oidMax = Math.max(progress.oidMax, table.oid);
      return [];
    }
    const known = progress.captured.get(name);
    if (known === undefined) this.#record(table, storage, this.#isStreamedFromCreation(table, storage));
    return known?.oid === table.oid && storage !== undefined ? this.#updateNullColumns(table, known, storage) : [];
  }

  /**
   * Returns the table's null columns, and stores them. Say a column is added with a default, which is then dropped. The existing
   * rows keep that value, and only `atthasmissing` shows it, until a rewrite of the table clears that flag. So a new column
   * qualifies only if the table's files are unchanged. A column that the settings exclude stops qualifying for good, because it
   * can get values that no event carries.
   */
  #updateNullColumns(table: TableName, known: CapturedTable, { files, lastColumn, plainColumns }: Storage): string[] {
    const columns = plainColumns.filter(
      ({ number, name }) =>
        selectsColumn(this.#context.config, table, name) &&
        (known.nullColumns.includes(number) || (number > known.lastColumn && files === known.files)),
    );
    const nullColumns = columns.map(({ number }) => number);
    if (files !== known.files || lastColumn !== known.lastColumn || nullColumns.length !== known.nullColumns.length)
      this.#progress.setCaptured(displayName(table), { ...known, files, lastColumn, nullColumns });
    return columns.map(({ name }) => name);
  }

  /** The tables to capture whose topics may lack some of their rows. */
  #newTables({ captured }: PublicationPlan): ListedTable[] {
    return captured.filter((table) => {
      const known = this.#progress.captured.get(displayName(table));
      return known?.oid !== table.oid || !known.isCurrent || !(table.isPublished || this.#progress.pending.has(table.oid));
    });
  }

  /** The recorded tables that have been dropped, renamed, deselected or removed from the publication. */
  #goneTables({ captured }: PublicationPlan): [string, CapturedTable][] {
    const names = new Set(captured.map(displayName));
    return [...this.#progress.captured].filter(([name, known]) => known.isCurrent && !names.has(name));
  }

  /** Finds a table that has taken the name of a captured one, but cannot be captured itself. */
  #lostTable({ uncaptured }: PublicationPlan): PublicationPlan['uncaptured'][number] | undefined {
    return uncaptured.find(({ table }) => (this.#progress.captured.get(displayName(table))?.oid ?? table.oid) !== table.oid);
  }

  /** A publication of all tables includes a table from its creation, so a new table with a new topic needs no snapshot. */
  #isStreamedFromCreation(table: IdentifiedTable, storage: Storage | undefined): boolean {
    const { captured, oidMax } = this.#progress;
    if (!storage?.isInAllTables || table.oid <= oidMax || captured.has(displayName(table))) return false;
    return ![...captured.values()].some(({ oid }) => oid === table.oid);
  }

  #scheduleSnapshot(table: ListedTable): void {
    const { config, log } = this.#context;
    const name = displayName(table);
    // The rows of a table that was created after the connector are changes, which every snapshot.mode delivers.
    const hasMissedChanges = table.oid > this.#progress.oidMax && !table.isPublished;
    if (config['snapshot.mode'] !== 'initial' && !hasMissedChanges) {
      log.warn(`${name} is now captured without its existing rows, because snapshot.mode is ${config['snapshot.mode']}`);
      return;
    }
    const replacesRows = this.#progress.captured.has(name);
    if (replacesRows && config['skipped.operations'].includes('t'))
      log.warn(`${name} gets a new snapshot, but skipped.operations has t. Delete the older rows from its copies yourself`);
    this.#progress.setTable(table.oid, { ...notStarted, replacesRows });
  }

  #record(table: IdentifiedTable, storage: Storage | undefined, isCurrent: boolean): void {
    const { files = '', lastColumn = 0 } = storage ?? {};
    this.#progress.setCaptured(displayName(table), { oid: table.oid, isCurrent, files, lastColumn, nullColumns: [] });
  }

  async #storageOf(tables: readonly IdentifiedTable[]): Promise<Map<number, Storage>> {
    const values = [tables.map(({ oid }) => oid), this.#context.config['publication.name']];
    return new Map((await this.#database.rows<Storage>(storageQuery, values)).map((row) => [row.oid, row]));
  }
}
