// Debezium's ExtractNewRecordState: replaces a change event with the row that it describes.

import { field } from '../api/config.js';
import type { Schema, SchemaField } from '../api/records.js';
import { defineTransform } from '../api/transform.js';
import { displayText } from '../data/json.js';
import { fieldOf, isStruct, perSchema, requireStruct, type Struct } from '../data/values.js';
import { withAddedFields } from './data-transform.js';

const envelopeFields = ['op', 'ts_ms', 'ts_us', 'ts_ns'];
const rowOperations: readonly unknown[] = ['c', 'r', 'u', 'd'];
const deletedField: SchemaField = { field: '__deleted', type: 'string', optional: true };

/** A field of the envelope that is copied to the row or to a header. */
interface Addition {
  readonly name: string;
  readonly path: readonly string[];
}

/** Parses `op`, `table`, `source.ts_ms` or `op:new_name`. */
function parseAddition(item: string, prefix: string): Addition {
  const [source = '', name = source.replace('.', '_')] = item.split(':');
  const path = source.includes('.') || envelopeFields.includes(source) ? source.split('.') : ['source', source];
  return { name: prefix + name, path };
}

function valueAt(envelope: Struct, { path }: Addition): unknown {
  return path.reduce<unknown>((value, name) => (isStruct(value) ? value[name] : null), envelope) ?? null;
}

function schemaAt(envelope: Schema, { name, path }: Addition): SchemaField {
  return { type: 'string', ...path.reduce<Schema | undefined>(fieldOf, envelope), field: name, optional: true };
}

export function isChangeEvent(value: unknown): value is Struct {
  return isStruct(value) && 'op' in value && 'source' in value;
}

export const extractNewRecordState = defineTransform({
  name: 'ExtractNewRecordState',
  aliases: ['io.debezium.transforms.ExtractNewRecordState'],
  config: {
    'delete.tombstone.handling.mode': field.choice(
      'What a deletion becomes: a tombstone, nothing, or the old row with __deleted.',
      ['tombstone', 'delete-to-tombstone', 'drop', 'rewrite', 'rewrite-with-tombstone'],
      { default: 'tombstone' },
    ),
    'add.fields': field.list('Fields of the event to add to the row, such as op,table,source.ts_ms.', { default: [] }),
    'add.fields.prefix': field.string('The prefix of their names.', { default: '__' }),
    'add.headers': field.list('Fields of the event to add as headers.', { default: [] }),
    'add.headers.prefix': field.string('The prefix of their names.', { default: '__' }),
  },
  create(config) {
    const mode = config['delete.tombstone.handling.mode'];
    const isRewrite = mode.startsWith('rewrite');
    const addedFields = config['add.fields'].map((item) => parseAddition(item, config['add.fields.prefix']));
    const addedHeaders = config['add.headers'].map((item) => parseAddition(item, config['add.headers.prefix']));
    const rowSchemaOf = perSchema((envelope) => {
      const row = fieldOf(envelope, 'after');
      return (
        row &&
        withAddedFields(row, [
          ...addedFields.map((addition) => schemaAt(envelope, addition)),
          ...(isRewrite ? [deletedField] : []),
        ])
      );
    });
    const rowOf = (envelope: Struct, isDelete: boolean) => {
      const row = { ...requireStruct(isDelete ? (envelope['before'] ?? {}) : envelope['after']) };
      for (const addition of addedFields) row[addition.name] = valueAt(envelope, addition);
      if (isRewrite) row[deletedField.field] = String(isDelete);
      return row;
    };
    return (record) => {
      const envelope = record.value;
      if (envelope === null) return mode === 'rewrite-with-tombstone' ? record : null;
      if (!isChangeEvent(envelope)) return record;
      const isDelete = envelope['op'] === 'd';
      if (!rowOperations.includes(envelope['op']) || (isDelete && mode === 'drop')) return null;
      const added = addedHeaders.map((addition) => ({ key: addition.name, value: displayText(valueAt(envelope, addition)) }));
      const headers = [...(record.headers ?? []), ...added];
      if (isDelete && !isRewrite) return { ...record, headers, value: null, valueSchema: undefined };
      return {
        ...record,
        headers,
        value: rowOf(envelope, isDelete),
        valueSchema: record.valueSchema && rowSchemaOf(record.valueSchema),
      };
    };
  },
});
