// Prepares captured changes for files, from which a query can then rebuild the table (docs/connect/s3.md). Each row gets two
// columns:
//
// - `__offset` orders the changes. Their LSNs do not: a snapshot has one LSN, and a transaction that commits after it can have
//   lower ones.
// - `__unchanged` names the large columns that an update left out. They are null instead of holding Debezium's placeholder.

import type { Schema, SchemaField, SinkRecord } from '../../api/records.js';
import { fieldOf, headerOf, isStruct, perSchema, type Struct, textOf } from '../../data/values.js';
import { withAddedFields } from '../../transforms/data-transform.js';
import { cachedSchemaOf } from '../../transforms/encodings-header.js';
import { isChangeEvent } from '../../transforms/new-record-state.js';
import { encodingsHeader } from '../postgres/types/encodings.js';
import { keyHeaders, nullColumnsParameter, truncateHeader } from '../postgres/types/names.js';
import { isPlaceholder } from '../postgres/types/placeholder.js';
import type { S3SinkConfig } from './config.js';

const addedFields: readonly SchemaField[] = [
  { field: '__offset', type: 'int64' },
  { field: '__unchanged', type: 'array', items: { type: 'string' } },
];

const extendedSchemaOf = perSchema((schema: Schema) => withAddedFields(schema, addedFields));

/** Whether a record is a change event, or a row that a transform has made of one. */
function isCaptured(record: SinkRecord, value: Struct): boolean {
  const { valueSchema } = record;
  return (
    valueSchema?.parameters?.[nullColumnsParameter] !== undefined ||
    (isChangeEvent(value) && 'after' in value) ||
    (valueSchema?.name?.endsWith('.Envelope') === true && fieldOf(valueSchema, 'op') !== undefined) ||
    (typeof value['__deleted'] === 'string' && '__op' in value) ||
    headerOf(record, encodingsHeader) !== undefined
  );
}

/**
 * Throws if the files could not give a correct copy of a captured table. That fails the task, because no single record is to
 * blame.
 */
export function requireUsableChange(record: SinkRecord, config: S3SinkConfig, partitionCount: number): void {
  const { topic } = record.origin;
  if (partitionCount > 1 && headerOf(record, truncateHeader) !== undefined)
    throw new Error(
      `a truncate event in ${topic} cannot be ordered against the topic's other partitions. ` +
        `Use a topic with one partition, or drop the records that have the header ${truncateHeader} with the Filter transform`,
    );
  const { key, value } = record;
  if (key === null && isStruct(value) && value['__op'] === 'u' && isCaptured(record, value))
    throw new Error(
      `an unwrapped update in ${topic} has no key, so it does not say which row it replaces. ` +
        'Name the columns that identify a row with the ValueToKey transform, or write the whole events',
    );
  const needsSchema = config['format.class'] === 'parquet' && config.content === 'value' && record.value !== null;
  if (needsSchema && record.valueSchema === undefined && headerOf(record, encodingsHeader) !== undefined)
    throw new Error(
      `the captured rows in ${topic} have no schema, from which the types of the columns would come. ` +
        'Capture the table with key.converter=avro and value.converter=avro, or set format.class=json',
    );
}

/** Returns a captured change with the added columns, and any other record as it is. */
export function withChangeColumns(record: SinkRecord, config: S3SinkConfig): SinkRecord {
  const { value, origin } = record;
  if (!isStruct(value) || !isCaptured(record, value)) return record;
  const taken = addedFields.find(({ field }) => field in value && value[field] !== origin.offset);
  if (taken !== undefined) throw new Error(`it already has a field ${taken.field}; rename that with the ReplaceField transform`);
  const isEnvelope = isChangeEvent(value) && isStruct(value['after']);
  const op = value[isEnvelope ? 'op' : '__op'];
  const isComplete = op === 'r' || (op === 'c' && headerOf(record, keyHeaders.oldKey) === undefined);
  const row = { ...(isEnvelope ? (value['after'] as Struct) : value) };
  const unchanged = isComplete ? [] : Object.keys(row).filter((name) => isPlaceholder(row[name]));
  for (const name of unchanged) row[name] = null;
  // JSON lines need only the scales of decimals, which a record without a schema has in a header.
  const encodings = config['format.class'] === 'json' ? headerOf(record, encodingsHeader) : undefined;
  const schema = record.valueSchema ?? (encodings === undefined ? undefined : cachedSchemaOf(value, textOf(encodings)));
  return {
    ...record,
    value: { ...(isEnvelope ? { ...value, after: row } : row), __offset: origin.offset, __unchanged: unchanged },
    valueSchema: schema && extendedSchemaOf(schema),
  };
}
