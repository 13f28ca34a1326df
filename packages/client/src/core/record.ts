import type { AckedDurability } from '@millrace/protocol/proto/enums';
import type { RecordHeader } from '@millrace/protocol/records/iterate';
import { aString, checkArgument, describe, isPlainObject, unknownName } from './arguments.js';
import { serializeDeclared } from './declaration.js';
import { invalidArgument } from './errors.js';
import { type Bytes, defaultSerializer, encodeUtf8, type Serializer } from './serde.js';
import { isDeclared, type Topic, type TypeOf, withNames } from './topic.js';

export type ProducerRecord<Key = Bytes, Value = Bytes, T = string> = RecordFields<Key, Value, T> & KeyRequirement<T>;

/** A record for `write` or for a transaction. Neither accepts `ifOffset`. */
export type UnconditionalRecord<Key, Value, T> = Omit<RecordFields<Key, Value, T>, 'ifOffset'> & KeyRequirement<T>;

/** A state topic rejects a record without a key. */
export type KeyRequirement<T> = [T] extends [{ readonly kind: 'state' }] ? { readonly key: string | Uint8Array } : unknown;

export interface RecordFields<Key, Value, T> {
  /** A declared topic does not use the producer's serializers. */
  readonly topic: T;
  readonly key?: (T extends string ? Key : Bytes) | null | undefined;
  /** Null is a tombstone. A null key or value is stored as null without calling the serializer. */
  readonly value: TypeOf<T, 'input', Value> | null;
  readonly headers?: Readonly<Record<string, Bytes>> | readonly (readonly [string, Bytes])[];
  /** A Date, or milliseconds since the Unix epoch. Defaults to the current time. */
  readonly timestamp?: number | Date;
  readonly partition?: number;
  /**
   * On a state topic, `send` stores the record only if this is the offset of its key's latest record, and otherwise rejects with a
   * `ConflictError`. With null, the key must have no value. So does an explicit undefined, as in `ifOffset: old?.offset`.
   */
  readonly ifOffset?: number | null | undefined;
}

/** Internal. A record with this property gets a batch of its own, so the node's verdict is about that record only. */
export const alone = Symbol();

/** A serialized record, ready to be appended to a batch. */
export interface EncodedRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  readonly timestamp: number;
  /** Upper bound on the record's size in a batch. */
  readonly size: number;
  readonly isAlone?: boolean;
}

/** Metadata of an acknowledged record. */
export interface RecordMetadata {
  readonly topic: string;
  readonly partition: number;
  /** Undefined if the server did not report it: with acks `none`, or for a duplicate whose original is too old to be found. */
  readonly offset: number | undefined;
  /** The record's timestamp, or the server's time if the topic uses LogAppendTime or the client is a visitor. */
  readonly timestamp: number;
  /** The durability that the acknowledgement guarantees. */
  readonly durability: AckedDurability;
  /** Whether an earlier attempt had already stored the record. */
  readonly isDuplicate: boolean;
}

/** Receives the outcome of one record. */
export interface DeliveryObserver {
  resolve(delivery: RecordMetadata): void;
  reject(error: Error): void;
}

const recordFields: readonly string[] = ['topic', 'key', 'value', 'headers', 'timestamp', 'partition', 'ifOffset'];
const noHeaders: readonly RecordHeader[] = [];
const serializeHeader = defaultSerializer('header');

/** Rejects a record with an unknown field or without a value. This runs for every record, so it allocates nothing. */
export function checkRecord(method: string, record: ProducerRecord<unknown, unknown, Topic>): void {
  if (typeof record !== 'object' || record === null || Array.isArray(record))
    throw invalidArgument(`${method}: a record must be an object such as { topic, value }, not ${describe(record)}`);
  for (const name in record) {
    if (name === 'topic' || name === 'value' || name === 'key') continue;
    if (!recordFields.includes(name)) throw unknownName(method, 'field', name, recordFields);
  }
  if (typeof record.topic !== 'string' && !isDeclared(record.topic)) checkArgument(method, 'topic', record.topic, aString);
  if (record.value === undefined) throw invalidArgument(`${method}: value is required; pass value: null for a tombstone`);
}

export function serialize(serializer: Serializer<unknown>, value: unknown, topic: string): Uint8Array | null {
  return value === undefined || value === null ? null : checkSerialized(serializer(value, topic));
}

function checkSerialized(bytes: unknown): Uint8Array | null {
  if (bytes instanceof Uint8Array || bytes === null) return bytes;
  throw invalidArgument(`a serializer must return a Uint8Array or null, not ${describe(bytes)}`);
}

export const serializeKey = defaultSerializer('key');
const serializeBytes = defaultSerializer('value');

/** Serializes a value with the call's own serializer, or else as its topic is declared. */
export function serializeValue(topic: Topic, value: unknown, own?: Serializer<never>): Uint8Array | null {
  if (own === undefined && isDeclared(topic)) return checkSerialized(serializeDeclared(topic, value));
  return serialize((own ?? serializeBytes) as Serializer<unknown>, value, withNames(topic));
}

export function headersOf(headers: ProducerRecord['headers']): readonly RecordHeader[] {
  if (headers === undefined) return noHeaders;
  return headerPairs(headers).map(([name, value]) => ({ name: encodeUtf8(name), value: serializeHeader(value, '') }));
}

export function headerPairs(headers: NonNullable<ProducerRecord['headers']> = []): readonly (readonly [string, Bytes])[] {
  const rows: unknown = isPlainObject(headers) ? Object.entries(headers) : headers;
  if (!Array.isArray(rows) || !rows.every(isHeaderPair))
    throw invalidArgument('headers must be an object such as { name: value }, or an array of [name, value] pairs');
  return rows;
}

function isHeaderPair(row: unknown): row is readonly [string, Bytes] {
  return Array.isArray(row) && row.length === 2 && typeof row[0] === 'string';
}

export function timestampOf(timestamp: number | Date | undefined, now: number): number {
  const value = timestamp === undefined ? now : Number(timestamp);
  const milliseconds = Math.floor(value);
  if (timestamp !== null && Number.isSafeInteger(milliseconds) && milliseconds >= 0) return milliseconds;
  throw invalidArgument(`invalid timestamp ${String(timestamp)}: expected milliseconds since the Unix epoch`);
}
