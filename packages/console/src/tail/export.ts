// Writes listed records as a file.

import type { RecordPart } from '@millrace/client';
import type { Inspected } from '@millrace/client/internal/registry/inspector';
import { jsonLine } from '@millrace/client/internal/registry/json-lines';
import { text } from '../format/bytes.js';
import { utc } from '../format/times.js';
import { type RecordRow, sourceOf } from './row.js';

type Decode = (row: RecordRow, part: RecordPart) => Inspected | undefined;

function isTruncated({ key, value, headers, headersCount }: RecordRow): boolean {
  const fields = [key, value, ...headers.map((header) => header.value)];
  return headersCount > headers.length || fields.some(({ bytes, size }) => size > (bytes?.length ?? 0));
}

/** The format of `millrace consume --json`. A record that the list holds only in part also has `"truncated":true`. */
export function jsonLines(topic: string, rows: readonly RecordRow[], decode: Decode): string[] {
  const encoder = new TextEncoder();
  return rows.map((row) => {
    const record = sourceOf(row);
    const headers = record.headers.map(({ name, value }) => ({ name: encoder.encode(name), value }));
    const line = jsonLine(topic, row.partition, { ...record, headers }, { key: decode(row, 'key'), value: decode(row, 'value') });
    return isTruncated(row) ? `${line.slice(0, -2)},"truncated":true}\n` : line;
  });
}

export function csvLines(rows: readonly RecordRow[], decode: Decode): string[] {
  const textOf = (bytes: Uint8Array | null) => (bytes === null ? '' : text(bytes));
  const lines = rows.map((row) => {
    const parts = (['key', 'value'] as const).map((part) => decode(row, part)?.json ?? textOf(row[part].bytes));
    const headers = row.headers.map(({ name, value }) => `${name}=${textOf(value.bytes)}`).join('\n');
    return [utc(row.timestamp), row.partition, row.offset, ...[...parts, headers].map(csvCell), isTruncated(row)].join();
  });
  return ['time,partition,offset,key,value,headers,truncated', ...lines].map((line) => `${line}\r\n`);
}

/**
 * A spreadsheet runs a cell that starts with one of these characters as a formula, unless an apostrophe comes first. In some
 * locales it splits lines at semicolons or tabs and ignores the quotes, so the text after those and after a line break is guarded
 * too.
 */
function csvCell(content: string): string {
  return `"${content.replace(/(^|[;\t\r\n])(?=[ "]*[=+\-@])/g, "$1'").replaceAll('"', '""')}"`;
}
