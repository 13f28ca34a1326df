import { isUtf8 } from 'node:buffer';
import { failed, ok, type Result } from '@millrace/common/result';
import { BatchHeader } from '@millrace/protocol/records/header';
import { type BatchRecord, iterateRecords } from '@millrace/protocol/records/iterate';
import { decodeMarker } from '@millrace/protocol/records/marker';
import { decompressRecords } from '../../native/codec.js';

/** Maximum decompressed size of one batch's records. */
const recordsSizeMax = 1 << 30;

/** A string if the bytes are valid UTF-8, otherwise `{"base64": …}`. Null if the field is null. */
export type DumpedBytes = string | { readonly base64: string } | null;

export interface DumpedRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: DumpedBytes;
  readonly value: DumpedBytes;
  readonly headers: readonly { readonly name: DumpedBytes; readonly value: DumpedBytes }[];
}

/** Decodes the records of a stored batch, or returns the reason they cannot be decoded. */
export function dumpRecords(batch: Uint8Array): Result<readonly DumpedRecord[], string> {
  const header = BatchHeader.parse(batch);
  if (!header.ok) return header;
  const records = decompressRecords(batch, recordsSizeMax);
  if (!records.ok) return failed(records.error.message);
  const dumped: DumpedRecord[] = [];
  for (const record of iterateRecords(header.value, records.value)) {
    if (!record.ok) return record;
    dumped.push(dumpRecord(record.value));
  }
  return ok(dumped);
}

function dumpRecord({ offset, timestamp, key, value, headers }: BatchRecord): DumpedRecord {
  const dumpedHeaders = headers.map((header) => ({ name: dumpBytes(header.name), value: dumpBytes(header.value) }));
  return { offset, timestamp, key: dumpBytes(key), value: dumpBytes(value), headers: dumpedHeaders };
}

function dumpBytes(bytes: Uint8Array | null): DumpedBytes {
  if (bytes === null) return null;
  const buffer = Buffer.from(bytes);
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString('base64') };
}

/** The marker of a batch that ends a transaction. */
export interface DumpedMarker {
  readonly type: 'commit' | 'abort';
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
}

export function dumpMarker(batch: Uint8Array): DumpedMarker | undefined {
  const header = BatchHeader.parse(batch);
  const marker = header.ok ? decodeMarker(header.value, batch) : undefined;
  if (!header.ok || marker === undefined) return undefined;
  const { producerId, producerEpoch } = header.value;
  const type = marker.isCommit ? 'commit' : 'abort';
  return { type, producerId: Number(producerId), producerEpoch, coordinatorEpoch: marker.coordinatorEpoch };
}
