import { concatBytes } from '@millrace/common/bytes';
import { type ConsumerHeader, type RecordPart, schemaIdHeaders } from '../core/serde.js';
import { ByteWriter } from './formats/binary.js';
import type { SchemaId } from './schema.js';

// Confluent's wire format. A key or value starts with one of these prefixes, unless the prefix is in the record's header
// `__key_schema_id` or `__value_schema_id`:
//
//   0x00 | schema ID, 4 bytes, big-endian | message indexes (Protobuf only)
//   0x01 | schema GUID, 16 bytes          | message indexes (Protobuf only)

const idPrefixSize = 5;
const guidPrefixSize = 17;

export interface Frame {
  readonly id: SchemaId;
  /** Everything after the ID: the message indexes, if any, and the encoded value. */
  readonly payload: Uint8Array;
}

export function startFrame(id: number): ByteWriter {
  const writer = new ByteWriter();
  for (const byte of [0, id >>> 24, id >>> 16, id >>> 8, id]) writer.byte(byte);
  return writer;
}

/** A quick test of a range of bytes, for callers that scan many records. */
export const mayHavePrefix = (bytes: Uint8Array, from: number, end: number) =>
  end - from >= idPrefixSize && (bytes[from] as number) <= 1;

/** Returns undefined if the key or value names no schema. A header takes precedence, as in Confluent's deserializers. */
export function readFrame(bytes: Uint8Array, headers: readonly ConsumerHeader[], part: RecordPart): Frame | undefined {
  const header = headers.findLast(({ name }) => name === schemaIdHeaders[part])?.value;
  const frame = readPrefix(header ?? bytes);
  if (frame === undefined || !header) return frame;
  return { id: frame.id, payload: concatBytes([frame.payload, bytes]) };
}

function readPrefix(bytes: Uint8Array): Frame | undefined {
  if (bytes[0] === 1 && bytes.length >= guidPrefixSize)
    return { id: guidOf(bytes.subarray(1, guidPrefixSize)), payload: bytes.subarray(guidPrefixSize) };
  if (bytes[0] !== 0 || bytes.length < idPrefixSize) return undefined;
  let id = 0;
  for (let index = 1; index < idPrefixSize; index++) id = (id << 8) | (bytes[index] as number);
  return id > 0 ? { id, payload: bytes.subarray(idPrefixSize) } : undefined;
}

function guidOf(bytes: Uint8Array): string {
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
