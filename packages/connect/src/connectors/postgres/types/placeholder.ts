// PostgreSQL stores large values out of line (TOAST), and does not log them again when an update leaves them unchanged. Change
// events then carry Debezium's placeholder, in a form that fits the field's schema.

import type { Json, Schema } from '../../../api/records.js';
import type { ColumnType } from '../catalog.js';
import { logical } from './names.js';

const text = '__debezium_unavailable_value';
const bytes = Buffer.from(text);
const base64 = bytes.toString('base64');
const numbers = [...bytes];
const booleans = numbers.flatMap((byte) => [...byte.toString(2)].map((bit) => bit === '1'));
/** The name-based UUID of the text. */
const uuid = 'b68a35a7-17ad-35b3-af2a-ae46edb4545a';
const hstore = JSON.stringify({ [text]: text });
const strings = [text, base64, uuid, hstore];

export function placeholderOf(schema: Schema, type: ColumnType): Json {
  if (schema.items !== undefined) {
    if (schema.items.type === 'boolean') return booleans;
    const isNumeric = /^(int|float|double)/.test(schema.items.type);
    return isNumeric ? numbers : [placeholderOf(schema.items, type)];
  }
  if (type.name === 'hstore') return hstore;
  if (schema.name === logical.uuid) return uuid;
  if (schema.name === logical.variableDecimal) return { scale: 0, value: base64 };
  if (schema.name === logical.point) return { x: 0, y: 0, wkb: base64, srid: null };
  return schema.type === 'bytes' ? base64 : text;
}

/** Recognizes every form of the placeholder, whether or not the record was decoded with a schema. */
export function isPlaceholder(value: unknown): boolean {
  if (typeof value === 'string') return strings.includes(value);
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof Uint8Array) return bytes.equals(value);
  if (Array.isArray(value))
    return value.length === 1 ? isPlaceholder(value[0]) : isList(value, numbers) || isList(value, booleans);
  if ('scale' in value && 'value' in value) return isPlaceholder(value.value);
  return 'wkb' in value && isPlaceholder(value.wkb);
}

function isList(items: readonly unknown[], expected: readonly unknown[]): boolean {
  return items.length === expected.length && items.every((item, index) => item === expected[index]);
}
