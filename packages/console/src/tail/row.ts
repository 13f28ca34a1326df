import { nullLength, readHeaders } from '@millrace/client';
import type { FoundRecord } from '@millrace/client/admin';
import type { RawBatch } from '@millrace/client/low-level';
import { bytesOfView } from '@millrace/protocol/admin/found-records';
import type { QueriedRecord } from '@millrace/protocol/record-query';
import { text } from '../format/bytes.js';

/** A possibly truncated copy of a key or value. `bytes` is null for a null field. */
export interface TruncatedBytes {
  readonly bytes: Uint8Array | null;
  /** The original size, which may exceed the bytes kept. */
  readonly size: number;
}

export interface RowHeader {
  readonly name: string;
  readonly value: TruncatedBytes;
}

/** A record in the list. It owns copies of its bytes, because a view would keep the whole batch in memory. */
export interface RecordRow {
  readonly kind: 'record';
  readonly partition: number;
  readonly offset: number;
  /** Milliseconds since the Unix epoch, or -1 if the record has no timestamp. */
  readonly timestamp: number;
  readonly key: TruncatedBytes;
  readonly value: TruncatedBytes;
  readonly headers: readonly RowHeader[];
  /** The record's number of headers, which may exceed those kept. */
  readonly headersCount: number;
}

/** A notice shown between records, for example that records were deleted or the topic was recreated. */
export interface EventRow {
  readonly kind: 'event';
  readonly partition: number;
  readonly text: string;
}

export type Row = RecordRow | EventRow;

/** The fields of an SDK record that a row needs. */
export interface SourceRecord extends QueriedRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  /** The record's number of headers, if `headers` may be incomplete. */
  readonly headersCount?: number;
}

/** Maximum bytes kept of one key, value or header. */
const keptSizeMax = 256 * 1024;
const headersMax = 100;

export function rowOf(record: SourceRecord): RecordRow {
  const { partition, offset, timestamp, key, value, headers, headersCount = headers.length } = record;
  const kept = headers.slice(0, headersMax).map((header) => ({ name: header.name, value: copyTruncated(header.value) }));
  return {
    kind: 'record',
    partition,
    offset,
    timestamp,
    key: copyTruncated(key),
    value: copyTruncated(value),
    headers: kept,
    headersCount,
  };
}

/** The row of a record from a search, which the node may have truncated already. */
export function rowOfFound({ key, value, headers, headersCount = headers.length, ...place }: FoundRecord): RecordRow {
  const kept = (view: FoundRecord['key']): TruncatedBytes => {
    const copy = copyTruncated(bytesOfView(view));
    return { ...copy, size: view.size ?? copy.size };
  };
  const keptHeaders = headers.slice(0, headersMax).map((header) => ({ name: header.name, value: kept(header.value) }));
  return { ...place, kind: 'record', key: kept(key), value: kept(value), headers: keptHeaders, headersCount };
}

/** Converts a row back to a record, with its possibly truncated bytes. */
export function sourceOf({ partition, offset, timestamp, key, value, headers }: RecordRow): SourceRecord {
  const kept = headers.map((header) => ({ name: header.name, value: header.value.bytes }));
  return { partition, offset, timestamp, key: key.bytes, value: value.bytes, headers: kept };
}

function copyTruncated(bytes: Uint8Array | null): TruncatedBytes {
  if (bytes === null) return { bytes: null, size: 0 };
  return { bytes: bytes.slice(0, keptSizeMax), size: bytes.length };
}

/** Estimates a row's memory use: its bytes plus object overhead. */
export function sizeOf(row: Row): number {
  if (row.kind === 'event') return 200;
  const headers = row.headers.reduce((sum, { name, value }) => sum + name.length * 2 + lengthOf(value) + 100, 0);
  return 300 + lengthOf(row.key) + lengthOf(row.value) + headers;
}

const lengthOf = ({ bytes }: TruncatedBytes) => bytes?.length ?? 0;

/**
 * The record selected in the list. It keeps its own reference to the row, which therefore survives eviction from the
 * buffer.
 */
export interface SelectedRecord {
  /** The row's number in the buffer. */
  readonly number: number;
  readonly row: RecordRow;
}

/** Longer header names are cut. */
const nameSizeMax = 1024;

/**
 * Reads the next record of a batch, with only the headers that a row keeps. A small compressed batch can hold millions of
 * records or headers, and an object for each of them at once would freeze the page.
 */
export function nextRecord(batch: RawBatch): SourceRecord | undefined {
  const scan = batch.next();
  if (scan === undefined) return undefined;
  const { offset, timestamp, headersCount } = scan;
  const field = (from: number, end: number) => (end === nullLength ? null : scan.bytes.subarray(from, end));
  const key = field(scan.keyFrom, scan.keyEnd);
  const value = field(scan.valueFrom, scan.valueEnd);
  const headers = readHeaders(scan, headersMax).map((header) => ({
    name: text(header.name.subarray(0, nameSizeMax)),
    value: header.value,
  }));
  return { partition: batch.partition, offset, timestamp, key, value, headers, headersCount };
}
