// The codecs of the Kafka protocol's primitive types: numbers, UUIDs, strings, bytes and records. compile.ts combines them into
// the codecs of arrays, structs and whole messages. In a *flexible* version of a message, lengths are compact varints (KIP-482).

import type { Scalar } from './field.js';
import { noUuid } from './field.js';
import type { Reader } from './reader.js';
import type { Span, Writer } from './writer.js';

/** The encoder and decoder for one field in one version. */
export interface FieldCodec {
  /** The minimum encoded size in bytes. */
  readonly sizeMin: number;
  readonly read: (reader: Reader) => unknown;
  /** Receives only values of the field's own type, which `Encodable` guarantees. */
  readonly write: (writer: Writer, value: never) => void;
  /** Encodes a large value in steps, with pauses for other work. Present only if the value can contain an array of structs. */
  readonly stepwise?: {
    readonly isLarge: (value: never) => boolean;
    readonly write: (writer: Writer, value: never) => Generator<void, void>;
  };
}

interface ScalarDefinition {
  /** The value of an absent field that has no explicit default. */
  readonly zero: unknown;
  readonly codec: (isFlexible: boolean, isNullable: boolean) => FieldCodec;
}

function fixed<T>(
  sizeMin: number,
  zero: T,
  read: (reader: Reader) => T,
  write: (writer: Writer, value: T) => void,
): ScalarDefinition {
  const codec: FieldCodec = { sizeMin, read, write };
  return { zero, codec: () => codec };
}

/**
 * The encoding of a length or count: either an integer in which -1 is null, or a compact varint of the length + 1, in which
 * 0 is null.
 */
export interface LengthPrefix {
  readonly sizeMin: number;
  /** Returns -1 for null. */
  readonly read: (reader: Reader) => number;
  readonly write: (writer: Writer, size: number) => void;
}

const compact: LengthPrefix = {
  sizeMin: 1,
  read: (reader) => reader.varint() - 1,
  write: (writer, size) => writer.varint(size + 1),
};
const short: LengthPrefix = { sizeMin: 2, read: (reader) => reader.int16(), write: (writer, size) => writer.int16(size) };
const long: LengthPrefix = { sizeMin: 4, read: (reader) => reader.int32(), write: (writer, size) => writer.int32(size) };

/** The length prefix used for arrays and bytes. */
export function longPrefix(isFlexible: boolean): LengthPrefix {
  return isFlexible ? compact : long;
}

/** Reads a non-negative length or count, or null if the field is nullable. */
export function readSize(prefix: LengthPrefix, reader: Reader, isNullable: boolean): number | null {
  const size = prefix.read(reader);
  if (size >= 0) return size;
  if (size === -1) return isNullable ? null : reader.fail('field is not nullable in this version');
  return reader.fail(`invalid length ${size}`);
}

export function writeNull(prefix: LengthPrefix, writer: Writer, isNullable: boolean): void {
  if (!isNullable) writer.fail('field is not nullable in this version');
  prefix.write(writer, -1);
}

function prefixed<T>(
  zero: T,
  prefixOf: (isFlexible: boolean) => LengthPrefix,
  read: (reader: Reader, size: number) => T,
  write: (writer: Writer, value: T, prefix: LengthPrefix) => void,
): ScalarDefinition {
  const codec = (isFlexible: boolean, isNullable: boolean): FieldCodec => {
    const prefix = prefixOf(isFlexible);
    return {
      sizeMin: prefix.sizeMin,
      read: (reader) => {
        const size = readSize(prefix, reader, isNullable);
        return size === null ? null : read(reader, size);
      },
      write: (writer: Writer, value: T | null) => {
        if (value === null) writeNull(prefix, writer, isNullable);
        else write(writer, value, prefix);
      },
    };
  };
  return { zero, codec };
}

function readBytes(reader: Reader, size: number): Uint8Array {
  const bytes = reader.view(size);
  reader.countBytes(size);
  return bytes;
}

function writeBytes(writer: Writer, value: Uint8Array, prefix: LengthPrefix): void {
  prefix.write(writer, value.length);
  writer.raw(value);
}

function writeRecords(writer: Writer, value: Uint8Array | Span, prefix: LengthPrefix): void {
  if (value instanceof Uint8Array) {
    writeBytes(writer, value, prefix);
  } else {
    prefix.write(writer, value.size);
    writer.span(value);
  }
}

const empty = new Uint8Array(0);
const shortPrefix = (isFlexible: boolean) => (isFlexible ? compact : short);

export const scalars: Readonly<Record<Scalar, ScalarDefinition>> = {
  boolean: fixed(
    1,
    false,
    (reader) => reader.uint8() !== 0,
    (writer, value) => writer.uint8(value ? 1 : 0),
  ),
  int8: fixed(
    1,
    0,
    (reader) => reader.int8(),
    (writer, value) => writer.int8(value),
  ),
  int16: fixed(
    2,
    0,
    (reader) => reader.int16(),
    (writer, value) => writer.int16(value),
  ),
  uint16: fixed(
    2,
    0,
    (reader) => reader.uint16(),
    (writer, value) => writer.uint16(value),
  ),
  int32: fixed(
    4,
    0,
    (reader) => reader.int32(),
    (writer, value) => writer.int32(value),
  ),
  int64: fixed(
    8,
    0,
    (reader) => reader.int64(),
    (writer, value) => writer.int64(value),
  ),
  float64: fixed(
    8,
    0,
    (reader) => reader.float64(),
    (writer, value) => writer.float64(value),
  ),
  uuid: fixed(
    16,
    noUuid,
    (reader) => reader.uuid(),
    (writer, value) => writer.uuid(value),
  ),
  string: prefixed(
    '',
    shortPrefix,
    (reader, size) => reader.text(size),
    (writer, value, prefix) => writer.text(value, prefix.write),
  ),
  bytes: prefixed(empty, longPrefix, readBytes, writeBytes),
  records: prefixed<Uint8Array | Span>(empty, longPrefix, (reader, size) => reader.view(size), writeRecords),
};
