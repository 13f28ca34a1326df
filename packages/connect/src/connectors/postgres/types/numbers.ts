// Decimals and bit strings, between PostgreSQL's text and the bytes in change events.

import type { Schema } from '../../../api/records.js';
import { bytesOf, requireStruct } from '../../../data/values.js';
import { logical } from './names.js';

/** Returns the shortest big-endian two's complement form, like Java's BigInteger. */
function twosComplement(value: bigint): Buffer {
  const size = ((value < 0n ? ~value : value).toString(2).length >> 3) + 1;
  const hex = BigInt.asUintN(size * 8, value).toString(16);
  return Buffer.from(hex.padStart(size * 2, '0'), 'hex');
}

const unsignedOf = (bytes: Buffer) => BigInt(`0x0${bytes.toString('hex')}`);

/** Whether PostgreSQL's text of a number is neither NaN nor Infinity nor -Infinity. */
export const isFiniteNumber = (text: string): boolean => !text.endsWith('N') && !text.endsWith('y');

export const moneyScale = 2;

/**
 * After subtracting 4 from a numeric's modifier, the upper 16 bits hold the precision and the lowest 11 bits the signed scale.
 */
export const numericPrecisionOf = (modifier: number): number => (modifier - 4) >> 16;
export const numericScaleOf = (modifier: number): number => ((modifier - 4) << 21) >> 21;

/** The number of digits after the point, without trailing zeros. */
export function significantScale(text: string): number {
  const point = text.indexOf('.');
  if (point < 0) return 0;
  let end = text.length;
  while (text[end - 1] === '0') end--;
  return end - point - 1;
}

/** Encodes the number multiplied by 10^scale, which must be whole. */
export function decimalToBytes(text: string, scale: number): Buffer {
  const point = text.indexOf('.');
  const digits = BigInt(point < 0 ? text : text.slice(0, point) + text.slice(point + 1));
  const shift = scale - (point < 0 ? 0 : text.length - point - 1);
  if (shift === 0) return twosComplement(digits);
  return twosComplement(shift > 0 ? digits * 10n ** BigInt(shift) : digits / 10n ** BigInt(-shift));
}

/** PostgreSQL's limit on the digits after the point. */
const scaleMax = 16_383;

export function bytesToDecimal(bytes: Buffer, scale: number): string {
  if (!Number.isInteger(scale) || Math.abs(scale) > scaleMax) throw new Error(`the scale ${scale} is invalid`);
  const value = BigInt.asIntN(bytes.length * 8, unsignedOf(bytes));
  if (scale <= 0) return String(value * 10n ** BigInt(-scale));
  const digits = String(value < 0n ? -value : value).padStart(scale + 1, '0');
  return `${value < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

export const isDecimal = (schema: Schema): boolean => schema.name === logical.decimal || schema.name === logical.variableDecimal;

/**
 * Returns the digits of a decimal. Its scale is in the schema, or else in the value, which is then Debezium's
 * VariableScaleDecimal.
 */
export function decimalText(value: unknown, schema: Schema | undefined): string {
  const { value: bytes, scale } =
    schema?.name === logical.decimal ? { value, scale: schema.parameters?.['scale'] } : requireStruct(value);
  return bytesToDecimal(bytesOf(bytes), Number(scale));
}

/** Encodes a bit string as a little-endian number without leading zero bytes, like Java's BitSet. */
export function bitsToBytes(text: string): Buffer {
  const hex = text.includes('1') ? BigInt(`0b${text}`).toString(16) : '';
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex').reverse();
}

export function bytesToBits(bytes: Buffer, lengthMin: number): string {
  return unsignedOf(Buffer.from(bytes).reverse()).toString(2).padStart(lengthMin, '0');
}
