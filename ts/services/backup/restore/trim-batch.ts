import { Codecs } from '@millrace/client/internal/core/compression/codec';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { concatBytes } from '@millrace/common/concat';
import type { StoredBatch } from '@millrace/protocol/records/batches';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { type BatchHeader, noTimestamp, recordsOf } from '@millrace/protocol/records/header';
import { layout } from '@millrace/protocol/records/layout';
import { RecordScan } from '@millrace/protocol/records/scan';
import { takeVarint } from '@millrace/protocol/records/varint';
import { BackupError } from '../job.js';

const codecs = new Codecs(nodeRuntime.codecs);

/** Removes the records after `untilMs` from a batch. The others keep their offsets. Returns no bytes if none is left. */
export async function trimBatch({ header, bytes }: StoredBatch, untilMs: number): Promise<Uint8Array> {
  const { compression = 'none' } = header;
  const stored = recordsOf(bytes, header);
  const kept = selectRecords(header, compression === 'none' ? stored : await codecs.decompress(compression, stored), untilMs);
  const records = concatBytes(kept.records);
  if (records.length === 0) return records;
  const body = compression === 'none' ? records : await codecs.compress(compression, records);
  const batch = concatBytes([bytes.subarray(0, layout.headerSize), body]);
  const view = new DataView(batch.buffer);
  view.setInt32(layout.length, batch.length - layout.prefixSize);
  view.setInt32(layout.lastOffsetDelta, kept.lastOffset - header.baseOffset);
  view.setBigInt64(layout.maxTimestamp, BigInt(kept.maxTimestamp));
  view.setInt32(layout.recordsCount, kept.records.length);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

function selectRecords(header: BatchHeader, bytes: Uint8Array, untilMs: number) {
  const kept = { records: [] as Uint8Array[], lastOffset: 0, maxTimestamp: noTimestamp };
  const scan = new RecordScan(header, bytes);
  const cursor = { bytes, position: 0, end: bytes.length };
  while (scan.next()) {
    const start = cursor.position;
    const size = takeVarint(cursor) ?? 0;
    cursor.position += size;
    if (scan.timestamp > untilMs) continue;
    kept.records.push(bytes.subarray(start, cursor.position));
    kept.lastOffset = scan.offset;
    kept.maxTimestamp = Math.max(kept.maxTimestamp, scan.timestamp);
  }
  if (scan.problem === undefined) return kept;
  throw new BackupError(
    `the batch at offset ${header.baseOffset} has malformed records (${scan.problem}); restore without --until`,
  );
}
