import { rawJson, type Schema } from '../../api/records.js';
import { stringifyJson } from '../../data/json.js';
import { fieldOf, isStruct } from '../../data/values.js';
import { decimalText, isDecimal } from '../postgres/types/numbers.js';

/** Returns a value as JSON in which decimals are numbers with all of their digits. Their bytes in base64 would lack the scale. */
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
