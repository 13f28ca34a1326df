import { parseRecordLine } from './json-record.js';
import type { LineHandler } from './lines.js';
import { checkPartition, type OutgoingHeaders, type RecordBatcher } from './record-batcher.js';

/** How input lines are parsed, and the fields common to all records. */
export interface LineFormat {
  readonly key: string | undefined;
  readonly separator: string | undefined;
  readonly json: boolean;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly partition: number | undefined;
}

const encoder = new TextEncoder();

export function lineReader(format: LineFormat, outbox: RecordBatcher): LineHandler {
  const headers = format.headers.map(([name, value]) => ({ name: encoder.encode(name), value: encoder.encode(value) }));
  if (format.json) return jsonLines(format, headers, outbox);
  if (format.separator !== undefined) return keyedLines(format, format.separator, headers, outbox);
  const key = format.key === undefined ? null : encoder.encode(format.key);
  const { partition } = format;
  return (bytes, from, end) => outbox.put(partition, key, bytes, from, end, headers);
}

function keyedLines({ partition }: LineFormat, text: string, headers: OutgoingHeaders, outbox: RecordBatcher): LineHandler {
  const separator = Buffer.from(text);
  return (bytes, from, end) => {
    const line = Buffer.from(bytes.buffer, bytes.byteOffset + from, end - from);
    const at = line.indexOf(separator);
    if (at < 0) outbox.put(partition, null, bytes, from, end, headers);
    else outbox.put(partition, line.subarray(0, at), bytes, from + at + separator.length, end, headers);
  };
}

const space = 0x20;

function jsonLines(format: LineFormat, headers: OutgoingHeaders, outbox: RecordBatcher): LineHandler {
  return (bytes, from, end, lineNumber) => {
    let first = from;
    while (first < end && (bytes[first] as number) <= space) first++;
    // Skip blank lines, such as the one that editors leave at the end of a file.
    if (first === end) return;
    const record = parseRecordLine(bytes.subarray(from, end), lineNumber);
    // `--partition` overrides the partition in the JSON, which `consume --json` always includes.
    const requested = format.partition ?? record.partition;
    const partition = requested === undefined ? undefined : checkPartition(requested, outbox.partitions, lineNumber);
    const all = headers.length === 0 ? record.headers : [...headers, ...record.headers];
    const { key, value, timestamp } = record;
    if (value === null) outbox.putTombstone(partition, key, all, timestamp);
    else outbox.put(partition, key, value, 0, value.length, all, timestamp);
  };
}
