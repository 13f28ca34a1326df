import { failed, ok, type Result } from '@millrace/common/result';
import type { Offset } from '../offset.js';
import type { BatchHeader } from './header.js';
import { absent, type RecordPlace, type RecordProblem, RecordScan } from './scan.js';
import { type Cursor, takeVarint } from './varint.js';

/** A decoded record. Its key, value and headers are views on the batch, so copy anything that must outlive it. */
export interface BatchRecord {
  readonly offset: Offset;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

export interface RecordHeader {
  /** UTF-8 by convention, but not validated. */
  readonly name: Uint8Array;
  readonly value: Uint8Array | null;
}

/**
 * Iterates over the records in a batch's uncompressed bytes, stopping after the first error. It is lazy, so a consumer that
 * stops early decodes only what it read.
 */
export function* iterateRecords(header: BatchHeader, records: Uint8Array): Generator<Result<BatchRecord, RecordProblem>, void> {
  const scan = new RecordScan(header, records);
  while (scan.next()) yield ok(recordAt(scan));
  if (scan.problem !== undefined) yield failed(scan.problem);
}

/** Creates an object for the scan's current record, with at most `headersMax` of its headers. */
export function recordAt(scan: RecordPlace, headersMax = scan.headersCount): BatchRecord {
  const { bytes, timestamp } = scan;
  const key = scan.keyEnd === absent ? null : bytes.subarray(scan.keyFrom, scan.keyEnd);
  const value = scan.valueEnd === absent ? null : bytes.subarray(scan.valueFrom, scan.valueEnd);
  return { offset: scan.offset as Offset, timestamp, key, value, headers: headersAt(scan, headersMax) };
}

const noHeaders: readonly RecordHeader[] = [];

/** Decodes the headers of the scan's current record, or only the first `countMax`. A record can have millions. */
export function headersAt({ bytes, headersFrom, headersCount }: RecordPlace, countMax = headersCount): readonly RecordHeader[] {
  if (headersCount === 0) return noHeaders;
  const cursor: Cursor = { bytes, position: headersFrom, end: bytes.length };
  const headers: RecordHeader[] = [];
  for (let index = 0; index < Math.min(headersCount, countMax); index++) {
    const name = takeNullable(cursor) ?? new Uint8Array(0);
    headers.push({ name, value: takeNullable(cursor) });
  }
  return headers;
}

/** Reads a field that the scan has already validated. */
function takeNullable(cursor: Cursor): Uint8Array | null {
  const size = takeVarint(cursor) ?? absent;
  if (size < 0) return null;
  const from = cursor.position;
  cursor.position += size;
  return cursor.bytes.subarray(from, cursor.position);
}
