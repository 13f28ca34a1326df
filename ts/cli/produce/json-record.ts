// Parses the input of `millrace produce --json`, which is one JSON object for each record, such as {"key": "k", "value": "v"}. It
// also encodes keys and values with the schemas of `--key-subject` and `--subject`.

import { type RecordPart, schemaIdHeaders } from '@millrace/client';
import type { SchemaSerializer } from '@millrace/client/registry';
import { decodeBase64 } from '@millrace/common/bytes';
import { exactJson, isObject } from '@millrace/common/json';
import { suggestion } from '@millrace/common/nearest';
import { InputError } from '../input.js';
import type { OutgoingHeaders } from './record-batcher.js';

/** The serializers of `--key-subject` and `--subject`. */
export type Serializers = { readonly [Part in RecordPart]?: SchemaSerializer<unknown> | undefined };

export function encodeValue(serialize: SchemaSerializer<unknown>, value: unknown, line: number): Uint8Array | null {
  // The other formats know which fields are integers, and reject a rounded one themselves.
  const exact = serialize.schema.type === 'JSON' ? exactJson(value) : undefined;
  if (exact?.ok === false) throw new InputError(`line ${line}: ${exact.error}`);
  try {
    return serialize(value);
  } catch (error) {
    throw new InputError(`line ${line}: ${(error as Error).message}`);
  }
}

/** A record parsed from one line of JSON. packages/client/src/registry/json-lines.ts prints the same format. */
export interface JsonRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: OutgoingHeaders;
  readonly timestamp: number | undefined;
  readonly partition: number | undefined;
}

/** `consume --json` also prints these. They are ignored, except that a subject encodes the decoded key or value anew. */
const printedFields = ['topic', 'offset', 'keySchemaId', 'decodedKey', 'valueSchemaId', 'decodedValue'];
const fields = ['key', 'value', 'headers', 'timestamp', 'partition', ...printedFields];
const noHeaders: OutgoingHeaders = [];
const encoder = new TextEncoder();
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function parseRecordLine(bytes: Uint8Array, line: number, { key, value }: Serializers = {}): JsonRecord {
  const record = parseObject(bytes, line);
  for (const name of Object.keys(record)) {
    if (!fields.includes(name)) throw lineError(line, `unknown record field ${name}${suggestion(name, fields)}`);
  }
  const headers = headersOf(record['headers'], line);
  const isReplaced = (name: string) => (key && name === schemaIdHeaders.key) || (value && name === schemaIdHeaders.value);
  return {
    key: key ? encodeValue(key, record['decodedKey'] ?? record['key'], line) : bytesOf(record['key'], line),
    value: value ? encodeValue(value, record['decodedValue'] ?? record['value'], line) : bytesOf(record['value'], line),
    headers: key || value ? headers.filter(({ name }) => !isReplaced(Buffer.from(name).toString())) : headers,
    timestamp: parseNonNegativeInteger('timestamp', record['timestamp'], line),
    partition: parseNonNegativeInteger('partition', record['partition'], line),
  };
}

function decodeUtf8(bytes: Uint8Array, line: number): string {
  try {
    return utf8.decode(bytes);
  } catch {
    throw lineError(line, 'invalid UTF-8');
  }
}

export function parseJson(bytes: Uint8Array, line: number): unknown {
  const text = decodeUtf8(bytes, line);
  try {
    return JSON.parse(text);
  } catch (error) {
    throw lineError(line, `invalid JSON: ${(error as Error).message}`);
  }
}

function parseObject(bytes: Uint8Array, line: number): Readonly<Record<string, unknown>> {
  const value = parseJson(bytes, line);
  if (isObject(value)) return value;
  throw lineError(line, 'a record must be a JSON object, such as {"key": "k", "value": "v"}');
}

/**
 * Converts a JSON value to bytes. A string is encoded as UTF-8, `{"base64": …}` is decoded, and any other value is stored
 * as JSON text.
 */
function bytesOf(value: unknown, line: number): Uint8Array | null {
  if (value === undefined || value === null) return null;
  if (typeof value === 'string') return encoder.encode(value);
  if (!isObject(value) || !isBase64(value)) {
    const json = exactJson(value);
    if (!json.ok) throw lineError(line, json.error);
    return encoder.encode(json.value);
  }
  const bytes = decodeBase64(value.base64);
  if (bytes === undefined) throw lineError(line, 'invalid base64');
  return bytes;
}

function isBase64(value: Readonly<Record<string, unknown>>): value is { readonly base64: string } {
  return typeof value['base64'] === 'string' && Object.keys(value).length === 1;
}

/** Parses headers given as an object, or as an array of `{"name", "value"}`, which allows duplicate names. */
function headersOf(value: unknown, line: number): OutgoingHeaders {
  if (value === undefined || value === null) return noHeaders;
  if (isObject(value)) {
    return Object.entries(value).map(([name, item]) => ({ name: encoder.encode(name), value: bytesOf(item, line) }));
  }
  if (!Array.isArray(value)) throw lineError(line, 'headers must be an object, such as {"trace": "7"}');
  return value.map((item: unknown) => {
    const name = isObject(item) ? bytesOf(item['name'], line) : null;
    if (name === null) throw lineError(line, 'each header in an array must be {"name": …, "value": …}');
    return { name, value: bytesOf((item as Readonly<Record<string, unknown>>)['value'], line) };
  });
}

function parseNonNegativeInteger(name: string, value: unknown, line: number): number | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  // `consume --json` prints -1 for a record without a timestamp.
  if (name === 'timestamp' && value === -1) return undefined;
  throw lineError(line, `${name} must be a non-negative integer, not ${JSON.stringify(value)}`);
}

function lineError(line: number, message: string): InputError {
  return new InputError(`line ${line}: ${message}`);
}
