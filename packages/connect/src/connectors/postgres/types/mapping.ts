// Debezium's mapping from PostgreSQL's types to Connect schemas and JSON. test/conformance/debezium.test.ts checks it against
// Debezium itself. sink/values.ts is the reverse.

import type { Json, Schema, SchemaType } from '../../../api/records.js';
import type { ColumnType } from '../catalog.js';
import { hstoreToJson, parseArray } from './collections.js';
import { logical } from './names.js';
import {
  bitsToBytes,
  decimalToBytes,
  isFiniteNumber,
  moneyScale,
  numericPrecisionOf,
  numericScaleOf,
  significantScale,
} from './numbers.js';
import {
  days,
  intervalToIso,
  intervalToMicros,
  microseconds,
  milliseconds,
  timestampToCount,
  timeToMicros,
  zonedTimestampToIso,
  zonedTimeToIso,
} from './temporal.js';

export interface Mapping {
  readonly schema: Schema;
  /** Converts PostgreSQL's text to JSON text. Returns undefined if the schema cannot express the value. */
  readonly toJson: (text: string) => string | undefined;
}

export const decimalModes = ['precise', 'string', 'double'] as const;

export interface MappingOptions {
  readonly 'decimal.handling.mode': (typeof decimalModes)[number];
  readonly 'interval.handling.mode'?: 'numeric' | 'string';
}

/** Matches control characters, the quote and the backslash. */
const needsEscape = /[^ !#-[\]-\uffff]/;

const asNumber = (text: string) => text;
const asString = (text: string) => (needsEscape.test(text) ? JSON.stringify(text) : `"${text}"`);
const asFloat = (text: string) => (isFiniteNumber(text) ? text : `"${text}"`);
const asBase64 = (bytes: Buffer) => `"${bytes.toString('base64')}"`;

const plain = (type: SchemaType, toJson: Mapping['toJson']): Mapping => ({ schema: { type }, toJson });

function named(type: SchemaType, name: string, toJson: Mapping['toJson'], details: Partial<Schema> = {}): Mapping {
  return { schema: { type, name, version: 1, ...details }, toJson };
}

const text = plain('string', asString);
const boolean = plain('boolean', (value) => (value === 't' || value === '1' ? 'true' : 'false'));

const point = named('struct', logical.point, pointToJson, {
  doc: 'Geometry (POINT)',
  fields: [
    { field: 'x', type: 'double', optional: false },
    { field: 'y', type: 'double', optional: false },
    { field: 'wkb', type: 'bytes', optional: true },
    { field: 'srid', type: 'int32', optional: true },
  ],
});

const variableDecimal = named('struct', logical.variableDecimal, variableDecimalToJson, {
  doc: 'Variable scaled decimal',
  fields: [
    { field: 'scale', type: 'int32', optional: false },
    { field: 'value', type: 'bytes', optional: false },
  ],
});

/** The types whose mapping depends on neither their modifier nor a setting. */
const fixedMappings = new Map<string, Mapping>([
  ['bool', boolean],
  ['int2', plain('int16', asNumber)],
  ['int4', plain('int32', asNumber)],
  ['int8', plain('int64', asNumber)],
  ['oid', plain('int64', asNumber)],
  ['float4', plain('float', asFloat)],
  ['float8', plain('double', asFloat)],
  ['bytea', plain('bytes', (value) => asBase64(Buffer.from(value.slice(2), 'hex')))],
  ['date', named('int32', logical.date, (value) => timestampToCount(value, days))],
  ['timetz', named('string', logical.zonedTime, (value) => `"${zonedTimeToIso(value)}"`)],
  ['uuid', named('string', logical.uuid, asString)],
  ['json', named('string', logical.json, asString)],
  ['jsonb', named('string', logical.json, asString)],
  ['hstore', named('string', logical.json, (value) => asString(hstoreToJson(value)))],
  ['xml', named('string', logical.xml, asString)],
  ['ltree', named('string', logical.ltree, asString)],
  ['point', point],
]);

/**
 * A type without a mapping of its own becomes a string in PostgreSQL's text format. That includes `varbit`, whose leading zeros
 * Debezium's mapping loses.
 */
export function mappingOf(type: ColumnType, options: MappingOptions): Mapping {
  if (type.element !== undefined) return arrayOf(mappingOf(type.element, options));
  if (type.labels !== undefined)
    return named('string', logical.enum, asString, { parameters: { allowed: type.labels.join(',') } });
  const precision = type.modifier < 0 ? 6 : type.modifier;
  switch (type.name) {
    case 'numeric':
      return inDecimalMode(numericOf(type.modifier), options);
    case 'money':
      return moneyOf(options);
    case 'bit':
      return bitsOf(type.modifier);
    case 'time':
      return precision <= 3
        ? named('int32', logical.time, (value) => String(timeToMicros(value) / 1000))
        : named('int64', logical.microTime, (value) => String(timeToMicros(value)));
    case 'timestamp':
      return precision <= 3
        ? named('int64', logical.timestamp, (value) => timestampToCount(value, milliseconds))
        : named('int64', logical.microTimestamp, (value) => timestampToCount(value, microseconds));
    case 'timestamptz':
      return named('string', logical.zonedTimestamp, (value) => `"${zonedTimestampToIso(value, precision)}"`);
    case 'interval':
      return options['interval.handling.mode'] === 'string'
        ? named('string', logical.interval, (value) => `"${intervalToIso(value)}"`)
        : named('int64', logical.microDuration, intervalToMicros);
    default:
      return fixedMappings.get(type.name) ?? text;
  }
}

/** The value that Debezium gives a required field when PostgreSQL did not log it, as in the `before` of a delete. */
export function zeroValueOf(schema: Schema): Json {
  if (schema.optional) return null;
  if (schema.name === logical.point) return JSON.parse(pointToJson('(0,0)'));
  if (schema.name === logical.variableDecimal) return { scale: 0, value: 'AA==' };
  if (schema.name === logical.decimal) return 'AA==';
  if (schema.name === logical.zonedTimestamp) return '1970-01-01T00:00:00Z';
  if (schema.name === logical.zonedTime) return '00:00:00Z';
  if (schema.type === 'array') return [];
  if (schema.type === 'boolean') return false;
  return schema.type === 'string' || schema.type === 'bytes' ? '' : 0;
}

function arrayOf(element: Mapping): Mapping {
  const toJson = (value: string) => {
    const items = parseArray(value)?.map((item) => (item === null ? 'null' : element.toJson(item)));
    return items === undefined || items.includes(undefined) ? undefined : `[${items.join(',')}]`;
  };
  return { schema: { type: 'array', items: { ...element.schema, optional: true } }, toJson };
}

function bitsOf(length: number): Mapping {
  if (length === 1) return boolean;
  const parameters = { length: String(length < 0 ? 2 ** 31 - 1 : length) };
  return named('bytes', logical.bits, (value) => asBase64(bitsToBytes(value)), { parameters });
}

function inDecimalMode(precise: Mapping, options: MappingOptions): Mapping {
  return { precise, string: text, double: plain('double', asFloat) }[options['decimal.handling.mode']];
}

function numericOf(modifier: number): Mapping {
  if (modifier < 0) return variableDecimal;
  return decimalOf(numericScaleOf(modifier), { 'connect.decimal.precision': String(numericPrecisionOf(modifier)) });
}

function moneyOf(options: MappingOptions): Mapping {
  const { schema, toJson } = inDecimalMode(decimalOf(moneyScale), options);
  return { schema, toJson: (value) => toJson(value.replace(/[$,]/g, '')) };
}

function decimalOf(scale: number, parameters: Readonly<Record<string, string>> = {}): Mapping {
  const toJson = (value: string) => (isFiniteNumber(value) ? asBase64(decimalToBytes(value, scale)) : undefined);
  return named('bytes', logical.decimal, toJson, { parameters: { scale: String(scale), ...parameters } });
}

function variableDecimalToJson(value: string): string | undefined {
  if (!isFiniteNumber(value)) return undefined;
  const scale = significantScale(value);
  return `{"scale":${scale},"value":${asBase64(decimalToBytes(value, scale))}}`;
}

function pointToJson(value: string): string {
  const [x = '', y = ''] = value.slice(1, -1).split(',');
  // Well-known binary: a byte that says little-endian, geometry type 1, and the coordinates.
  const wkb = Buffer.alloc(21).fill(1, 0, 2);
  wkb.writeDoubleLE(Number(x), 5);
  wkb.writeDoubleLE(Number(y), 13);
  return `{"x":${asFloat(x)},"y":${asFloat(y)},"wkb":${asBase64(wkb)},"srid":null}`;
}
