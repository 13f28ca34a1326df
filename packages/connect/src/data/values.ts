// Helpers for the keys and values of records, which converters, transforms and sinks share. api/records.ts describes their forms.
// A struct is a plain object with one property for each field.

import { bufferOf } from '@millrace/common/bytes';
import { type RawJson, rawJsonKey, type Schema, type SchemaField, type SourceRecord } from '../api/records.js';

export type Struct = Record<string, unknown>;

/** A key or a value, with its schema if it has one. */
export interface Data {
  readonly value: unknown;
  readonly schema?: Schema | undefined;
}

const cacheCapacity = 1_000;
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A JSON number that a double would round, such as 0.12345678901234567890. It keeps the text. */
export class WideNumber implements RawJson {
  readonly [rawJsonKey]: string;

  constructor(text: string) {
    this[rawJsonKey] = text;
  }

  toString(): string {
    return this[rawJsonKey];
  }

  /** Throws, as for a bigint. JSON.stringify would otherwise write an empty object. */
  toJSON(): never {
    throw new TypeError('JSON.stringify cannot write a number with more digits than a double has; use stringifyJson');
  }
}

export function isNumeric(value: unknown): value is number | bigint | WideNumber {
  return typeof value === 'number' || typeof value === 'bigint' || value instanceof WideNumber;
}

export function isStruct(value: unknown): value is Struct {
  if (value instanceof WideNumber) return false;
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array);
}

export function requireStruct(value: unknown): Struct {
  if (isStruct(value)) return value;
  throw new Error(`expected an object with fields, but got ${typeNameOf(value)}`);
}

export function typeNameOf(value: unknown): string {
  if (value === null) return 'null';
  if (value instanceof WideNumber) return 'a number with more digits than a double has';
  if (value instanceof Uint8Array) return 'bytes';
  return Array.isArray(value) ? 'array' : typeof value;
}

/** Returns the value of a `bytes` field, which is a string in base64 if it was read from JSON without a schema. */
export function bytesOf(value: unknown): Buffer {
  if (value instanceof Uint8Array) return bufferOf(value);
  const bytes = Buffer.from(String(value), 'base64');
  if (bytes.toString('base64') !== value) throw new Error('expected bytes in base64');
  return bytes;
}

/** Returns a string as it is, and decodes bytes as UTF-8. Throws if they are invalid. */
export function textOf(content: string | Uint8Array): string {
  return typeof content === 'string' ? content : utf8.decode(content);
}

const fieldsByName = perSchema((struct) => new Map(struct.fields?.map((member) => [member.field, member])));

export function fieldOf(schema: Schema | undefined, name: string): SchemaField | undefined {
  return schema && fieldsByName(schema).get(name);
}

/** Caches what is derived from a schema for as long as that schema object lives. */
export function perSchema<Result>(derive: (schema: Schema) => Result): (schema: Schema) => Result {
  const results = new WeakMap<Schema, Result>();
  return (schema) => {
    if (!results.has(schema)) results.set(schema, derive(schema));
    return results.get(schema) as Result;
  };
}

/** A cache that drops its oldest entry when it is full. */
export class BoundedCache<Key, Value> extends Map<Key, Value> {
  override set(key: Key, value: Value): this {
    if (this.size >= cacheCapacity && !this.has(key)) this.delete(this.keys().next().value as Key);
    return super.set(key, value);
  }
}

/** Returns the value of a record's first header with that name. */
export function headerOf({ headers }: SourceRecord, name: string): string | Uint8Array | undefined {
  return headers?.find(({ key }) => key === name)?.value ?? undefined;
}
