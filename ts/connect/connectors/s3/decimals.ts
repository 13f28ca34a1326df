import { rawJson, type Schema } from '../../api/records.js';
import { stringifyJson } from '../../data/json.js';
import { bufferOf, fieldOf, isStruct, requireStruct, typeNameOf } from '../../data/values.js';
import { logical } from '../postgres/types/names.js';
import { bytesToDecimal } from '../postgres/types/numbers.js';

export const isDecimal = (schema: Schema): boolean => schema.name === logical.decimal || schema.name === logical.variableDecimal;

/** Returns the digits of a value whose schema is a decimal. */
export function decimalText(value: unknown, schema: Schema): string {
  const { value: bytes, scale } =
    schema.name === logical.decimal ? { value, scale: schema.parameters?.['scale'] } : requireStruct(value);
  if (!(bytes instanceof Uint8Array)) throw new Error(`expected the bytes of a decimal, but got ${typeNameOf(bytes)}`);
  return bytesToDecimal(bufferOf(bytes), Number(scale));
}

/** Writes decimals as JSON numbers with all of their digits. In base64 they would be useless without their scale. */
export function jsonWithDecimals(value: unknown, schema: Schema | undefined): string {
  return stringifyJson(withDecimals(value, schema));
}

function withDecimals(value: unknown, schema: Schema | undefined): unknown {
  if (schema === undefined || value === null || value === undefined) return value;
  if (isDecimal(schema)) return rawJson(decimalText(value, schema));
  if (Array.isArray(value)) return value.map((item) => withDecimals(item, schema.items));
  if (!isStruct(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => [name, withDecimals(member, schema.values ?? fieldOf(schema, name))]),
  );
}
