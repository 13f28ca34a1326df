// Builds batches from records that were picked out of other batches. As after compaction, the records keep their offsets, and a
// batch may cover offsets for which it has no records.

import type { Offset } from '@millrace/protocol/offset';
import { stampBatch } from '@millrace/protocol/records/batch-writer';
import type { Crc32c } from '@millrace/protocol/records/crc32c';
import { layout, magic, noTimestamp } from '@millrace/protocol/records/header';
import { putVarint, varintSize } from '@millrace/protocol/records/varint';

export interface SparseRecord {
  readonly offset: Offset;
  readonly timestamp: number;
  /** The encoded key, value and headers, with one character per byte. */
  readonly body: string;
}

/** The most that a record's length, attributes, timestamp delta and offset delta add to its body. */
const recordOverheadMax = 20;

/**
 * Encodes an uncompressed batch without a producer, whose last offset is `next - 1`. The records are in offset order, and the
 * first is less than 2^31 before `next`.
 */
export function sparseBatch(records: readonly SparseRecord[], next: Offset, leaderEpoch: number, crc32c: Crc32c): Uint8Array {
  const { offset: base = next - 1, timestamp: firstTimestamp = noTimestamp } = records[0] ?? {};
  const sizeMax = records.reduce((sum, { body }) => sum + recordOverheadMax + body.length, layout.headerSize as number);
  const bytes = Buffer.allocUnsafe(sizeMax);
  const cursor = { bytes, position: layout.headerSize as number, end: sizeMax };
  let maxTimestamp = noTimestamp;
  for (const { offset, timestamp, body } of records) {
    putVarint(cursor, 1 + varintSize(timestamp - firstTimestamp) + varintSize(offset - base) + body.length);
    bytes[cursor.position++] = 0;
    putVarint(cursor, timestamp - firstTimestamp);
    putVarint(cursor, offset - base);
    cursor.position += bytes.write(body, cursor.position, 'latin1');
    maxTimestamp = Math.max(maxTimestamp, timestamp);
  }
  const batch = bytes.subarray(0, cursor.position);
  batch.writeBigInt64BE(BigInt(base), layout.baseOffset);
  batch.writeInt32BE(batch.length - layout.prefixSize, layout.length);
  batch.writeInt32BE(leaderEpoch, layout.leaderEpoch);
  batch.writeInt8(magic, layout.magic);
  batch.writeInt16BE(0, layout.attributes);
  batch.writeInt32BE(next - 1 - base, layout.lastOffsetDelta);
  batch.writeBigInt64BE(BigInt(firstTimestamp), layout.firstTimestamp);
  batch.writeBigInt64BE(BigInt(maxTimestamp), layout.maxTimestamp);
  batch.writeInt32BE(records.length, layout.recordsCount);
  stampBatch(batch, crc32c);
  return batch;
}
