import type { Schema } from '../../../api/records.js';
import { type Column, displayName, sqlName, type Table } from '../catalog.js';
import { mappingOf } from '../types/mapping.js';
import { BadRecordError } from './bad-record.js';
import type { SinkConfig } from './config.js';

export interface TargetColumn extends Column {
  /** For Debezium's own change events without a schema: the schema that a source column of the same type has. */
  readonly assumedSchema: Schema;
}

/** A table that the sink writes. */
export class Target {
  readonly name: string;
  readonly sqlName: string;
  readonly hasTriggers: boolean;
  readonly referencesItself: boolean;
  readonly key: readonly string[];
  readonly columns: ReadonlyMap<string, TargetColumn>;

  constructor(table: Table, config: SinkConfig) {
    this.name = displayName(table);
    this.sqlName = sqlName(table);
    this.hasTriggers = table.hasTriggers;
    this.referencesItself = table.referencesItself;
    this.key = config['primary.key.fields'].length > 0 ? config['primary.key.fields'] : table.key;
    this.columns = new Map(
      table.columns.map((column) => [column.name, { ...column, assumedSchema: mappingOf(column.type, config).schema }]),
    );
    const unknown = this.key.find((name) => !this.columns.has(name));
    if (unknown !== undefined) throw new Error(`primary.key.fields names ${unknown}, which is not a column of ${this.name}`);
  }

  column(name: string): TargetColumn {
    const column = this.columns.get(name);
    if (column === undefined) throw new BadRecordError(`${this.name} has no column ${name}`);
    return column;
  }
}
