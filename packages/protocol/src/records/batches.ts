// Splits bytes into the Kafka record batches that they hold. Also builds the two kinds of batch that a mirror or a restore adds
// when it *imports* a log, which means that it appends batches at their original offsets.

import { stampBatch } from './batch-writer.js';
import { crc32c } from './crc32c.js';
import { BatchHeader, layout, magic, noTimestamp } from './header.js';
import { encodeMarker } from './marker.js';

export interface StoredBatch {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
  /** The position of the batch in the bytes that were walked. */
  readonly at: number;
}

/** Yields views on consecutive batches. It ignores an incomplete last one, with which Kafka may end a fetch response. */
export function* wholeBatchesOf(bytes: Uint8Array): Generator<StoredBatch, number> {
  let at = 0;
  while (at < bytes.length) {
    const parsed = BatchHeader.parse(bytes.subarray(at));
    if (parsed.ok ? at + parsed.value.size > bytes.length : parsed.error === 'too-short') break;
    if (!parsed.ok) throw new Error(`the batch at byte ${at} is not in record format 2 (${parsed.error})`);
    yield { header: parsed.value, bytes: bytes.subarray(at, at + parsed.value.size), at };
    at += parsed.value.size;
  }
  return at;
}

/** Like `wholeBatchesOf`, but throws if the last batch is incomplete. */
export function* batchesOf(bytes: Uint8Array): Generator<StoredBatch> {
  const end = yield* wholeBatchesOf(bytes);
  if (end < bytes.length) throw new Error(`the batch at byte ${end} of ${bytes.length} is incomplete`);
}

/** A batch without records that takes up one offset. Importing it moves the log end to `offset + 1`. */
export function emptyBatchAt(offset: number): Uint8Array {
  const batch = new Uint8Array(layout.headerSize);
  const view = new DataView(batch.buffer);
  view.setBigInt64(layout.baseOffset, BigInt(offset));
  view.setInt32(layout.length, layout.headerSize - layout.prefixSize);
  view.setInt8(layout.magic, magic);
  view.setBigInt64(layout.firstTimestamp, BigInt(noTimestamp));
  view.setBigInt64(layout.maxTimestamp, BigInt(noTimestamp));
  stampBatch(batch, crc32c);
  return batch;
}

/** A marker that aborts the producer's open transaction. */
export function abortMarkerAt(offset: number, producerId: number, producerEpoch: number, timestamp = noTimestamp): Uint8Array {
  const batch = encodeMarker({ producerId, producerEpoch, coordinatorEpoch: 0, isCommit: false }, timestamp, crc32c);
  new DataView(batch.buffer).setBigInt64(layout.baseOffset, BigInt(offset));
  return batch;
}
