// Encodes a Kafka record batch (magic 2) from records that are all known in advance. A producer that adds one record at a time
// uses batch-writer.ts instead.

import { assert } from '@millrace/common/assert';
import type { Offset } from '../offset.js';
import { putNullable, recordSize } from './batch-writer.js';
import { type Crc32c, crc32c } from './crc32c.js';
import { layout, magic, noProducerId, noTimestamp } from './header.js';
import type { RecordHeader } from './iterate.js';
import { type Cursor, putVarint, varintSize } from './varint.js';

export interface NewRecord {
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
}

/** Optional header fields, which a non-idempotent producer leaves unset. */
export interface BatchOptions {
  readonly baseOffset?: Offset;
  readonly leaderEpoch?: number;
  readonly producerId?: bigint;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  /** A combination of `attributeBits`. */
  readonly attributes?: number;
}

/** The batch length field is an int32. */
const batchSizeMax = 2 ** 31 - 1;

/**
 * An uncompressed batch whose size is computed before it is encoded, so that the caller can claim exactly that much ring
 * space and encode into it. Holds references to the records until then.
 */
export class BatchPlan {
  readonly size: number;
  readonly #records: readonly NewRecord[];
  readonly #recordSizes: readonly number[];
  readonly #firstTimestamp: number;

  constructor(records: readonly NewRecord[]) {
    assert(records.length > 0, 'a batch must contain at least one record');
    assert(records.every(hasTimestamp), 'a timestamp must be a non-negative integer in milliseconds, or -1');
    this.#records = records;
    this.#firstTimestamp = records[0]?.timestamp ?? noTimestamp;
    this.#recordSizes = records.map(({ timestamp, key, value, headers = [] }, index) =>
      recordSize(timestamp - this.#firstTimestamp, index, key, value?.length ?? -1, headers),
    );
    this.size = this.#recordSizes.reduce((sum, size) => sum + varintSize(size) + size, layout.headerSize);
    assert(this.size <= batchSizeMax, `batch of ${this.size} bytes exceeds the maximum batch size`);
  }

  /** Encodes the batch into `target`, which must be exactly `size` bytes long. */
  write(target: Uint8Array, crc32c: Crc32c, options: BatchOptions = {}): void {
    assert(target.length === this.size, `cannot write a batch of ${this.size} bytes into a buffer of ${target.length} bytes`);
    this.#writeRecords(target);
    const view = new DataView(target.buffer, target.byteOffset, target.byteLength);
    this.#writeHeader(view, options);
    view.setUint32(layout.crc, crc32c(target.subarray(layout.attributes)));
  }

  #writeHeader(view: DataView, options: BatchOptions): void {
    const count = this.#records.length;
    const maxTimestamp = this.#records.reduce((max, { timestamp }) => Math.max(max, timestamp), noTimestamp);
    view.setBigInt64(layout.baseOffset, BigInt(options.baseOffset ?? 0));
    view.setInt32(layout.length, this.size - layout.prefixSize);
    view.setInt32(layout.leaderEpoch, options.leaderEpoch ?? -1);
    view.setInt8(layout.magic, magic);
    view.setInt16(layout.attributes, options.attributes ?? 0);
    view.setInt32(layout.lastOffsetDelta, count - 1);
    view.setBigInt64(layout.firstTimestamp, BigInt(this.#firstTimestamp));
    view.setBigInt64(layout.maxTimestamp, BigInt(maxTimestamp));
    view.setBigInt64(layout.producerId, options.producerId ?? noProducerId);
    view.setInt16(layout.producerEpoch, options.producerEpoch ?? -1);
    view.setInt32(layout.baseSequence, options.baseSequence ?? -1);
    view.setInt32(layout.recordsCount, count);
  }

  #writeRecords(target: Uint8Array): void {
    const cursor: Cursor = { bytes: target, position: layout.headerSize, end: target.length };
    for (const [index, record] of this.#records.entries()) {
      putVarint(cursor, this.#recordSizes[index] ?? 0);
      putBody(cursor, record, index, this.#firstTimestamp);
    }
    assert(cursor.position === target.length, 'the encoded records do not match their computed size');
  }
}

function hasTimestamp({ timestamp }: NewRecord): boolean {
  return Number.isSafeInteger(timestamp) && timestamp >= noTimestamp;
}

function putBody(cursor: Cursor, record: NewRecord, index: number, firstTimestamp: number): void {
  const { timestamp, key, value, headers = [] } = record;
  cursor.bytes[cursor.position++] = 0;
  putVarint(cursor, timestamp - firstTimestamp);
  putVarint(cursor, index);
  putNullable(cursor, key);
  putNullable(cursor, value);
  putVarint(cursor, headers.length);
  for (const header of headers) {
    putNullable(cursor, header.name);
    putNullable(cursor, header.value);
  }
}

/** Encodes records as one uncompressed batch. */
export function batchOf(records: readonly NewRecord[], options?: BatchOptions): Uint8Array {
  const plan = new BatchPlan(records);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c, options);
  return batch;
}
