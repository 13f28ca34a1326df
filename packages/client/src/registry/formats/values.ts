import { latin1Bytes, latin1Of } from '@millrace/common/bytes';
import { describe, isPlainObject } from '../../core/arguments.js';
import type { Long } from './binary.js';

// How Avro and Protobuf values appear in JavaScript. The `present` functions convert decoded values, and the `expect` functions
// check and convert values that are to be encoded.

export interface ValueOptions {
  /** The type of 64-bit integers. With `number`, one beyond 2^53 is an error and is never rounded. Default: `bigint`. */
  readonly longs?: 'bigint' | 'number' | undefined;
  /**
   * Uses values that JSON can hold. Longs are numbers, or strings beyond 2^53. Bytes (in base64), NaN and infinities are strings.
   */
  readonly json?: boolean | undefined;
  /**
   * Whether Avro's decimals, dates, times, timestamps and UUIDs are read as strings, and not as their underlying types. Default:
   * true.
   */
  readonly logicalTypes?: boolean | undefined;
}

export type Fields = Record<string, unknown>;

/** An error with the path of the field in which it occurred. */
class FieldError extends Error {
  readonly path: string;
  readonly reason: string;

  constructor(path: string, reason: string) {
    super(`${path}: ${reason}`);
    this.path = path;
    this.reason = reason;
  }
}

export function inField(name: string | number, error: unknown): Error {
  if (error instanceof FieldError) return new FieldError(`${name}.${error.path}`, error.reason);
  return new FieldError(String(name), (error as Error).message);
}

export function mismatch(expected: string, value: unknown): never {
  throw new Error(`expected ${expected}, but ${value === undefined ? 'it is missing' : `got ${describe(value)}`}`);
}

/** A field or map key may be called `__proto__`, which an assignment would take for the prototype. */
export function setField(fields: Fields, name: string, value: unknown): void {
  if (name === '__proto__') Object.defineProperty(fields, name, { value, enumerable: true, writable: true, configurable: true });
  else fields[name] = value;
}

export const getField = (fields: Fields, name: string) => (Object.hasOwn(fields, name) ? fields[name] : undefined);

export function presentLong(value: Long, { longs, json }: ValueOptions): unknown {
  if (!json && longs !== 'number') return BigInt(value);
  if (Number.isSafeInteger(Number(value))) return Number(value);
  if (json) return String(value);
  throw new Error(`${value} is too large for a number; use longs: 'bigint'`);
}

export const presentFloat = (value: number, { json }: ValueOptions) => (json && !Number.isFinite(value) ? String(value) : value);

/** Copies the bytes, because a view would keep their whole batch in memory. */
export const presentBytes = (bytes: Uint8Array, { json }: ValueOptions) => (json ? toBase64(bytes) : new Uint8Array(bytes));

const integerRanges = {
  int32: [-(2 ** 31), 2 ** 31 - 1],
  uint32: [0, 2 ** 32 - 1],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0, 2n ** 64n - 1n],
} as const;

export function expectInteger(value: unknown, kind: keyof typeof integerRanges, { json }: ValueOptions): Long {
  const [min, max] = integerRanges[kind];
  const integer = (json && typeof value === 'string' && /^-?\d{1,20}$/.test(value) ? BigInt(value) : value) as Long;
  if (!(typeof integer === 'bigint' || Number.isInteger(integer)) || integer < min || integer > max)
    mismatch(`an integer (${kind})`, value);
  if (typeof integer === 'bigint' || Number.isSafeInteger(integer)) return integer;
  throw new Error(`${integer} is beyond 2^53 and may have been rounded; pass it as a ${json ? 'string' : 'bigint'}`);
}

export function expectFloat(value: unknown, { json }: ValueOptions): number {
  if (json && typeof value === 'string' && /^(NaN|-?Infinity|-?\d{16,})$/.test(value)) return Number(value);
  return typeof value === 'number' ? value : mismatch('a number', value);
}

export function expectBytes(value: unknown, { json }: ValueOptions): Uint8Array {
  if (value instanceof Uint8Array) return value;
  if (json && typeof value === 'string' && value.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(value))
    return latin1Bytes(atob(value));
  return mismatch(json ? 'bytes in base64' : 'a Uint8Array', value);
}

export const expectString = (value: unknown) => (typeof value === 'string' ? value : mismatch('a string', value));
export const expectBoolean = (value: unknown) => (typeof value === 'boolean' ? value : mismatch('true or false', value));
export const expectArray = (value: unknown): unknown[] => (Array.isArray(value) ? value : mismatch('an array', value));
export const expectObject = (value: unknown) => (isPlainObject(value) ? (value as Fields) : mismatch('an object', value));

/** Rejects a field that the schema lacks, whose value would otherwise be dropped silently. */
export function expectFields(value: unknown, typeName: string, known: ReadonlyMap<string, unknown>): Fields {
  const fields = expectObject(value);
  for (const name of Object.keys(fields))
    if (!known.has(name) && fields[name] !== undefined) throw new Error(`${typeName} has no field '${name}'`);
  return fields;
}

export const toBase64 = (bytes: Uint8Array) => btoa(latin1Of(bytes));
