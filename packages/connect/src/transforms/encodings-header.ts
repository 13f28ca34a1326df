// JSON without a schema has the scales and units of a captured row in the header `__millrace.encodings`. A sink's transforms can
// rename or convert those columns, after which the header would be wrong. Transforms do keep schemas up to date. So the header is
// turned into schemas before the transforms, and is written again from the resulting schemas.

import type { Schema } from '../api/records.js';
import type { Transform } from '../api/transform.js';
import { encodingsHeader, encodingsHeaderOf, parseEncodings, wholeKey } from '../connectors/postgres/types/encodings.js';
import { BoundedCache, headerOf, isStruct, textOf } from '../data/values.js';
import { isChangeEvent } from './new-record-state.js';

type Encodings = ReadonlyMap<string, Schema>;

const noEncodings: Encodings = new Map();
const typesByJsonType: Readonly<Record<string, Schema['type']>> = { boolean: 'boolean', number: 'double', bigint: 'int64' };

const schemas = new BoundedCache<string, Schema>();

/**
 * Returns a schema for a key or value, given its encodings header. Values of the same shape share one, because work is cached by
 * its identity.
 */
export function cachedSchemaOf(value: unknown, header: string): Schema | undefined {
  const id = header + shapeOf(value);
  if (!schemas.has(id)) schemas.set(id, inferSchema(value, parseEncodings(header)));
  return schemas.get(id);
}

/** Wraps a sink's transforms, so that the encodings header of their result describes the transformed record. */
export function updatingEncodings(transform: Transform): Transform {
  return (record) => {
    const stored = headerOf(record, encodingsHeader);
    if (!stored || record.valueSchema !== undefined) return transform(record);
    const header = textOf(stored);
    const result = transform({
      ...record,
      keySchema: parseEncodings(header).get(wholeKey) ?? record.keySchema ?? cachedSchemaOf(record.key, header),
      valueSchema: cachedSchemaOf(record.value, header),
    });
    if (result === null) return null;
    const headers = result.headers?.map((each) => (each.key === encodingsHeader ? encodingsHeaderOf(result) : each));
    // The inferred schemas only guess the other columns' types, so the sink must not see them.
    return { ...result, headers, keySchema: record.keySchema && result.keySchema, valueSchema: undefined };
  };
}

/** Returns a text that is equal for values with the same field names and JSON types. */
function shapeOf(value: unknown): string {
  if (!isStruct(value)) return typeof value;
  const names = Object.keys(value);
  return `{${names.map((name) => `${name.length}:${name}${shapeOf(value[name])}`)}}`;
}

/**
 * Infers a Connect schema for JSON that arrived without one: a record key, a table row or a change event. `encodings` comes from
 * the `__millrace.encodings` header, and has the real schemas of the columns whose scale or time unit JSON does not show.
 */
function inferSchema(value: unknown, encodings: Encodings): Schema {
  if (!isStruct(value)) return { type: typesByJsonType[typeof value] ?? 'string', optional: true };
  const schemaOf = (name: string) =>
    isChangeEvent(value)
      ? inferSchema(value[name], name === 'before' || name === 'after' ? encodings : noEncodings)
      : (encodings.get(name) ?? inferSchema(value[name], noEncodings));
  return { type: 'struct', optional: true, fields: Object.keys(value).map((field) => ({ ...schemaOf(field), field })) };
}
