// A Kafka consumer gets the list of aborted transactions and skips their batches itself. WebSocket and REST clients never
// receive those records. Each aborted batch is replaced by an empty one with the same offsets, as compaction would leave it,
// so a client's position advances over it without any rule of its own.

import { assert } from '../../model/assert.js';
import type { AbortedTransaction, Failure, ReadResult } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { concatBytes } from '../../wire/concat.js';
import { crc32c } from '../../wire/records/crc32c.js';
import { BatchHeader, noTimestamp } from '../../wire/records/header.js';
import { layout } from '../../wire/records/layout.js';

const compressionBits = 7;

export function hasAborted({ aborted }: Pick<ReadResult, 'aborted'>): boolean {
  return aborted !== undefined && aborted.length > 0;
}

/** Empties the aborted batches of a committed read. If there are any, the batches are copied. */
export function withoutAborted<R extends ReadResult>(read: R): Result<R, Failure> {
  const { batches, aborted = [] } = read;
  if (batches === undefined || aborted.length === 0) return ok(read);
  assert(batches.file === undefined, 'a read with aborted transactions is never a file region');
  const bytes = concatBytes(batches.parts);
  const size = emptyAborted(bytes, aborted);
  if (size === undefined)
    return failed({ error: 'corrupt-log', message: `a batch at or after offset ${batches.base} is damaged` });
  return ok({ ...read, aborted: undefined, batches: { ...batches, parts: [bytes.subarray(0, size)], size } });
}

/** Works in place. Returns the new size, or `undefined` if the bytes are not whole batches. */
function emptyAborted(bytes: Uint8Array, aborted: readonly AbortedTransaction[]): number | undefined {
  /** The producers that are inside an aborted transaction at the current batch. */
  const producers = new Set<number>();
  let begunCount = 0;
  let end = 0;
  for (let at = 0; at < bytes.length; ) {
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
