import { unlessAborted } from '@millrace/common/async';
import { type ConsumerHeader, CorruptDataError, invalidArgument, type RawRecord, RecordError } from './errors.js';

export type { ConsumerHeader };

// Serializers and deserializers for record keys and values. Both are plain functions, so an application can plug in a schema
// registry or any other encoding.

export type Serializer<T> = (value: T, topic: string) => Uint8Array | null;

export interface Deserializer<T> {
  (bytes: Uint8Array | null, topic: string, headers?: readonly ConsumerHeader[], part?: RecordPart): T;
  readonly prepare?: Prepare | undefined;
}

export type RecordPart = 'key' | 'value';

export interface SerializedRecord {
  readonly topic: string;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly ConsumerHeader[];
}

/**
 * Loads what a deserializer needs for a batch, such as schemas. It is awaited before any of the records is deserialized. If it
 * rejects, no position moves and the same batch is prepared again later. `signal` aborts when the reader closes.
 */
export type Prepare = (records: Iterable<SerializedRecord>, part: RecordPart, signal?: AbortSignal) => Promise<void>;

const encoder = new TextEncoder();
// Without `ignoreBOM`, a decoder drops a leading U+FEFF, so that two different keys become the same string.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
/** Replaces invalid UTF-8 with U+FFFD. */
export const headerDecoder: { decode(bytes: Uint8Array): string } = new TextDecoder('utf-8', { ignoreBOM: true });

/** V8 keeps arrays of up to 64 bytes on its heap, so a loop encodes short ASCII keys and headers faster than `TextEncoder`. */
export function encodeUtf8(value: string): Uint8Array {
  if (value.length > 64) return encoder.encode(value);
  const bytes = new Uint8Array(value.length);
  for (let index = 0; index < value.length; index++) {
    const code = value.charCodeAt(index);
    if (code > 0x7f) return encoder.encode(value);
    bytes[index] = code;
  }
  return bytes;
}

export type Bytes = Uint8Array | string | null;

/**
 * Returns the default serializer for one part of a record. It passes bytes through, encodes strings as UTF-8, and maps null
 * and undefined to null.
 */
export function defaultSerializer(part: 'key' | 'value' | 'header'): Serializer<unknown> {
  return (value) => {
    if (typeof value === 'string') return encodeUtf8(value);
    if (value instanceof Uint8Array) return value;
    if (value === null || value === undefined) return null;
    const advice = part === 'header' ? '' : `; for other types, set the option ${part}Serializer: json.serialize`;
    throw invalidArgument(`${part}s must be strings or bytes, but got ${typeof value}${advice}`);
  };
}

/**
 * The default deserializer: returns a view into the batch. Copy values that you keep for long, because a view keeps the
 * whole batch in memory.
 */
const defaultDeserializer: Deserializer<Uint8Array | null> = (value) => value;

export type Deserializers = Readonly<Record<RecordPart, Deserializer<unknown>>>;

export function deserializersOf(options: {
  readonly keyDeserializer?: Deserializer<unknown>;
  readonly valueDeserializer?: Deserializer<unknown>;
}): Deserializers {
  return { key: options.keyDeserializer ?? defaultDeserializer, value: options.valueDeserializer ?? defaultDeserializer };
}

/** Lets the deserializers load what these records need. */
export async function prepareFor(records: Iterable<SerializedRecord>, deserializers: Deserializers, signal?: AbortSignal) {
  for (const part of ['key', 'value'] as const) {
    const preparing = deserializers[part].prepare?.(records, part, signal);
    if (preparing !== undefined) await unlessAborted(preparing, signal);
  }
}

const bytesHint = "the record's bytes are in this error's key and value";

/** Deserializes a record's key or value. Whatever the deserializer throws becomes the cause of a `RecordError`. */
export function deserializePart<T>(record: RawRecord, part: RecordPart, deserialize: Deserializer<T>, hint = bytesHint): T {
  try {
    return deserialize(record[part], record.topic, record.headers, part);
  } catch (cause) {
    throw new RecordError('corrupt-data', record, `the ${part} could not be deserialized`, { cause, hint });
  }
}

/** Returns a deserializer that leaves bytes as they are, for a reader that applies the real deserializer later. */
export function prepareOnly(prepare: Prepare | undefined): Deserializer<Uint8Array | null> {
  return Object.assign((bytes: Uint8Array | null) => bytes, { prepare });
}

interface Serde<T> {
  readonly serialize: Serializer<T>;
  readonly deserialize: Deserializer<T>;
}

export const text: Serde<string | null> = {
  serialize: (value) => (value === null ? null : encoder.encode(value)),
  deserialize: (value) => (value === null ? null : decodeUtf8(value)),
};

/** Values as they are stored. Reading copies them, because a view would keep its whole message in memory. */
export const bytes: Serde<Uint8Array> = {
  serialize: (value) => value,
  deserialize: (value) => (value && new Uint8Array(value)) as Uint8Array,
};

interface JsonSerde {
  // Without a type argument, TypeScript infers from the last signature, so a producer then accepts any value.
  readonly serialize: { <T>(value: T): Uint8Array | null; (value: unknown): Uint8Array | null };
  readonly deserialize: <T = unknown>(bytes: Uint8Array | null) => T;
}

/**
 * JSON serializer and deserializer. `null` corresponds to a null key or value. A type argument, as in
 * `json.deserialize<Order>`, declares the type and does not validate it. Use `Order | null` if the topic has tombstones.
 */
export const json: JsonSerde = {
  serialize: (value: unknown) => (value === null || value === undefined ? null : encoder.encode(JSON.stringify(value))),
  deserialize: <T>(value: Uint8Array | null): T => (value === null ? null : parseJson(decodeUtf8(value))) as T,
};

export function decodeUtf8(value: Uint8Array): string {
  try {
    return decoder.decode(value);
  } catch {
    throw new CorruptDataError('corrupt-data', 'the data is not valid UTF-8', false, 'read it as bytes');
  }
}

function parseJson(value: string): unknown {
  try {
    // `trim` removes the byte order mark that some producers write before a document.
    return JSON.parse(value.trim());
  } catch {
    throw new CorruptDataError('corrupt-data', 'the data is not valid JSON', false, 'read it as bytes');
  }
}

/** The headers in which Confluent's serializers can put a schema's ID. Remove them from a record that is encoded anew. */
export const schemaIdHeaders = { key: '__key_schema_id', value: '__value_schema_id' } as const;
