import type { Offset } from '../../model/offset.js';
import type { Failure } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { BatchHeader, recordsOf } from '../../wire/records/header.js';
import { type BatchRecord, iterateRecords } from '../../wire/records/iterate.js';
import { layout } from '../../wire/records/layout.js';
import type { BytesView, DecodedRecords, RecordView, ViewLimits } from './ports.js';

/** Decompresses the records of one batch, up to `sizeMax` bytes. */
export type Decompress = (batch: Uint8Array, sizeMax: number) => Result<Uint8Array, Failure>;

/**
 * Maximum decompressed size of one batch, which is often many times its compressed size. The worker thread holds only one
 * decompressed batch at a time.
 */
const decompressedSizeMax = 64 << 20;

/** Decodes complete batches into the JSON form of their records, skipping control batches. Runs on a pool worker. */
export function decodeRecords(
  batches: Uint8Array,
  from: Offset,
  limits: ViewLimits,
  decompress: Decompress,
): Result<DecodedRecords, Failure> {
  const views: RecordView[] = [];
  let next = from;
  let size = 0;
  for (let at = 0; at + layout.headerSize <= batches.length; ) {
    const parsed = BatchHeader.parse(batches.subarray(at));
    if (!parsed.ok || at + parsed.value.size > batches.length) return failed({ error: 'corrupt-log' });
    const header = parsed.value;
    const batch = batches.subarray(at, at + header.size);
    at += header.size;
    if (header.lastOffset < from) continue;
    if (views.length >= limits.countMax) break;
    const records = header.isControl ? ok(new Uint8Array(0)) : uncompressed(batch, header, decompress);
    // Return the records before the bad batch. The next request starts at it and gets the error.
    if (!records.ok) return views.length > 0 ? ok({ records: views, next }) : records;
    for (const record of header.isControl ? [] : iterateRecords(header, records.value)) {
      if (!record.ok) return failed({ error: 'corrupt-log', message: `the batch at offset ${header.baseOffset} cannot be read` });
      if (record.value.offset < from) continue;
      size += sizeOf(record.value);
      if (views.length >= limits.countMax || (size > limits.sizeMax && views.length > 0)) return ok({ records: views, next });
      views.push(viewOf(record.value));
      next = (record.value.offset + 1) as Offset;
    }
    next = (header.lastOffset + 1) as Offset;
  }
  return ok({ records: views, next });
}

function uncompressed(batch: Uint8Array, header: BatchHeader, decompress: Decompress): Result<Uint8Array, Failure> {
  return header.compression === 'none' ? ok(recordsOf(batch, header)) : decompress(batch, decompressedSizeMax);
}

function sizeOf({ key, value, headers }: BatchRecord): number {
  const headersSize = headers.reduce((sum, header) => sum + header.name.length + (header.value?.length ?? 0), 0);
  return (key?.length ?? 0) + (value?.length ?? 0) + headersSize;
}

function viewOf({ offset, timestamp, key, value, headers }: BatchRecord): RecordView {
  const named = headers.map((header) => ({ name: bytesView(header.name).text ?? '', value: bytesView(header.value) }));
  return { offset, timestamp, key: bytesView(key), value: bytesView(value), headers: named };
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function bytesView(bytes: Uint8Array | null): BytesView {
  if (bytes === null) return { text: null };
  try {
    return { text: utf8.decode(bytes) };
  } catch {
    return { text: Buffer.from(bytes).toString('base64'), encoding: 'base64' };
  }
}
