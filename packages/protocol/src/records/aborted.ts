// Removes the records of aborted transactions from fetched batches. A Kafka consumer does this itself, from the list of aborted
// transactions in a Fetch response. The node does it here for clients of its other protocols, and a mirror for what it copies.
//
// An aborted batch keeps its 61-byte header, with a record count of 0. If it covered offsets 10 to 14, a reader still moves on to
// 15, but gets no records.

import { crc32c } from './crc32c.js';
import { BatchHeader, layout, noTimestamp } from './header.js';

const compressionBits = 7;

interface Aborted {
  readonly producerId: number;
  readonly firstOffset: number;
}

/**
 * Empties the batches of aborted transactions in place. `aborted` is ordered by first offset. Returns the new size, or
 * `undefined` if the bytes are not whole batches.
 */
export function emptyAborted(bytes: Uint8Array, aborted: readonly Aborted[]): number | undefined {
  /** The producers that are inside an aborted transaction at the current batch. */
  const producers = new Set<number>();
  let begunCount = 0;
  let end = 0;
  for (let at = 0; at < bytes.length;) {
    const parsed = BatchHeader.parse(bytes.subarray(at));
    if (!parsed.ok || at + parsed.value.size > bytes.length) return undefined;
    const { size, lastOffset, isControl, isTransactional } = parsed.value;
    for (let next = aborted[begunCount]; next !== undefined && next.firstOffset <= lastOffset; next = aborted[++begunCount])
      producers.add(next.producerId);
    const producerId = Number(parsed.value.producerId);
    if (isControl) producers.delete(producerId);
    const isAborted = isTransactional && producers.has(producerId);
    const keptSize = isAborted ? layout.headerSize : size;
    if (end < at) bytes.copyWithin(end, at, at + keptSize);
    if (isAborted) markEmpty(bytes.subarray(end, end + keptSize));
    end += keptSize;
    at += size;
  }
  return end;
}

function markEmpty(header: Uint8Array): void {
  const view = new DataView(header.buffer, header.byteOffset, header.length);
  view.setInt32(layout.length, layout.headerSize - layout.prefixSize);
  view.setInt16(layout.attributes, view.getInt16(layout.attributes) & ~compressionBits);
  view.setBigInt64(layout.firstTimestamp, BigInt(noTimestamp));
  view.setInt32(layout.recordsCount, 0);
  view.setUint32(layout.crc, crc32c(header.subarray(layout.attributes)));
}
