// Converts the values of records to PostgreSQL's text format, and their schemas to column types. types/mapping.ts is the reverse.

import type { Schema, SchemaType } from '../../../api/records.js';
import { stringifyJson } from '../../../data/json.js';
import { bytesOf, isNumeric, isStruct, type Struct, type WideNumber } from '../../../data/values.js';
import type { ColumnType } from '../catalog.js';
import { formatArray, formatHstore } from '../types/collections.js';
import { logical } from '../types/names.js';
import { bytesToBits, decimalText, moneyScale, numericScaleOf, significantScale } from '../types/numbers.js';
import {
  countToTimestamp,
  days,
  isoToZonedTimestamp,
  microseconds,
  microsToInterval,
  microsToTime,
  milliseconds,
  timeToMicros,
} from '../types/temporal.js';

// PostgreSQL rejects a value that is too large for its column, but rounds or cuts one that is too precise without an error.

/** Tells whether the column would store something other than `text`. For an array, pass each element. */
function losesPrecision(text: string, schema: Schema, { name, modifier }: ColumnType): boolean {
  switch (name) {
    case 'numeric':
      return modifier >= 0 && exceedsScale(text, numericScaleOf(modifier));
    case 'money':
      return exceedsScale(text, moneyScale);
    case 'int2':
    case 'int4':
    case 'int8':
      // The source's column may have become text, in which "007" and "7" differ.
      return schema.type === 'string' && !/^(0|-?[1-9]\d*)$/.test(text);
    case 'float4':
      return schema.type !== 'float' && !Object.is(Math.fround(Number(text)), Number(text));
    case 'date':
      return timeToMicros(text) !== 0;
    case 'time':
    case 'timetz':
    case 'timestamp':
    case 'timestamptz':
    case 'interval':
      // The lower 16 bits hold the precision. They are all set if there is none.
      return significantScale(/\.\d+/.exec(text)?.[0] ?? '') > (modifier & 0xffff);
    case 'varchar':
      // PostgreSQL silently truncates a string only if the excess is spaces. The type modifier is the maximum length plus 4.
      return modifier >= 0 && text.endsWith(' ') && [...text].length > modifier - 4;
    default:
      return false;
  }
}

function exceedsScale(text: string, scale: number): boolean {
  const [mantissa = '', exponent = '0'] = text.split(/e/i);
  if (significantScale(mantissa) - Number(exponent) > Math.max(scale, 0)) return true;
  // A negative scale rounds to tens, hundreds and so on.
  return scale < 0 && /[1-9]/.test((mantissa.split('.')[0] ?? '').slice(scale)) && exponent === '0';
}

const isJson = (type: ColumnType) => type.name === 'json' || type.name === 'jsonb';

const temporalTypes = new Set(['date', 'time', 'timetz', 'timestamp', 'timestamptz', 'interval']);
/**
 * The longest declared length to which a bit string is padded with zeros. Debezium declares 2^31 - 1 for an unlimited `varbit`.
 */
const paddedBitsMax = 65_536;

/** The error for a value that may be valid, but that the sink could write only by guessing its unit or by losing part of it. */
export class InexactError extends Error {}

export function unknownScaleError(): InexactError {
  const advice = 'Write it as a string, or with a schema: use Avro, or value.converter.schemas.enable=true on both sides';
  return new InexactError(`the record does not say the scale or unit of the value. ${advice}`);
}

/**
 * Converts a value to PostgreSQL's text format. Throws if the value does not fit its schema. It also throws if the column would
 * round a value that comes from change data capture (`isCaptured`), or one of a logical type such as a decimal. Other values are
 * rounded as in any INSERT.
 */
export function toText(value: unknown, schema: Schema | undefined, type: ColumnType, isCaptured: boolean): string | null {
  if (value === null || value === undefined) return null;
  const { element } = type;
  if (element !== undefined && Array.isArray(value))
    return formatArray(value.map((item) => toText(item, schema?.items ?? schema, element, isCaptured)));
  const text = scalarToText(value, schema, type);
  if (schema !== undefined && (isCaptured || schema.name !== undefined) && losesPrecision(text, schema, type))
    throw new InexactError(`its type, ${type.sql}, would round or change the value. Widen the column as in the source`);
  return text;
}

function scalarToText(value: unknown, schema: Schema | undefined, type: ColumnType): string {
  // In a typed record, a string for a JSON column holds JSON text. Without a schema, it is a JSON string.
  if (isJson(type)) return typeof value === 'string' && schema !== undefined ? value : stringifyJson(value);
  if (isNumeric(value)) return numberToText(value, schema, type);
  if (typeof value === 'boolean') return type.name === 'bit' || type.name === 'varbit' ? String(Number(value)) : String(value);
  if (schema?.type === 'bytes' || value instanceof Uint8Array) return bytesToText(bytesOf(value), schema);
  if (typeof value === 'string') return stringToText(value, schema, type);
  return isStruct(value) ? structToText(value, schema, type) : stringifyJson(value);
}

function numberToText(value: number | bigint | WideNumber, schema: Schema | undefined, type: ColumnType): string {
  switch (schema?.name) {
    case logical.date:
    case logical.connectDate:
      return countToTimestamp(String(value), days);
    case logical.timestamp:
    case logical.connectTimestamp:
      return countToTimestamp(String(value), milliseconds);
    case logical.microTimestamp:
      return countToTimestamp(String(value), microseconds);
    case logical.time:
    case logical.connectTime:
      return microsToTime(Number(value) * 1000);
    case logical.microTime:
      return microsToTime(Number(value));
    case logical.microDuration:
      return microsToInterval(String(value));
    default:
      if (temporalTypes.has(type.name)) throw unknownScaleError();
      // JSON writes a 32-bit float with the fewest digits that identify it, such as 0.1. A `float8` column would take that as the
      // double 0.1, but the float's value is 0.10000000149011612.
      return signedText(schema?.type === 'float' && type.name === 'float8' ? Math.fround(Number(value)) : value);
  }
}

const signedText = (value: unknown) => (Object.is(value, -0) ? '-0' : String(value));

function bytesToText(bytes: Buffer, schema: Schema | undefined): string {
  if (schema?.name === logical.decimal) return decimalText(bytes, schema);
  if (schema?.name !== logical.bits) return `\\x${bytes.toString('hex')}`;
  const length = Number(schema.parameters?.['length']);
  return bytesToBits(bytes, length <= paddedBitsMax ? length : 0);
}

function stringToText(value: string, schema: Schema | undefined, type: ColumnType): string {
  if (schema?.name === logical.zonedTimestamp) return isoToZonedTimestamp(value);
  return type.name === 'hstore' ? formatHstore(JSON.parse(value)) : value;
}

function structToText(value: Struct, schema: Schema | undefined, type: ColumnType): string {
  if (schema?.name === logical.variableDecimal || type.name === 'numeric') return decimalText(value, schema);
  if (type.name === 'point') return `(${signedText(value['x'])},${signedText(value['y'])})`;
  return type.name === 'hstore' ? formatHstore(value) : stringifyJson(value);
}

const sqlByLogicalType = new Map<string | undefined, string>([
  [logical.date, 'date'],
  [logical.connectDate, 'date'],
  [logical.time, 'time(3)'],
  [logical.connectTime, 'time(3)'],
  [logical.microTime, 'time'],
  [logical.zonedTime, 'timetz'],
  [logical.timestamp, 'timestamp(3)'],
  [logical.connectTimestamp, 'timestamp(3)'],
  [logical.microTimestamp, 'timestamp'],
  [logical.zonedTimestamp, 'timestamptz'],
  [logical.microDuration, 'interval'],
  [logical.interval, 'interval'],
  [logical.decimal, 'numeric'],
  [logical.variableDecimal, 'numeric'],
  [logical.bits, 'varbit'],
  [logical.json, 'jsonb'],
  [logical.point, 'point'],
  [logical.uuid, 'uuid'],
  [logical.xml, 'xml'],
]);

const sqlByType = new Map<SchemaType, string>([
  ['boolean', 'boolean'],
  ['int8', 'smallint'],
  ['int16', 'smallint'],
  ['int32', 'integer'],
  ['int64', 'bigint'],
  ['float', 'real'],
  ['double', 'double precision'],
  ['string', 'text'],
  ['bytes', 'bytea'],
]);

/** Returns the type of a new column. No part of it is copied from the record, so it is safe in SQL. */
export function sqlTypeOf(schema: Schema | undefined, value?: unknown): string {
  if (schema === undefined) {
    if (isNumeric(value)) return 'numeric';
    if (typeof value === 'string') return 'text';
    if (typeof value === 'boolean') return 'boolean';
    return value instanceof Uint8Array ? 'bytea' : 'jsonb';
  }
  if (schema.items !== undefined && schema.items.type !== 'array') return `${sqlTypeOf(schema.items)}[]`;
  return sqlByLogicalType.get(schema.name) ?? sqlByType.get(schema.type) ?? 'jsonb';
}
