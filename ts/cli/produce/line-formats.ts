// Turns each input line of `millrace produce` into a record, and adds it to the batcher. A line is a whole value, a key and a
// value around `--key-separator`, or with `--json` a JSON object. Values are passed as ranges of the input, to avoid a copy.

import { encodeValue, parseJson, parseRecordLine, type Serializers } from './json-record.js';
import type { LineHandler } from './lines.js';
import { checkPartition, type OutgoingHeaders, type RecordBatcher } from './record-batcher.js';

/** How input lines are parsed, and the fields common to all records. */
export interface LineFormat {
  readonly key: string | undefined;
  readonly separator: string | undefined;
  readonly json: boolean;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly partition: number | undefined;
  readonly serializers?: Serializers;
}

const encoder = new TextEncoder();

export function lineReader(format: LineFormat, outbox: RecordBatcher): LineHandler {
  const headers = format.headers.map(([name, value]) => ({ name: encoder.encode(name), value: encoder.encode(value) }));
  if (format.json) return jsonLines(format, headers, outbox);
  const { partition, separator, serializers } = format;
  const put: Put =
    serializers?.key || serializers?.value
      ? encodingPut(format, headers, outbox)
      : (key, bytes, from, end) => outbox.put(partition, key, bytes, from, end, headers);
  if (separator !== undefined) return keyedLines(separator, put);
  const key = format.key === undefined ? null : encoder.encode(format.key);
  return (bytes, from, end, lineNumber) => put(key, bytes, from, end, lineNumber);
}

/** Sends a record whose value is a range of `bytes`. */
type Put = (key: Uint8Array | null, bytes: Uint8Array, from: number, end: number, lineNumber: number) => void;

function encodingPut({ partition, serializers = {} }: LineFormat, headers: OutgoingHeaders, outbox: RecordBatcher): Put {
  return (keyText, bytes, from, end, lineNumber) => {
    // An empty line, such as the one that editors leave at the end of a file, is no record.
    if (keyText === null && from === end) return;
    const encode = (text: Uint8Array | null, serialize: Serializers['key']) =>
      text && serialize ? encodeValue(serialize, parseJson(text, lineNumber), lineNumber) : text;
    const key = encode(keyText, serializers.key);
    const value = encode(bytes.subarray(from, end), serializers.value);
    if (value === null) outbox.putTombstone(partition, key, headers, undefined);
    else outbox.put(partition, key, value, 0, value.length, headers);
  };
}

function keyedLines(text: string, put: Put): LineHandler {
  const separator = Buffer.from(text);
  return (bytes, from, end, lineNumber) => {
    const line = Buffer.from(bytes.buffer, bytes.byteOffset + from, end - from);
    const at = line.indexOf(separator);
    if (at < 0) put(null, bytes, from, end, lineNumber);
    else put(line.subarray(0, at), bytes, from + at + separator.length, end, lineNumber);
  };
}

const space = 0x20;

function jsonLines(format: LineFormat, headers: OutgoingHeaders, outbox: RecordBatcher): LineHandler {
  return (bytes, from, end, lineNumber) => {
    let first = from;
    while (first < end && (bytes[first] as number) <= space) first++;
    // Skip blank lines, such as the one that editors leave at the end of a file.
    if (first === end) return;
    const record = parseRecordLine(bytes.subarray(from, end), lineNumber, format.serializers);
    // `--partition` overrides the partition in the JSON, which `consume --json` always includes.
    const requested = format.partition ?? record.partition;
    const partition = requested === undefined ? undefined : checkPartition(requested, outbox.partitions, lineNumber);
    const all = headers.length === 0 ? record.headers : [...headers, ...record.headers];
    const { key, value, timestamp } = record;
    if (value === null) outbox.putTombstone(partition, key, all, timestamp);
    else outbox.put(partition, key, value, 0, value.length, all, timestamp);
  };
}
