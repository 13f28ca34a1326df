import type { AvroType } from '@millrace/protocol/schemas/avro';
import { plainJson } from '@millrace/protocol/schemas/json';
import type { Long } from '../binary.js';
import { type Fields, mismatch } from '../values.js';

// Avro's logical types. Each value is a string, because a number would round a decimal and a Date would round microseconds.
// Strings also survive JSON, as in the state stores of Streams. Encoding a decoded string gives the same value again.

interface LogicalType {
  /** Types of one family differ only in their scale or unit. */
  readonly family: 'decimal' | 'uuid' | 'date' | 'time' | 'timestamp' | 'local-timestamp';
  /** Takes a value of the underlying type: a `Long` or a `Uint8Array`. */
  present(underlying: never): string;
  /** Returns the underlying value, and never rounds. A value that already has the underlying type is returned as it is. */
  toUnderlying(value: unknown): unknown;
}

const fractionDigits: Readonly<Record<string, number>> = { millis: 3, micros: 6, nanos: 9 };

const logicalTypes = new WeakMap<AvroType, LogicalType | undefined>();

export function logicalOf(type: AvroType): LogicalType | undefined {
  if (type.kind === 'union' || type.attributes.size < 2 || !type.attributes.has('logicalType')) return undefined;
  if (!logicalTypes.has(type)) logicalTypes.set(type, logicalTypeOf(plainJson(type.attributes) as Fields));
  return logicalTypes.get(type);
}

/** An unknown or invalid logical type is ignored, as the specification requires. A `uuid` string needs no conversion. */
function logicalTypeOf({ type, logicalType: name, size, precision, scale = 0 }: Fields): LogicalType | undefined {
  if (name === 'decimal' && (type === 'bytes' || type === 'fixed')) {
    const isValid = isCount(precision) && isCount(scale) && precision >= Math.max(scale, 1) && scale <= scaleMax;
    return isValid ? decimal(precision, scale, type === 'fixed' ? Number(size) : undefined) : undefined;
  }
  if (name === 'uuid') return type === 'fixed' && size === 16 ? uuid : undefined;
  if (name === 'date') return type === 'int' ? temporal('date', 0) : undefined;
  const [, family, unit = ''] = /^(time|timestamp|local-timestamp)-(millis|micros|nanos)$/.exec(String(name)) ?? [];
  if (family === undefined || name === 'time-nanos' || type !== (name === 'time-millis' ? 'int' : 'long')) return undefined;
  return temporal(family as TemporalFamily, fractionDigits[unit] as number);
}

const isCount = (value: unknown): value is number => Number.isInteger(value) && (value as number) >= 0;
const hexOf = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
const bytesOf = (hex: string) => Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));

/** Pads a fraction with zeros, or removes zeros from its end. */
function fractionOf(fraction: string, digits: number, value: unknown): string {
  if (/[1-9]/.test(fraction.slice(digits))) mismatch(`at most ${digits} digits after the point`, value);
  return fraction.slice(0, digits).padEnd(digits, '0');
}

/** The largest scale of PostgreSQL's `numeric`. */
const scaleMax = 16_383;
/** Converting to digits takes more than linear time. This is enough for any `numeric`. */
const decimalSizeMax = 64 * 1024;
/** A number with more digits may not be the one that the program wrote. */
const exactDigitsMax = 15;

/** The underlying bytes hold the digits without the point, as a big-endian integer in two's complement. */
function decimal(precision: number, scale: number, fixedSize: number | undefined): LogicalType {
  return {
    family: 'decimal',
    present(bytes: Uint8Array) {
      if (bytes.length > decimalSizeMax) throw new Error(`a decimal of ${bytes.length} bytes is too large`);
      const unscaled = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${hexOf(bytes)}`));
      const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0');
      return (unscaled < 0n ? '-' : '') + (scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`);
    },
    toUnderlying(value) {
      if (value instanceof Uint8Array) return value;
      const match = typeof value === 'object' ? null : /^(-?)(\d+)(?:\.(\d+))?$/.exec(String(value));
      const [, sign = '', whole = '', fraction = ''] = match ?? mismatch('a decimal such as "19.99"', value);
      if (typeof value === 'number' && (whole + fraction).replace(/^0+/, '').length > exactDigitsMax)
        throw new Error(`${value} may have been rounded; pass it as a string`);
      const digits = (whole + fractionOf(fraction, scale, value)).replace(/^0+(?=.)/, '');
      if (digits.length > precision) mismatch(`at most ${precision - scale} digits before the point`, value);
      const unscaled = BigInt(sign + digits);
      // One more bit holds the sign. If a fixed is too small, the writer rejects the longer result.
      const bitsCount = unscaled === 0n || unscaled === -1n ? 1 : (unscaled < 0n ? ~unscaled : unscaled).toString(2).length + 1;
      const size = Math.max(Math.ceil(bitsCount / 8), fixedSize ?? 0);
      return bytesOf(
        BigInt.asUintN(8 * size, unscaled)
          .toString(16)
          .padStart(2 * size, '0'),
      );
    },
  };
}

const uuid: LogicalType = {
  family: 'uuid',
  present: (bytes: Uint8Array) => hexOf(bytes).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  toUnderlying(value) {
    if (value instanceof Uint8Array) return value;
    const isUuid = typeof value === 'string' && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(value);
    return isUuid ? bytesOf(value.replaceAll('-', '')) : mismatch('a UUID', value);
  },
};

type TemporalFamily = Exclude<LogicalType['family'], 'decimal' | 'uuid'>;

const secondsPerDay = 86_400;
/** What each family's text lacks of a complete timestamp. */
const temporalForms = {
  date: { before: '', after: 'T00:00:00Z', example: '2024-01-31' },
  time: { before: '1970-01-01T', after: 'Z', example: '23:59:59.5' },
  timestamp: { before: '', after: '', example: '2024-01-31T23:59:59.5Z' },
  'local-timestamp': { before: '', after: 'Z', example: '2024-01-31T23:59:59.5' },
};
const timestampPattern = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?(Z|[+-]\d\d:\d\d)$/;

/** ISO 8601 text. A value that it cannot express, such as the largest long used for "never", is the string of its integer. */
function temporal(family: TemporalFamily, digits: number): LogicalType {
  const { before, after, example } = temporalForms[family];
  const perSecond = 10n ** BigInt(digits);
  const secondsPerUnit = family === 'date' ? secondsPerDay : 1;
  const present = (underlying: Long) => {
    const units = BigInt(underlying);
    const fraction = ((units % perSecond) + perSecond) % perSecond;
    const seconds = Number((units - fraction) / perSecond) * secondsPerUnit;
    const date = new Date(seconds * 1000);
    if (Number.isNaN(date.getTime()) || (family === 'time' && (seconds < 0 || seconds >= secondsPerDay))) return String(units);
    const text = date.toISOString().replace('.000', digits === 0 ? '' : `.${String(fraction).padStart(digits, '0')}`);
    return text.slice(before.length, text.length - after.length);
  };
  return {
    family,
    present,
    toUnderlying(given) {
      const value = given instanceof Date && family === 'timestamp' ? given.toISOString() : given;
      if (typeof value !== 'string') return value;
      // Other digits, such as "20240131", are more likely a date in another format.
      if (/^-?\d{1,19}$/.test(value) && present(BigInt(value)) === value) return BigInt(value);
      const [, local = '', fraction = '', zone] = timestampPattern.exec(before + value + after) ?? [];
      const seconds = Date.parse(local + zone) / 1000;
      // Date.parse takes February 30 for a day in March.
      if (Number.isNaN(seconds) || new Date(`${local}Z`).toJSON() !== `${local}.000Z`)
        mismatch(`a ${family} such as "${example}"`, value);
      return BigInt(seconds / secondsPerUnit) * perSecond + BigInt(fractionOf(fraction, digits, value));
    },
  };
}
