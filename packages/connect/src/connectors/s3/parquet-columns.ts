// Maps a Connect schema to Parquet columns, and checks values against it. Every column is nullable, so that files stay compatible
// when a field becomes optional.

import type { SchemaElement } from 'hyparquet-writer';
import type { Schema, SchemaField } from '../../api/records.js';
import { elementOf, unsignedInt64 } from '../../converters/schema-mapping.js';
import { stringifyJson } from '../../data/json.js';
import { isNumeric, requireStruct, typeNameOf } from '../../data/values.js';
import { messageOf } from '../../errors.js';
import { logical } from '../postgres/types/names.js';
import { decimalText, isDecimal, significantScale } from '../postgres/types/numbers.js';
import { storedCount, type TimeType, timeTypeOf, zonedTimestampToMicros } from './time-types.js';
import { wrappedScalarOf } from './well-known-types.js';

/** Returns the value in the form that the Parquet library takes. Throws if the column cannot hold it exactly. */
type Convert = (value: unknown) => unknown;
type ElementType = Omit<SchemaElement, 'name'>;

/** The placeholder schema for schemaless values, which are written as JSON text. */
export const anyJson: Schema = { type: 'string', name: 'millrace.AnyJson' };

/** The highest precision that Spark, Trino and DuckDB support for a decimal. */
const precisionMax = 38;
/** The scale for decimals whose own scale varies. PostgreSQL gives a quotient such as 1.0 / 3 this many digits. */
const variableScale = 20;
/** The most elements in a Parquet schema. A small record schema can expand to millions of them by reusing named types. */
const elementCountMax = 4_000;
const depthMax = 100;
/**
 * The most column entries, or slots, that the arrays and maps of one record may need. Parquet stores an entry in every nested
 * column for each element, even a null one, so a small record could otherwise need gigabytes.
 */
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

/** Returns a converter for signed integers of at most 32 bits. */
const toSmallInteger = (bits: number) => (value: unknown) =>
  typeof value === 'number' && (value << (32 - bits)) >> (32 - bits) === value
    ? value
    : mismatch(`an integer that fits in ${bits} bits`, value);

const toInt32 = toSmallInteger(32);

function toBigInt(value: unknown): bigint {
  if (Number.isSafeInteger(value)) return BigInt(value as number);
  return typeof value === 'bigint' ? value : mismatch('an integer', value);
}

/** Returns a converter for signed or unsigned 64-bit integers, given `BigInt.asIntN` or `BigInt.asUintN`. */
const to64Bits = (wrap: typeof BigInt.asIntN) => (value: unknown) => {
  const integer = toBigInt(value);
  if (wrap(64, integer) !== integer) throw new Error(`the integer ${integer} does not fit in its column of 64 bits`);
  return integer;
};

/** Also accepts the forms in which the JSON parser returns a number with many digits. */
const toDouble = (value: unknown) => Number(isNumeric(value) ? value : ofType('number')(value));

function toFloat(value: unknown): number {
  const number = toDouble(value);
  if (Number.isFinite(number) && !Number.isFinite(Math.fround(number))) throw new Error(`${number} is too large for a float`);
  return number;
}

/** Copies the bytes. They may be a view of a fetch response, which the buffered row would otherwise keep in memory. */
const toBytes = (value: unknown) => (value instanceof Uint8Array ? new Uint8Array(value) : mismatch('bytes', value));

const scalars = new Map<string, readonly [ElementType, Convert]>([
  ['boolean', [{ type: 'BOOLEAN' }, ofType('boolean')]],
  ['int8', [{ type: 'INT32', converted_type: 'INT_8' }, toSmallInteger(8)]],
  ['int16', [{ type: 'INT32', converted_type: 'INT_16' }, toSmallInteger(16)]],
  ['int32', [{ type: 'INT32' }, toInt32]],
  ['int64', [{ type: 'INT64' }, to64Bits(BigInt.asIntN)]],
  ['float', [{ type: 'FLOAT' }, toFloat]],
  ['double', [{ type: 'DOUBLE' }, toDouble]],
  ['string', [stringType, toText]],
  ['bytes', [{ type: 'BYTE_ARRAY' }, toBytes]],
]);

/**
 * Returns a converter that makes the empty string null. That is not a valid UUID or timestamp, but the MaskField transform writes
 * it, and so does a delete event for a required UUID.
 */
const unlessEmpty = (convert: Convert) => (value: unknown) => (value === '' ? null : convert(value));

const toUuid = (value: unknown) =>
  /^[\da-f]{8}(-[\da-f]{4}){4}[\da-f]{8}$/i.test(toText(value)) ? value : mismatch('a UUID', value);

/** Debezium's logical types that are strings in a record, and have a type of their own in Parquet. */
const typedStrings = new Map<string | undefined, readonly [ElementType, Convert]>([
  [
    logical.zonedTimestamp,
    [
      { type: 'INT64', logical_type: { type: 'TIMESTAMP', unit: 'MICROS', isAdjustedToUTC: true } },
      unlessEmpty((value) => zonedTimestampToMicros(toText(value))),
    ],
  ],
  [logical.uuid, [{ type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16, logical_type: { type: 'UUID' } }, unlessEmpty(toUuid)]],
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
  /** The slots that the arrays and maps of the current row need so far (see `slotCountMax`). */
  #slotCount = 0;

  constructor(fields: readonly SchemaField[]) {
    this.names = fields.map(({ field }) => field);
    this.#convertRow = this.#struct({ name: 'root' }, fields);
  }

  /** Returns a record's value as a row for the Parquet library. Throws if a field does not fit its column. */
  convert(row: unknown): unknown {
    this.#slotCount = 0;
    return this.#convertRow(row);
  }

  /** Adds a nullable column to `elements`, and returns the converter for its values. */
  #column(name: string, schema: Schema): Convert {
    if (this.elements.length > elementCountMax) throw new Error(`its schema has more than ${elementCountMax} columns`);
    if (++this.#depth > depthMax) throw new Error(`its schema has more than ${depthMax} levels`);
    const convert = this.#typed({ name, repetition_type: 'OPTIONAL' }, schema);
    this.#depth--;
    return (value) => (value === null || value === undefined ? null : convert(value));
  }

  /** Adds the column for the elements of a list or the values of a map. Its converter also counts the row's slots. */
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

  /** Completes an element with the Parquet type for `schema`, and adds it. The converter that it returns does not accept null. */
  #typed(element: SchemaElement, schema: Schema): Convert {
    const wrapped = wrappedScalarOf(schema);
    if (wrapped !== undefined) {
      const convert = this.#typed(element, wrapped.schema);
      return (message) => convert(wrapped.unwrap(message));
    }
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
      throw new Error('its schema has a field whose name is missing or repeated');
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
 * Returns the Parquet type and the value converter for a scalar schema. A schema without a Parquet equivalent becomes a string
 * column that holds JSON text. Parquet's own JSON type is not used, because hyparquet-writer rounds large integers in it.
 */
function scalarOf(schema: Schema): readonly [ElementType, Convert] {
  if (isDecimal(schema)) return decimalOf(schema);
  const typed = schema.type === 'string' ? typedStrings.get(schema.name) : undefined;
  if (typed !== undefined) return typed;
  const scalar = schema.name === anyJson.name ? undefined : scalars.get(schema.type);
  if (scalar === undefined) return [stringType, stringifyJson];
  if (schema.name === unsignedInt64 && schema.type === 'int64')
    return [{ type: 'INT64', converted_type: 'UINT_64' }, to64Bits(BigInt.asUintN)];
  const timeType = timeTypeOf(schema);
  if (timeType === undefined) return scalar;
  const toCount = timeType.type === 'int32' ? toInt32 : toBigInt;
  return [{ ...scalar[0], ...annotationOf(timeType) }, (value) => storedCount(toCount(value), timeType)];
}

function annotationOf({ kind, unit = 'MILLIS', isAdjustedToUTC }: TimeType): ElementType {
  if (kind === 'DATE') return { converted_type: 'DATE', logical_type: { type: 'DATE' } };
  return { logical_type: { type: kind, unit, isAdjustedToUTC } };
}

/**
 * Returns the Parquet type and the converter for a decimal. It is a string only if its scale exceeds what query engines support.
 * All files have the same scale for a decimal whose own scale varies, because an engine that combines different scales may round.
 */
function decimalOf(schema: Schema): readonly [ElementType, Convert] {
  const declaredScale = schema.name === logical.decimal ? Number(schema.parameters?.['scale']) : variableScale;
  const declaredPrecision = Number(schema.parameters?.['connect.decimal.precision'] ?? precisionMax);
  // Parquet needs a scale from 0 to the precision, which PostgreSQL does not.
  const scale = Math.max(declaredScale, 0);
  const precision = Math.min(Math.max(declaredPrecision + scale - declaredScale, scale, 1), precisionMax);
  if (!Number.isInteger(scale) || !Number.isInteger(precision) || scale > precision)
    return [stringType, (value) => decimalText(value, schema)];
  const limit = 10n ** BigInt(precision);
  const type: ElementType = {
    ...(precision <= 18 ? { type: 'INT64' } : { type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16 }),
    converted_type: 'DECIMAL',
    logical_type: { type: 'DECIMAL', precision, scale },
    precision,
    scale,
  };
  const toUnscaled = (value: unknown) => {
    const text = decimalText(value, schema);
    const [whole, fraction = ''] = text.split('.');
    const unscaled = BigInt(whole + fraction.slice(0, scale).padEnd(scale, '0'));
    if (significantScale(text) <= scale && unscaled < limit && unscaled > -limit) return unscaled;
    throw new Error(
      `the decimal has more than ${precision - scale} digits before the point or ${scale} after it; ` +
        'to keep them all, make the field a string with the Cast transform, or set format.class=json',
    );
  };
  return [type, toUnscaled];
}
