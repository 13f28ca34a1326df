// The records that connectors produce and receive.
//
// A key or value is a plain JavaScript value: null, a boolean, number, bigint, string, Uint8Array, array or object. It may come
// with a schema, which converters for typed formats need. A number from JSON that is not an integer, and that a double would
// round, is `RawJson` whose `toString` returns its text.

export type Json = null | boolean | number | string | readonly Json[] | JsonObject;
export type JsonObject = { readonly [name: string]: Json };

export type SchemaType =
  'boolean' | 'int8' | 'int16' | 'int32' | 'int64' | 'float' | 'double' | 'string' | 'bytes' | 'array' | 'map' | 'struct';

/**
 * A Kafka Connect schema, in the form that Kafka's JsonConverter writes. Converters and transforms cache their work by the
 * identity of this object, so create it once and reuse it.
 *
 * An `int64` is a number, or a bigint if a number cannot hold it exactly. `bytes` are a Uint8Array. A `map` with string keys is
 * an object. A value of a logical type, such as `org.apache.kafka.connect.data.Decimal`, has the form of its underlying type.
 */
export interface Schema {
  readonly type: SchemaType;
  readonly optional?: boolean;
  /** The name of a struct or of a logical type. */
  readonly name?: string;
  readonly version?: number;
  readonly doc?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  readonly default?: Json;
  /** The fields of a struct. */
  readonly fields?: readonly SchemaField[];
  /** The elements of an array. */
  readonly items?: Schema;
  /** The keys and values of a map. */
  readonly keys?: Schema;
  readonly values?: Schema;
}

export interface SchemaField extends Schema {
  readonly field: string;
}

/** A key or value that is already JSON. See `rawJson`. */
export interface RawJson {
  readonly [rawJsonKey]: string | Uint8Array;
}

// A registered symbol works where `instanceof` would not: a plugin brings its own copy of this package.
export const rawJsonKey: unique symbol = Symbol.for('millrace.connect.rawJson');

/**
 * Marks text or UTF-8 bytes as a whole key or value in JSON, with `bytes` fields in base64. The JSON converter passes it through.
 * It is parsed only if a transform or another converter needs the value. Bytes may be reused once the worker asks for the next
 * batch.
 */
export function rawJson(json: string | Uint8Array): RawJson {
  return { [rawJsonKey]: json };
}

export function isRawJson(value: unknown): value is RawJson {
  return typeof value === 'object' && value !== null && rawJsonKey in value;
}

export interface Header {
  readonly key: string;
  readonly value: string | Uint8Array | null;
}

export interface SourceRecord {
  /** The worker creates the topic if it does not exist. */
  readonly topic: string;
  /** By default, the hash of the key decides. */
  readonly partition?: number | undefined;
  readonly key?: unknown;
  readonly keySchema?: Schema | undefined;
  /** Null is a tombstone. */
  readonly value: unknown;
  readonly valueSchema?: Schema | undefined;
  /** Milliseconds since 1970. The default is the current time. */
  readonly timestamp?: number | undefined;
  readonly headers?: readonly Header[] | undefined;
  /**
   * Why a source could not read this record correctly. Unless a transform drops it, it is then a bad record: see
   * `errors.tolerance`.
   */
  readonly problem?: string | undefined;
}

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

export interface PartitionOffset extends TopicPartition {
  readonly offset: number;
}

/**
 * A record after conversion and transforms. Its key and value are never `RawJson`, except for a number that a double would round.
 */
export interface SinkRecord extends SourceRecord {
  readonly key: unknown;
  /** Where the record is stored. A transform may change `topic`, but never this. */
  readonly origin: PartitionOffset;
}
