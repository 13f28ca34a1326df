// Maps a Connect schema to Parquet columns, and checks values against it. Every column is nullable, so that files stay compatible when
// a field becomes optional.

import type { SchemaElement } from 'hyparquet-writer';
import type { Schema, SchemaField } from '../../api/records.js';
import { elementOf } from '../../converters/schema-mapping.js';
import { stringifyJson } from '../../data/json.js';
import { requireStruct, typeNameOf } from '../../data/values.js';
import { messageOf } from '../../errors.js';
import { logical } from '../postgres/types/names.js';
import { decimalText, isDecimal } from '../postgres/types/numbers.js';
import { type TimeType, timeTypeOf } from './time-types.js';

/** Returns the value in the form that the Parquet library takes. Throws if the column cannot hold it exactly. */
type Convert = (value: unknown) => unknown;
type ElementType = Omit<SchemaElement, 'name'>;

/** The placeholder schema for schemaless values, which are written as JSON text. */
export const anyJson: Schema = { type: 'string', name: 'millrace.AnyJson' };

/** The most digits that Spark, Trino and DuckDB read as a decimal. */
const precisionMax = 38;
/** Limits the size of a Parquet schema, because a small record schema can expand hugely by reusing named types. */
const elementCountMax = 4_000;
const depthMax = 100;
/** Each element of a collection takes a slot in every column below it, even if it is null. A small record could need gigabytes. */
const slotCountMax = 2_000_000;

const stringType: ElementType = { type: 'BYTE_ARRAY', converted_type: 'UTF8', logical_type: { type: 'STRING' } };

function mismatch(expected: string, value: unknown): never {
  throw new Error(`expected ${expected}, but got ${typeNameOf(value)}`);
}

const ofType = (type: string) => (value: unknown) => (typeof value === type ? value : mismatch(`a ${type}`, value));

function toText(value: unknown): string {
  if (typeof value !== 'string') return mismatch('a string', value);
  if (/\p{Surrogate}/u.test(value)) throw new Error('the string has an unpaired surrogate, which UTF-8 cannot hold');
  return value;
}

function toInt32(value: unknown): number {
  return typeof value === 'number' && (value | 0) === value ? value : mismatch('an integer that fits in 32 bits', value);
}

function toInt64(value: unknown): bigint {
  if (Number.isSafeInteger(value)) return BigInt(value as number);
  return typeof value === 'bigint' && BigInt.asIntN(64, value) === value
    ? value
    : mismatch('an integer that fits in 64 bits', value);
}

/** The JSON parser returns a bigint for a large number without a fraction. */
const toDouble = (value: unknown) => (typeof value === 'bigint' ? Number(value) : ofType('number')(value));

/** Copies the bytes, which may be a view of a whole fetch response. */
const toBytes = (value: unknown) => (value instanceof Uint8Array ? new Uint8Array(value) : mismatch('bytes', value));

const scalars = new Map<string, readonly [ElementType, Convert]>([
  ['boolean', [{ type: 'BOOLEAN' }, ofType('boolean')]],
  ['int8', [{ type: 'INT32' }, toInt32]],
  ['int16', [{ type: 'INT32' }, toInt32]],
  ['int32', [{ type: 'INT32' }, toInt32]],
  ['int64', [{ type: 'INT64' }, toInt64]],
  ['float', [{ type: 'FLOAT' }, toDouble]],
  ['double', [{ type: 'DOUBLE' }, toDouble]],
  ['string', [stringType, toText]],
  ['bytes', [{ type: 'BYTE_ARRAY' }, toBytes]],
]);

/** Whether the schema can become a Parquet group, which must have at least one field. */
export const hasFields = (schema: Schema): boolean =>
  schema.type === 'struct' && !isDecimal(schema) && (schema.fields?.length ?? 0) > 0;

/** The columns of a file, one for each field of a struct. */
export class ParquetColumns {
  /** The schema tree in depth-first order, as Parquet stores it. */
  readonly elements: SchemaElement[] = [];
  readonly names: readonly string[];
  readonly #convertRow: Convert;
  #depth = 0;
  /** The slots that the collections of the current row take. */
  #slotCount = 0;

  constructor(fields: readonly SchemaField[]) {
    this.names = fields.map(({ field }) => field);
    this.#convertRow = this.#struct({ name: 'root' }, fields);
  }

  convert(row: unknown): unknown {
    this.#slotCount = 0;
    return this.#convertRow(row);
  }

  /** Appends the elements of a nullable column. */
  #column(name: string, schema: Schema): Convert {
    if (this.elements.length > elementCountMax) throw new Error(`its schema has more than ${elementCountMax} columns`);
    if (++this.#depth > depthMax) throw new Error(`its schema has more than ${depthMax} levels`);
    const convert = this.#typed({ name, repetition_type: 'OPTIONAL' }, schema);
    this.#depth--;
    return (value) => (value === null || value === undefined ? null : convert(value));
  }

  /** Like `#column`, for the elements of a list or the values of a map. */
  #repeatedColumn(name: string, schema: Schema): Convert {
    const start = this.elements.length;
    const convert = this.#column(name, schema);
    const width = this.elements.length - start;
    return (value) => {
      this.#slotCount += width;
      if (this.#slotCount > slotCountMax) throw new Error(`its arrays and maps hold more than ${slotCountMax} values`);
      return convert(value);
    };
  }

  #typed(element: SchemaElement, schema: Schema): Convert {
    if (hasFields(schema)) return this.#struct(element, schema.fields ?? []);
    if (schema.type === 'array') return this.#list(element, elementOf(schema));
    if (schema.type === 'map' && schema.keys?.type === 'string') return this.#map(element, elementOf(schema));
    const [type, convert] = scalarOf(schema);
    this.elements.push({ ...element, ...type });
    return convert;
  }

  #struct(element: SchemaElement, fields: readonly SchemaField[]): Convert {
    this.elements.push({ ...element, num_children: fields.length });
    const members = new Map(fields.map((member) => [member.field, this.#column(member.field, member)]));
    if (members.size < fields.length || fields.some(({ field }) => typeof field !== 'string'))
      throw new Error('its schema has a field without a name of its own');
    return (value) => {
      const struct = requireStruct(value);
      const unknown = Object.keys(struct).find((name) => !members.has(name) && struct[name] !== null);
      if (unknown !== undefined)
        throw new Error(`the field ${unknown} is not in the schema, so it has no column; add it there, or set format.class=json`);
      // Without a prototype, names such as __proto__ are ordinary properties.
      const row = Object.create(null);
      for (const [name, convert] of members) {
        try {
          row[name] = convert(Object.hasOwn(struct, name) ? struct[name] : null);
        } catch (error) {
          throw new Error(`${name}: ${messageOf(error)}`);
        }
      }
      return row;
    };
  }

  #list(element: SchemaElement, items: Schema): Convert {
    this.elements.push(
      { ...element, converted_type: 'LIST', num_children: 1 },
      { name: 'list', repetition_type: 'REPEATED', num_children: 1 },
    );
    const convert = this.#repeatedColumn('element', items);
    return (value) => (Array.isArray(value) ? value.map(convert) : mismatch('an array', value));
  }

  #map(element: SchemaElement, values: Schema): Convert {
    this.elements.push(
      { ...element, converted_type: 'MAP', num_children: 1 },
      { name: 'key_value', repetition_type: 'REPEATED', num_children: 2 },
      { name: 'key', repetition_type: 'REQUIRED', ...stringType },
    );
    const convert = this.#repeatedColumn('value', values);
    return (map) => Object.entries(requireStruct(map)).map(([key, value]) => ({ key: toText(key), value: convert(value) }));
  }
}

/**
 * Returns the Parquet type and the value converter for a scalar schema. A schema without a Parquet equivalent becomes a string column
 * that holds JSON text. Parquet's own JSON type is not used, because hyparquet-writer rounds large integers in it.
 */
function scalarOf(schema: Schema): readonly [ElementType, Convert] {
  if (isDecimal(schema)) return decimalOf(schema);
  const scalar = schema.name === anyJson.name ? undefined : scalars.get(schema.type);
  if (scalar === undefined) return [stringType, stringifyJson];
  const timeType = timeTypeOf(schema);
  return timeType === undefined ? scalar : [{ ...scalar[0], ...annotationOf(timeType) }, scalar[1]];
}

function annotationOf({ kind, unit = 'MILLIS', isAdjustedToUTC }: TimeType): ElementType {
  if (kind === 'DATE') return { converted_type: 'DATE', logical_type: { type: 'DATE' } };
  return { logical_type: { type: kind, unit, isAdjustedToUTC } };
}

/** A decimal without a fixed scale from 0 to its precision is written as text. */
function decimalOf(schema: Schema): readonly [ElementType, Convert] {
  const scale = Number(schema.parameters?.['scale']);
  const precision = Math.min(Number(schema.parameters?.['connect.decimal.precision'] ?? precisionMax), precisionMax);
  const isFixed = schema.name === logical.decimal && Number.isInteger(scale) && Number.isInteger(precision);
  if (!isFixed || scale < 0 || precision < Math.max(scale, 1)) return [stringType, (value) => decimalText(value, schema)];
  const limit = 10n ** BigInt(precision);
  const type: ElementType = {
    ...(precision <= 18 ? { type: 'INT64' } : { type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16 }),
    converted_type: 'DECIMAL',
    logical_type: { type: 'DECIMAL', precision, scale },
    precision,
    scale,
  };
  const toUnscaled = (value: unknown) => {
    const unscaled = BigInt(decimalText(value, schema).replace('.', ''));
    if (unscaled >= limit || unscaled <= -limit) throw new Error(`the decimal has more than ${precision} digits`);
    return unscaled;
  };
  return [type, toUnscaled];
}
