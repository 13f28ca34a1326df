import { decodeBase64 } from '@millrace/common/bytes';
import { exactJson, isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { NewRecord } from '@millrace/protocol/records/build';
import type { RecordHeader } from '@millrace/protocol/records/iterate';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { isNonNegativeInteger, unknownField } from './body.js';

/** A record from a request, with its explicit partition if it has one. */
export interface ParsedRecord {
  readonly record: NewRecord;
  readonly partition: number | undefined;
}

const fields = ['key', 'value', 'headers', 'timestamp', 'partition', 'encoding'];

/** Parses one element of the request's `records` array. Returns an error message on failure. */
export function parseRecord(value: unknown, nowMs: number): Result<ParsedRecord, string> {
  if (!isObject(value)) return failed('a record must be an object');
  const unknown = unknownField(value, fields);
  if (unknown !== undefined) return failed(`unknown record field ${unknown}; valid fields are ${fields.join(', ')}`);
  const { partition, timestamp = nowMs, encoding = 'text' } = value;
  if (partition !== undefined && !isNonNegativeInteger(partition)) return failed('partition must be a non-negative integer');
  if (!isNonNegativeInteger(timestamp))
    return failed('timestamp must be a non-negative integer, in milliseconds since the Unix epoch');
  if (encoding !== 'text' && encoding !== 'base64') return failed('encoding must be "text" or "base64"');
  const key = bytesOf(value['key'], encoding);
  if (!key.ok) return failed(`key: ${key.error}`);
  const body = bytesOf(value['value'], encoding);
  if (!body.ok) return failed(`value: ${body.error}`);
  const headers = headersOf(value['headers'], encoding);
  if (!headers.ok) return headers;
  return ok({ partition, record: { timestamp, key: key.value, value: body.value, headers: headers.value } });
}

type Encoding = 'text' | 'base64';

/** Values other than strings are stored as JSON. */
function bytesOf(value: unknown, encoding: Encoding): Result<Uint8Array | null, string> {
  if (value === undefined || value === null) return ok(null);
  if (typeof value !== 'string') {
    const json = exactJson(value);
    return json.ok ? ok(new TextEncoder().encode(json.value)) : json;
  }
  const bytes = encoding === 'base64' ? decodeBase64(value) : new TextEncoder().encode(value);
  return bytes === undefined ? failed('not valid base64') : ok(bytes);
}

function headersOf(value: unknown, encoding: Encoding): Result<readonly RecordHeader[], string> {
  if (value === undefined) return ok([]);
  if (!isObject(value)) return failed('headers must be an object with string values');
  const headers: RecordHeader[] = [];
  for (const [name, each] of Object.entries(value)) {
    const bytes = bytesOf(each, encoding);
    if (!bytes.ok) return failed(`header ${name}: ${bytes.error}`);
    headers.push({ name: new TextEncoder().encode(name), value: bytes.value });
  }
  return ok(headers);
}

/**
 * Groups records by partition. An explicit partition takes precedence. Keyed records are partitioned as Kafka's clients do
 * it (murmur2). All remaining records go to one partition, chosen by `rotation`.
 */
export function assignPartitions(
  records: readonly ParsedRecord[],
  partitions: number,
  rotation: number,
): ReadonlyMap<number, { readonly indexes: number[]; readonly records: NewRecord[] }> {
  const byPartition = new Map<number, { indexes: number[]; records: NewRecord[] }>();
  for (const [index, { record, partition }] of records.entries()) {
    const { key } = record;
    const target = partition ?? (key === null ? rotation % partitions : partitionOfKey(key, partitions));
    const group = byPartition.getOrInsertComputed(target, () => ({ indexes: [], records: [] }));
    group.indexes.push(index);
    group.records.push(record);
  }
  return byPartition;
}
