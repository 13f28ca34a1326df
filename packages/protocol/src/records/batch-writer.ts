// Encodes a Kafka record batch (magic 2) for a producer, as its records arrive. `BatchWriter` writes the records and most of the
// header. `stampBatch` adds the producer ID, sequence and CRC separately, so that they can be set just before the batch is sent.
// build.ts is the alternative for records that are all known in advance.

import { assert } from '@millrace/common/assert';
import type { Crc32c } from './crc32c.js';
import { attributeBits, type CompressionName, compressions, layout, magic, noTimestamp } from './header.js';
import type { RecordHeader } from './iterate.js';
import { type Cursor, putVarint, varintSize } from './varint.js';

/** The idempotent producer fields, which the broker uses to detect duplicates. */
export interface ProducerSequence {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
}

const noHeaders: readonly RecordHeader[] = [];
const initialSize = 4096;

/**
 * Builds a batch one record at a time in its own growable buffer, keeping only the encoded bytes of each record. Unlike
 * with BatchPlan, the final size is not known in advance.
 */
export class BatchWriter {
  #cursor: Cursor;
  #count = 0;
  #firstTimestamp = noTimestamp;
  #maxTimestamp = noTimestamp;

  /** The batch is built in `bytes` for as long as it fits. Their previous content does not matter. */
  constructor(bytes: Uint8Array = new Uint8Array(initialSize)) {
    this.#cursor = { bytes, position: layout.headerSize, end: bytes.length };
  }

  get count(): number {
    return this.#count;
  }

  /** The uncompressed size in bytes. */
  get size(): number {
    return this.#cursor.position;
  }

  append(
    timestamp: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: readonly RecordHeader[] = noHeaders,
  ): void {
    const cursor = this.#beginRecord(timestamp, key, value === null ? -1 : value.length, headers);
    putNullable(cursor, key);
    putNullable(cursor, value);
    this.#endRecord(cursor, headers);
  }

  /** Like `append`, but the value is the range `from` to `end` of `source`. This avoids allocating a view for each record. */
  appendPart(
    timestamp: number,
    key: Uint8Array | null,
    source: Uint8Array,
    from: number,
    end: number,
    headers: readonly RecordHeader[] = noHeaders,
  ): void {
    const cursor = this.#beginRecord(timestamp, key, end - from, headers);
    putNullable(cursor, key);
    putVarint(cursor, end - from);
    copyPart(cursor, source, from, end);
    this.#endRecord(cursor, headers);
  }

  /** Writes the record's fields that precede the key. */
  #beginRecord(timestamp: number, key: Uint8Array | null, valueSize: number, headers: readonly RecordHeader[]): Cursor {
    assert(
      Number.isSafeInteger(timestamp) && timestamp >= noTimestamp,
      'a timestamp must be a non-negative integer in milliseconds, or -1',
    );
    if (this.#count === 0) this.#firstTimestamp = timestamp;
    if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp;
    const delta = timestamp - this.#firstTimestamp;
    const size = recordSize(delta, this.#count, key, valueSize, headers);
    this.#reserve(size + 5);
    const cursor = this.#cursor;
    putVarint(cursor, size);
    cursor.bytes[cursor.position++] = 0;
    putVarint(cursor, delta);
    putVarint(cursor, this.#count);
    return cursor;
  }

  #endRecord(cursor: Cursor, headers: readonly RecordHeader[]): void {
    putVarint(cursor, headers.length);
    for (const header of headers) {
      putNullable(cursor, header.name);
      putNullable(cursor, header.value);
    }
    this.#count++;
  }

  #reserve(size: number): void {
    const { bytes, position } = this.#cursor;
    if (position + size <= bytes.length) return;
    const grown = new Uint8Array(Math.max(bytes.length * 2, position + size));
    grown.set(bytes.subarray(0, position));
    this.#cursor = { bytes: grown, position, end: grown.length };
  }

  /** The encoded records without the batch header, which is the input to compression. */
  records(): Uint8Array {
    return this.#cursor.bytes.subarray(layout.headerSize, this.#cursor.position);
  }

  /**
   * Returns the batch without its producer fields and CRC, which `stampBatch` fills in. Unless `compressed` is given, the
   * result is a view on this writer's buffer.
   */
  finish(compression: CompressionName = 'none', compressed?: Uint8Array): Uint8Array {
    assert(this.#count > 0, 'a batch must contain at least one record');
    const batch = compressed === undefined ? this.#cursor.bytes.subarray(0, this.size) : withHeaderSpace(compressed);
    const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength);
    view.setBigInt64(layout.baseOffset, 0n);
    view.setInt32(layout.length, batch.length - layout.prefixSize);
    view.setInt32(layout.leaderEpoch, -1);
    view.setInt8(layout.magic, magic);
    view.setInt16(layout.attributes, compressions.indexOf(compression));
    view.setInt32(layout.lastOffsetDelta, this.#count - 1);
    view.setBigInt64(layout.firstTimestamp, BigInt(this.#firstTimestamp));
    view.setBigInt64(layout.maxTimestamp, BigInt(this.#maxTimestamp));
    view.setInt32(layout.recordsCount, this.#count);
    return batch;
  }
}

/** Writes the producer fields (-1 if `producer` is omitted) and then the CRC. The batch must not be a control batch. */
export function stampBatch(batch: Uint8Array, crc32c: Crc32c, producer?: ProducerSequence, isTransactional = false): void {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength);
  assert((view.getInt16(layout.attributes) & attributeBits.control) === 0, 'a producer cannot stamp a control batch');
  if (isTransactional) view.setInt16(layout.attributes, view.getInt16(layout.attributes) | attributeBits.transactional);
  view.setBigInt64(layout.producerId, BigInt(producer?.producerId ?? -1));
  view.setInt16(layout.producerEpoch, producer?.producerEpoch ?? -1);
  view.setInt32(layout.baseSequence, producer?.baseSequence ?? -1);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
}

/** An upper bound on the bytes that a record adds to a batch. */
export function recordSizeMax(
  key: Uint8Array | null,
  value: Uint8Array | null,
  headers: readonly RecordHeader[] = noHeaders,
): number {
  let size = 32 + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) size += 10 + header.name.length + (header.value?.length ?? 0);
  return size;
}

/** The size of a record after its length field. A `valueSize` of -1 means a null value. */
export function recordSize(
  timestampDelta: number,
  offsetDelta: number,
  key: Uint8Array | null,
  valueSize: number,
  headers: readonly RecordHeader[],
): number {
  let size = 1 + varintSize(timestampDelta) + varintSize(offsetDelta) + nullableSize(key);
  size += varintSize(valueSize) + Math.max(0, valueSize);
  size += varintSize(headers.length);
  for (const header of headers) size += nullableSize(header.name) + nullableSize(header.value);
  return size;
}

function nullableSize(bytes: Uint8Array | null): number {
  return bytes === null ? 1 : varintSize(bytes.length) + bytes.length;
}

function withHeaderSpace(compressed: Uint8Array): Uint8Array {
  const batch = new Uint8Array(layout.headerSize + compressed.length);
  batch.set(compressed, layout.headerSize);
  return batch;
}

/** Below these sizes, a byte loop is faster than calling `set`, or than creating a subarray and calling `set`. */
const copySizeMin = 24;
const partSizeMin = 96;

export function putNullable(cursor: Cursor, source: Uint8Array | null): void {
  if (source === null) {
    cursor.bytes[cursor.position++] = 1;
    return;
  }
  putVarint(cursor, source.length);
  if (source.length >= copySizeMin) {
    cursor.bytes.set(source, cursor.position);
    cursor.position += source.length;
  } else copyPart(cursor, source, 0, source.length);
}

function copyPart(cursor: Cursor, source: Uint8Array, from: number, end: number): void {
  const { bytes, position } = cursor;
  const size = end - from;
  if (size >= partSizeMin) bytes.set(source.subarray(from, end), position);
  else for (let index = 0; index < size; index++) bytes[position + index] = source[from + index] as number;
  cursor.position += size;
}
