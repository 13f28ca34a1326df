// The schema of Debezium's change events. events.ts writes the fields in the same order.

import type { Schema, SchemaField, SchemaType } from '../../../api/records.js';
import { logical, nullColumnsParameter } from '../types/names.js';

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

export function envelopeSchema(topic: string, columns: readonly SchemaField[], nullColumns: readonly string[]): Schema {
  const row = { name: `${topic}.Value`, fields: columns, parameters: { [nullColumnsParameter]: JSON.stringify(nullColumns) } };
  const rows = ['before', 'after'].map((field) => ({ ...optional(field, 'struct'), ...row }));
  const times = ['ts_ms', 'ts_us', 'ts_ns'].map((field) => optional(field, 'int64'));
  const fields = [...rows, source, transaction, required('op', 'string'), ...times];
  return { type: 'struct', optional: false, name: `${topic}.Envelope`, version: 2, fields };
}
