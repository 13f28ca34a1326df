import { nullLength, type RawBatch, readHeaders } from '@millrace/client';
import { headersMax, type SourceRecord } from './row.js';

/** Longer header names are cut. */
const nameSizeMax = 1024;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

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
    name: decoder.decode(header.name.subarray(0, nameSizeMax)),
    value: header.value,
  }));
  return { partition: batch.partition, offset, timestamp, key, value, headers, headersCount };
}
