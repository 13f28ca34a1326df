import type { AckedDurability } from '../../../wire/proto/enums.js';
import type { RecordHeader } from '../../../wire/records/iterate.js';
import { invalidArgument } from '../errors.js';
import { type Bytes, defaultSerializer } from '../serde.js';

export interface ProducerRecord<Key = Bytes, Value = Bytes> {
  readonly topic: string;
  readonly key?: Key;
  readonly value?: Value;
  readonly headers?: Readonly<Record<string, Bytes>> | readonly (readonly [string, Bytes])[];
  /** A Date, or milliseconds since the Unix epoch. Defaults to the current time. */
  readonly timestamp?: number | Date;
  readonly partition?: number;
}

/** A serialized record, ready to be appended to a batch. */
export interface EncodedRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  readonly timestamp: number;
  /** Upper bound on the record's size in a batch. */
  readonly size: number;
}

/** Metadata of an acknowledged record. */
export interface RecordMetadata {
  readonly topic: string;
  readonly partition: number;
  /** Undefined if the server did not report it: with acks `none`, or for a duplicate whose original is too old to be found. */
  readonly offset: number | undefined;
  /** The record's timestamp, or the server's time if the topic uses LogAppendTime. */
  readonly timestamp: number;
  /** The durability that the acknowledgement guarantees. */
  readonly durability: AckedDurability;
  /** Whether an earlier attempt had already stored the record. */
  readonly isDuplicate: boolean;
}

const noHeaders: readonly RecordHeader[] = [];
const encoder = new TextEncoder();

export function headersOf(headers: ProducerRecord['headers']): readonly RecordHeader[] {
  if (headers === undefined) return noHeaders;
  const rows = Array.isArray(headers) ? (headers as readonly (readonly [string, Bytes])[]) : Object.entries(headers);
  return rows.map(([name, value]) => ({ name: encoder.encode(name), value: defaultSerializer(value, '') }));
}

export function timestampOf(timestamp: number | Date | undefined, now: number): number {
  const value = timestamp === undefined ? now : Number(timestamp);
  const milliseconds = Math.floor(value);
  if (Number.isSafeInteger(milliseconds) && milliseconds >= 0) return milliseconds;
  throw invalidArgument(`invalid timestamp ${String(timestamp)}: expected milliseconds since the Unix epoch`);
}
