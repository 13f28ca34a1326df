// The SQL with which the PostgreSQL source reads one table's existing rows. snapshot-copier.ts uses `scan`. When an interrupted
// snapshot resumes, task.ts uses `areAtOrBefore` and `find` to update the rows that were already delivered.

import type { ConnectorContext } from '../../../api/connector.js';
import { type Column, sqlName, type Table } from '../catalog.js';
import { type Database, quoteName } from '../database.js';
import type { SourceConfig } from './config.js';
import type { Row } from './pgoutput.js';
import type { TableProgress } from './progress.js';
import type { ListedTable } from './publication.js';
import { StreamingQuery } from './streaming-query.js';
import { TableFormat } from './table-format.js';

class RowQuery extends StreamingQuery<Row> {
  handleDataRow({ fields, length }: { readonly fields: Row; readonly length: number }): void {
    this.push(fields, length);
  }
}

const listOf = (columns: readonly Column[]) => columns.map((column) => quoteName(column.name)).join(', ');

/** Reads one table within a snapshot. Only the server compares keys, because their order depends on types and collations. */
export class SnapshotTable {
  readonly format: TableFormat;
  readonly estimatedRows: number;
  /** The names and types of the key columns, which define the order of the scan. It is empty for a table without a key. */
  readonly order: string;
  readonly #database: Database;
  readonly #key: readonly Column[];
  readonly #select: string;

  constructor(database: Database, table: Table, listed: ListedTable, context: ConnectorContext<SourceConfig>) {
    // The snapshot has the same columns and rows as the stream.
    const columns = table.columns.filter(({ name }) => listed.publishedColumns.includes(name));
    const from = `${table.isPartitioned ? '' : 'ONLY '}${sqlName(table)}`;
    this.#select = `SELECT ${listOf(columns)} FROM ${from} WHERE (${listed.rowFilter ?? 'true'})`;
    this.#database = database;
    this.format = new TableFormat({ ...table, columns }, context);
    this.estimatedRows = listed.estimatedRows;
    const key = this.format.keySchema === undefined ? [] : table.key;
    this.#key = key.flatMap((name) => columns.filter((column) => column.name === name));
    this.order = this.#key.map((column) => `${column.name} ${column.declaration}`).join(', ');
  }

  canResume(progress: TableProgress): boolean {
    return this.order !== '' && progress.order === this.order;
  }

  /** Reads the rows after `lastKey` in key order, or all rows if it is empty. */
  scan(lastKey: readonly string[]): StreamingQuery<Row> {
    const after = lastKey.length === 0 ? '' : ` AND (${listOf(this.#key)}) > ${this.#literalOf(lastKey)}`;
    const order = this.#key.length === 0 ? '' : ` ORDER BY ${listOf(this.#key)}`;
    return this.#database.client.query(new RowQuery(this.#database, this.#select + after + order));
  }

  /** Returns the values of a row in text format, by column name. */
  async find(key: readonly string[]): Promise<Readonly<Record<string, string | null>> | undefined> {
    const text = `${this.#select} AND (${listOf(this.#key)}) = ${this.#literalOf(key)}`;
    return (await this.#database.client.query({ text, types: { getTypeParser: () => String } })).rows[0];
  }

  /** Tells for each key whether it sorts at or before `lastKey`. */
  async areAtOrBefore(keys: readonly (readonly string[])[], lastKey: readonly string[]): Promise<boolean[]> {
    const typed = this.#key.map((column, index) => `(key ->> ${index})::${column.declaration}`);
    const sql = `
      SELECT (${typed.join(', ')}) <= ${this.#literalOf(lastKey)} AS result
      FROM jsonb_array_elements($1) WITH ORDINALITY AS keys(key, rank) ORDER BY rank`;
    return (await this.#database.rows<{ result: boolean }>(sql, [JSON.stringify(keys)])).map((row) => row.result);
  }

  #literalOf(key: readonly string[]): string {
    const { client } = this.#database;
    return `(${this.#key.map((column, index) => `${client.escapeLiteral(key[index] ?? '')}::${column.declaration}`).join(', ')})`;
  }
}
