// Batches that an importer adds to those that it copies.

import { crc32c } from './crc32c.js';
import { noProducerId, noTimestamp } from './header.js';
import { layout, magic } from './layout.js';
import { encodeMarker } from './marker.js';

/** A batch without records that takes up one offset. Importing it moves the log end to `offset + 1`. */
export function emptyBatchAt(offset: number): Uint8Array {
  const batch = new Uint8Array(layout.headerSize);
  const view = new DataView(batch.buffer);
  view.setBigInt64(layout.baseOffset, BigInt(offset));
  view.setInt32(layout.length, layout.headerSize - layout.prefixSize);
  view.setInt8(layout.magic, magic);
  view.setBigInt64(layout.firstTimestamp, BigInt(noTimestamp));
  view.setBigInt64(layout.maxTimestamp, BigInt(noTimestamp));
  view.setBigInt64(layout.producerId, noProducerId);
  view.setInt16(layout.producerEpoch, -1);
  view.setInt32(layout.baseSequence, -1);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

/** A marker that aborts the producer's open transaction. */
export function abortMarkerAt(offset: number, producerId: number, producerEpoch: number, timestamp = noTimestamp): Uint8Array {
  const batch = encodeMarker({ producerId, producerEpoch, coordinatorEpoch: 0, isCommit: false }, timestamp, crc32c);
  new DataView(batch.buffer).setBigInt64(layout.baseOffset, BigInt(offset));
  return batch;
}
