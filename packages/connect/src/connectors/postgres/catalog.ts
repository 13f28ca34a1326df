// Reads the definitions of tables and types from the system catalogs.

import { type Database, quoteName } from './database.js';

/** A column's type, with domains replaced by their base types. */
export interface ColumnType {
  /** The name in pg_type, such as `int4`. */
  readonly name: string;
  /** The name to cast to. It has no length, because a cast to a length truncates silently. */
  readonly sql: string;
  /** The length or precision as pg_attribute.atttypmod encodes it, or -1. */
  readonly modifier: number;
  /** The element type of an array. */
  readonly element?: ColumnType;
  /** The labels of an enum. */
  readonly labels?: readonly string[];
}

export interface Column {
  readonly name: string;
  readonly type: ColumnType;
  /** The type with its length and collation, in SQL. */
  readonly declaration: string;
  readonly isNotNull: boolean;
  readonly hasDefault: boolean;
  readonly isGenerated: boolean;
}

export interface TableName {
  readonly schema: string;
  readonly name: string;
}

export interface Table extends TableName {
  readonly oid: number;
  readonly isPartitioned: boolean;
  /** Whether the table has triggers. PostgreSQL implements foreign keys as triggers, so they count too. */
  readonly hasTriggers: boolean;
  /** Whether the table has a foreign key to itself. */
  readonly referencesItself: boolean;
  readonly columns: readonly Column[];
  /** The columns of the replica identity index or else of the primary key, in index order. A deferrable key does not count. */
  readonly key: readonly string[];
}

export const displayName = ({ schema, name }: TableName): string => `${schema}.${name}`;
export const sqlName = ({ schema, name }: TableName): string => `${quoteName(schema)}.${quoteName(name)}`;

const tableQuery = `
  SELECT c.oid, n.nspname AS schema, c.relname AS name, c.relkind = 'p' AS "isPartitioned", c.relhastriggers AS "hasTriggers",
    EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND confrelid = c.oid) AS "referencesItself",
    ARRAY(
      SELECT a.attname::text FROM unnest(i.indkey) WITH ORDINALITY k(attnum, rank)
      JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.attnum
      WHERE k.rank <= i.indnkeyatts ORDER BY k.rank
    ) AS key
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indimmediate
    AND CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END
  WHERE c.oid = $1`;

const columnsQuery = `
  SELECT attname AS name, atttypid AS "typeOid", atttypmod AS modifier, attnotnull AS "isNotNull",
    atthasdef AS "hasDefault", attgenerated <> '' AS "isGenerated",
    format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation, '') AS declaration
  FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum`;

const typeQuery = `
  SELECT typname AS name, format_type(oid, -1) AS sql, typbasetype AS "baseOid", typtypmod AS "baseModifier",
    (SELECT e.oid FROM pg_type e WHERE e.oid = t.typelem AND e.typarray = t.oid AND e.typdelim = ',') AS "elementOid",
    (SELECT array_agg(enumlabel::text ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid) AS labels
  FROM pg_type t WHERE oid = $1`;

interface TypeRow {
  readonly name: string;
  readonly sql: string;
  readonly baseOid: number;
  readonly baseModifier: number;
  readonly elementOid: number | null;
  readonly labels: string[] | null;
}

/** Types below this OID are built in and never change. */
const firstUserOid = 16_384;

export class Catalog {
  readonly #database: Database;
  readonly #builtInTypes = new Map<number, TypeRow>();

  constructor(database: Database) {
    this.#database = database;
  }

  async table(oid: number): Promise<Table | undefined> {
    const [table] = await this.#database.rows<Omit<Table, 'columns'>>(tableQuery, [oid]);
    if (table === undefined) return undefined;
    const rows = await this.#database.rows<Omit<Column, 'type'> & { typeOid: number; modifier: number }>(columnsQuery, [oid]);
    const columns: Column[] = [];
    for (const { typeOid, modifier, ...column } of rows) columns.push({ ...column, type: await this.type(typeOid, modifier) });
    return { ...table, columns };
  }

  /** Finds a table by its quoted name, using the search path. */
  async tableNamed(quotedName: string): Promise<Table | undefined> {
    const { oid } = await this.#database.row<{ oid: number | null }>('SELECT to_regclass($1)::oid AS oid', [quotedName]);
    return oid === null ? undefined : this.table(oid);
  }

  /** Reads a type by its OID. A type that has been dropped since is treated as text. */
  async type(oid: number, modifier: number): Promise<ColumnType> {
    const row = this.#builtInTypes.get(oid) ?? (await this.#database.rows<TypeRow>(typeQuery, [oid]))[0];
    if (row === undefined) return { name: 'text', sql: 'text', modifier: -1 };
    if (oid < firstUserOid) this.#builtInTypes.set(oid, row);
    if (row.baseOid !== 0) return this.type(row.baseOid, row.baseModifier);
    return {
      name: row.name,
      sql: row.sql,
      modifier,
      ...(row.elementOid !== null && { element: await this.type(row.elementOid, modifier) }),
      ...(row.labels !== null && { labels: row.labels }),
    };
  }
}
