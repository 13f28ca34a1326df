// Transforms that replace the contents of fields.

import { bufferOf } from '@millrace/common/bytes';
import { field } from '../api/config.js';
import { rawJson, type Schema } from '../api/records.js';
import { logical } from '../connectors/postgres/types/names.js';
import { decimalText, isDecimal } from '../connectors/postgres/types/numbers.js';
import { displayText } from '../data/json.js';
import { fieldOf, isNumeric, requireStruct, typeNameOf } from '../data/values.js';
import { type DataChange, keyAndValueTransforms, timestampSchema, withFields } from './data-transform.js';
import { checkTimeFormat, formatTime, microsPerUnit, parseTime } from './dates.js';

interface Conversion {
  readonly convert: (value: unknown, schema: Schema | undefined) => unknown;
  /** The schema of the result. It is undefined if the type stays the same. */
  readonly schema?: Schema;
}

/** The field name that selects the whole key or value. */
const wholeValue = '';

/** Applies each conversion to the field of its name. Nulls and missing fields stay as they are. */
function convertFields(conversions: ReadonlyMap<string, Conversion>): DataChange {
  const convertSchema = (schema: Schema, conversion: Conversion | undefined): Schema =>
    conversion?.schema ? { ...conversion.schema, optional: schema.optional === true } : schema;
  const whole = conversions.get(wholeValue);
  if (whole !== undefined)
    return { value: (value, _record, schema) => whole.convert(value, schema), schema: (schema) => convertSchema(schema, whole) };
  return {
    value(value, _record, schema) {
      const result = { ...requireStruct(value) };
      for (const [name, { convert }] of conversions) {
        if (Object.hasOwn(result, name) && result[name] !== null) result[name] = convert(result[name], fieldOf(schema, name));
      }
      return result;
    },
    schema: (schema) =>
      withFields(schema, (fields) =>
        fields.map((member) => ({ ...convertSchema(member, conversions.get(member.field)), field: member.field })),
      ),
  };
}

function toNumber(value: unknown): number {
  const number = (typeof value === 'object' && !isNumeric(value)) || String(value).trim() === '' ? Number.NaN : Number(value);
  if (Number.isNaN(number)) throw new Error(`cannot convert this ${typeNameOf(value)} to a number`);
  return number;
}

function toInteger(value: unknown, bits: number): number | bigint {
  const number = Math.trunc(toNumber(value));
  const exact = BigInt(/^(-?\d+)(\.\d*)?$/.exec(String(value))?.[1] ?? number);
  if (BigInt.asIntN(bits, exact) !== exact) throw new Error(`the number does not fit in ${bits} bits`);
  return Number.isSafeInteger(number) ? number : exact;
}

const toBoolean = (value: unknown) => (typeof value === 'string' ? value.toLowerCase() === 'true' : toNumber(value) !== 0);
const toText = (value: unknown) => (value instanceof Uint8Array ? bufferOf(value).toString('base64') : displayText(value));

const casts = new Map<string, Conversion>([
  ['int8', { schema: { type: 'int8' }, convert: (value) => toInteger(value, 8) }],
  ['int16', { schema: { type: 'int16' }, convert: (value) => toInteger(value, 16) }],
  ['int32', { schema: { type: 'int32' }, convert: (value) => toInteger(value, 32) }],
  ['int64', { schema: { type: 'int64' }, convert: (value) => toInteger(value, 64) }],
  ['float32', { schema: { type: 'float' }, convert: toNumber }],
  ['float64', { schema: { type: 'double' }, convert: toNumber }],
  ['boolean', { schema: { type: 'boolean' }, convert: toBoolean }],
  ['string', { schema: { type: 'string' }, convert: toText }],
]);

function parseCast(item: string): [string, Conversion] {
  const [type = '', name = wholeValue] = item.split(':').reverse();
  const conversion = casts.get(type);
  if (conversion === undefined) throw new Error(`spec has the unknown type ${type}; use ${[...casts.keys()].join(', ')}`);
  const convert: Conversion['convert'] = (value, schema) => {
    if (Array.isArray(value) && schema?.items !== undefined && isDecimal(schema.items))
      return conversion.convert(
        value.map((item) => item && rawJson(decimalText(item, schema.items))),
        undefined,
      );
    if (schema === undefined || !isDecimal(schema)) return conversion.convert(value, schema);
    const digits = decimalText(value, schema);
    return conversion.convert(type === 'boolean' ? Number(digits) : digits, undefined);
  };
  return [name, { ...conversion, convert }];
}

const cast = keyAndValueTransforms('Cast', { spec: field.list('Casts as field:type, or one type for the whole.') }, ({ spec }) =>
  convertFields(new Map(spec.map(parseCast))),
);

function masked(value: unknown, replacement: string | undefined): unknown {
  if (typeof value === 'string') return replacement ?? '';
  if (isNumeric(value)) return toNumber(replacement ?? 0);
  if (typeof value === 'boolean') return false;
  if (value instanceof Uint8Array) return new Uint8Array();
  return Array.isArray(value) ? [] : {};
}

const maskField = keyAndValueTransforms(
  'MaskField',
  {
    fields: field.list('The fields to mask.'),
    replacement: field.optional(field.string('Replaces strings and numbers. The default is empty or 0.')),
  },
  ({ fields, replacement }) =>
    convertFields(new Map(fields.map((name) => [name, { convert: (value) => masked(value, replacement) }]))),
);

const microsByPrecision = { seconds: 1_000_000, milliseconds: 1_000, microseconds: 1 };
/** The unit of each logical type for a date, a timestamp or a time of day, in microseconds. */
const microsByLogicalType = new Map([
  ...microsPerUnit,
  [logical.time, 1000],
  [logical.connectTime, 1000],
  [logical.microTime, 1],
]);

/** Converts microseconds to a larger unit. It rounds down, also for a time before 1970. */
function inUnit(micros: bigint, unitMicros: number): number | bigint {
  const unit = BigInt(unitMicros);
  return toInteger(micros / unit - (micros % unit < 0n ? 1n : 0n), 64);
}

const timestampConverter = keyAndValueTransforms(
  'TimestampConverter',
  {
    field: field.string('The field with the time: a number, or text in ISO 8601. The default is the whole.', {
      default: wholeValue,
    }),
    'target.type': field.choice('The new form.', ['string', 'unix', 'Timestamp']),
    format: field.string('The format of a resulting string.', { default: "yyyy-MM-dd'T'HH:mm:ss.SSSX", check: checkTimeFormat }),
    'unix.precision': field.choice(
      'The unit of a resulting number, and of an input whose schema has no unit.',
      ['seconds', 'milliseconds', 'microseconds'],
      {
        default: 'milliseconds',
      },
    ),
  },
  (config) => {
    const unixMicros = microsByPrecision[config['unix.precision']];
    const toMicros = (value: unknown, schema: Schema | undefined) =>
      typeof value === 'string'
        ? BigInt(parseTime(value)) * 1000n
        : BigInt(toInteger(value, 64)) * BigInt(microsByLogicalType.get(schema?.name) ?? unixMicros);
    const toMs: Conversion['convert'] = (value, schema) => inUnit(toMicros(value, schema), 1000);
    const targets = {
      string: { schema: { type: 'string' }, convert: (value, schema) => formatTime(Number(toMs(value, schema)), config.format) },
      unix: { schema: { type: 'int64' }, convert: (value, schema) => inUnit(toMicros(value, schema), unixMicros) },
      Timestamp: { schema: timestampSchema, convert: toMs },
    } satisfies Record<string, Conversion>;
    return convertFields(new Map([[config.field, targets[config['target.type']]]]));
  },
);

export const conversionTransforms = [...cast, ...maskField, ...timestampConverter];
