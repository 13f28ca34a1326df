// The format of one table's change events in the PostgreSQL source: its topic, the schemas of its keys and values, and the JSON
// of its rows. A `TableFormat` is built when the replication stream or a snapshot describes a table, and events.ts uses it for
// every row. A "placeholder" stands for a large (TOAST) value that an update left unchanged, which PostgreSQL does not log.

import type { ConnectorContext } from '../../../api/connector.js';
import type { Schema, SchemaField, SchemaType } from '../../../api/records.js';
import { type Column, displayName, type TableName } from '../catalog.js';
import { type Mapping, mappingOf, zeroValueOf } from '../types/mapping.js';
import { logical, nullColumnsParameter } from '../types/names.js';
import { placeholderOf } from '../types/placeholder.js';
import { type SourceConfig, selectsColumn } from './config.js';
import type { Row } from './pgoutput.js';

// The schema of Debezium's change events. events.ts writes the fields in the same order.

const required = (field: string, type: SchemaType): SchemaField => ({ field, type, optional: false });
const optional = (field: string, type: SchemaType): SchemaField => ({ field, type, optional: true });

const source: SchemaField = {
  ...required('source', 'struct'),
  name: 'io.debezium.connector.postgresql.Source',
  version: 1,
  fields: [
    required('version', 'string'),
    required('connector', 'string'),
    required('name', 'string'),
    required('ts_ms', 'int64'),
    {
      ...optional('snapshot', 'string'),
      name: logical.enum,
      version: 1,
      parameters: { allowed: 'true,first,first_in_data_collection,last_in_data_collection,last,false,incremental' },
      default: 'false',
    },
    required('db', 'string'),
    optional('sequence', 'string'),
    optional('ts_us', 'int64'),
    optional('ts_ns', 'int64'),
    required('schema', 'string'),
    required('table', 'string'),
    optional('txId', 'int64'),
    optional('lsn', 'int64'),
    optional('xmin', 'int64'),
    optional('origin', 'string'),
    optional('origin_lsn', 'int64'),
  ],
};

const transaction: SchemaField = {
  ...optional('transaction', 'struct'),
  name: 'event.block',
  version: 1,
  fields: [required('id', 'string'), required('total_order', 'int64'), required('data_collection_order', 'int64')],
};

function envelopeSchema(topic: string, columns: readonly SchemaField[], nullColumns: readonly string[]): Schema {
  const row = { name: `${topic}.Value`, fields: columns, parameters: { [nullColumnsParameter]: JSON.stringify(nullColumns) } };
  const rows = ['before', 'after'].map((field) => ({ ...optional(field, 'struct'), ...row }));
  const times = ['ts_ms', 'ts_us', 'ts_ns'].map((field) => optional(field, 'int64'));
  const fields = [...rows, source, transaction, required('op', 'string'), ...times];
  return { type: 'struct', optional: false, name: `${topic}.Envelope`, version: 2, fields };
}

/** A table's definition at the time when some rows were written. The columns are in the order of those rows' values. */
export interface TableLayout extends TableName {
  readonly oid: number;
  readonly columns: readonly Pick<Column, 'name' | 'type' | 'isNotNull' | 'hasDefault'>[];
  /** The columns that were added during the capture and were then null in all rows. */
  readonly nullColumns?: readonly string[];
  readonly key: readonly string[];
}

interface FieldFormat {
  /** The index of the value in a row. */
  readonly index: number;
  readonly schema: SchemaField;
  /** The JSON before the value, such as `,"name":`. */
  readonly prefix: string;
  readonly toJson: Mapping['toJson'];
  readonly nullJson: string;
  readonly placeholderJson: string;
}

/** Column values that do not fit their Connect schema, such as a decimal NaN. `text` is the value as PostgreSQL sent it. */
export type Unconverted = { readonly field: string; readonly text: string; readonly problem: string }[];

type Context = Pick<ConnectorContext<SourceConfig>, 'config' | 'log'>;

export function topicOf(config: SourceConfig, table: TableName): string {
  return `${config['topic.prefix']}.${displayName(table)}`.replace(/[^\w.-]/g, '_');
}

function fieldNameOf(config: SourceConfig, column: string): string {
  return config['field.name.adjustment.mode'] === 'avro' ? column.replace(/\W|^(?=\d)/g, '_') : column;
}

/** Writes the rows of one table as JSON. Everything that does not depend on the values is computed once. */
export class TableFormat {
  readonly layout: TableLayout;
  readonly topic: string;
  readonly keySchema: Schema | undefined;
  readonly valueSchema: Schema;
  /** The `schema` and `table` members of an event's `source`. */
  readonly nameJson: string;
  readonly #context: Context;
  readonly #keyFields: readonly FieldFormat[];
  readonly #valueFields: readonly FieldFormat[];
  readonly #warnedColumns = new Set<string>();

  constructor(layout: TableLayout, context: Context) {
    this.layout = layout;
    this.#context = context;
    this.topic = topicOf(context.config, layout);
    this.nameJson = JSON.stringify({ schema: layout.schema, table: layout.name }).slice(1, -1);
    const keyColumns = layout.key.flatMap((name) => layout.columns.filter((column) => column.name === name));
    this.#keyFields = keyColumns.length === layout.key.length ? this.#fieldsOf(keyColumns) : [];
    this.#valueFields = this.#fieldsOf(layout.columns.filter(({ name }) => selectsColumn(context.config, layout, name)));
    const fields = this.#keyFields.map((field) => field.schema);
    this.keySchema = fields.length === 0 ? undefined : { type: 'struct', optional: false, name: `${this.topic}.Key`, fields };
    this.valueSchema = envelopeSchema(
      this.topic,
      this.#valueFields.map((field) => field.schema),
      layout.columns
        .filter(({ name }) => layout.nullColumns?.includes(name))
        .map(({ name }) => fieldNameOf(context.config, name)),
    );
  }

  keyOf(row: Row): string[] {
    return this.#keyFields.map(({ index }) => row[index] ?? '');
  }

  isKeyChanged(before: Row, after: Row): boolean {
    return this.#keyFields.some(({ index }) => before[index] !== after[index]);
  }

  /**
   * Returns a row's key as JSON. A value that does not fit the key's schema is added to `unconverted`, even in the mode `warn`.
   * Writing a replacement such as 0 instead could give the key of another row.
   */
  keyJson(row: Row, unconverted: Unconverted): string {
    return this.#json(this.#keyFields, row, unconverted);
  }

  /**
   * Returns a row as JSON. A value that does not fit is added to `unconverted`, or only logged if that is undefined or the mode
   * is `warn`.
   */
  rowJson(row: Row | undefined, unconverted: Unconverted | undefined): string {
    const isTolerant = this.#context.config['event.converting.failure.handling.mode'] === 'warn';
    return row === undefined ? 'null' : this.#json(this.#valueFields, row, isTolerant ? undefined : unconverted);
  }

  /**
   * Returns a format whose schema allows the nulls in a row. NOT NULL is read from the current catalog, and a change in the WAL
   * can be older than the constraint.
   */
  allowingNullsOf(row: Row): TableFormat {
    const { columns } = this.layout;
    if (!row.includes(null) || !columns.some((column, index) => column.isNotNull && row[index] === null)) return this;
    const relaxed = columns.map((column, index) => (row[index] === null ? { ...column, isNotNull: false } : column));
    return new TableFormat({ ...this.layout, columns: relaxed }, this.#context);
  }

  #fieldsOf(columns: TableLayout['columns']): FieldFormat[] {
    const names = new Set<string>();
    return columns.map((column, rank) => {
      const name = fieldNameOf(this.#context.config, column.name);
      if (names.has(name))
        throw new Error(`two columns of ${displayName(this.layout)} would become the field ${name}. Exclude one of them`);
      names.add(name);
      const mapping = mappingOf(column.type, this.#context.config);
      // A column with a default is optional, so that adding one is a compatible change for the schema registry.
      const isRequired = column.isNotNull && (!column.hasDefault || this.layout.key.includes(column.name));
      const schema = { ...mapping.schema, optional: !isRequired, field: name };
      return {
        index: this.layout.columns.indexOf(column),
        schema,
        prefix: [rank === 0 ? '' : ',', JSON.stringify(name), ':'].join(''),
        toJson: mapping.toJson,
        nullJson: JSON.stringify(zeroValueOf(schema)),
        placeholderJson: JSON.stringify(placeholderOf(schema, column.type)),
      };
    });
  }

  #json(fields: readonly FieldFormat[], row: Row, unconverted: Unconverted | undefined): string {
    let json = '{';
    for (const field of fields) {
      const value = row[field.index];
      json += field.prefix;
      if (value === null) json += field.nullJson;
      else if (value === undefined) json += field.placeholderJson;
      else json += field.toJson(value) ?? this.#replacementFor(field, value, unconverted);
    }
    return `${json}}`;
  }

  #replacementFor({ schema, nullJson }: FieldFormat, text: string, unconverted: Unconverted | undefined): string {
    const column = `${displayName(this.layout)}.${schema.field}`;
    const array = 'an array with several dimensions, a lower bound other than 1, ';
    const problem = `${column} holds ${schema.type === 'array' ? array : ''}NaN or an infinity, which its schema cannot express`;
    const advice = 'Exclude the column, or for NaN and infinities set decimal.handling.mode or interval.handling.mode to string';
    if (unconverted !== undefined) {
      const isInKey = this.#keyFields.some((each) => each.schema.field === schema.field);
      const replacing = isInKey ? '' : `. To write ${nullJson} instead, set event.converting.failure.handling.mode=warn`;
      unconverted.push({ field: schema.field, text, problem: `${problem}. ${advice}${replacing}` });
    } else if (!this.#warnedColumns.has(column)) {
      this.#context.log.warn(`${problem}; it is written as ${nullJson}. ${advice}`);
      this.#warnedColumns.add(column);
    }
    return nullJson;
  }
}
