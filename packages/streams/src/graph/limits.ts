import { type ConsumerHeader, maxRecordSize, type RecordPart, schemaIdHeaders } from '@millrace/client';
import { bufferOf } from '@millrace/common/bytes';
import { keyProblem, timestampProblem } from '@millrace/protocol/produce-rules';
import type { TopicLimits } from '../contract.js';

// The broker rejects a whole batch, long after the input record that caused it was processed, and would reject it again after
// every restart. So each record is checked before it is written, while the error policy can still handle its input.
// runtime/rejections.ts covers the cases that this check cannot foresee.

export interface OutputRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestamp: number;
  readonly headers: readonly ConsumerHeader[];
}

/** The most that a batch of one record adds to the record's key, value and headers: the batch header and the record's fields. */
const batchOverhead = 61 + maxRecordSize(null, null);
const headerOverhead = 10;

/** The bytes of a record's key, value and headers. */
export function payloadSize({ key, value, headers }: Omit<OutputRecord, 'timestamp'>): number {
  let size = (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) size += headerOverhead + Buffer.byteLength(header.name) + (header.value?.length ?? 0);
  return size;
}

/** The bytes that are left for the key, value and headers of one record. */
export const payloadSizeMax = (limits: TopicLimits | undefined) => (limits?.batchSizeMax ?? Infinity) - batchOverhead;

/** Returns why a record with `size` bytes of key, value and headers is too large, if it is. */
export function sizeProblem(size: number, limits: TopicLimits | undefined): string | undefined {
  if (size <= payloadSizeMax(limits)) return undefined;
  const settings = "the topic's max.message.bytes and the nodes' message-size-max";
  return `it has ${size} bytes, and ${settings} leave room for ${payloadSizeMax(limits)}`;
}

/** In Confluent's wire format, a schema ID is the byte 0 and a 4-byte number. A header may have the byte 1 and a 16-byte GUID. */
const schemaIdSize = 5;
const headerSchemaIdSizeMax = 17;

/** Returns the bytes that schema validation reads from a record, as text. Records with equal results get the same verdict. */
export function schemaIdsOf(record: Omit<OutputRecord, 'timestamp'>, { validatedParts }: TopicLimits): string {
  const idOf = (part: RecordPart) => {
    const data = record[part];
    if (data === null) return 'null';
    const header = record.headers.findLast(({ name }) => name === schemaIdHeaders[part])?.value;
    if (header) return `header ${bufferOf(header).toString('hex', 0, headerSchemaIdSizeMax)}`;
    return data[0] === 0 ? bufferOf(data).toString('hex', 0, schemaIdSize) : 'none';
  };
  return validatedParts.map(idOf).join();
}

function schemaProblem(record: OutputRecord, limits: TopicLimits | undefined): string | undefined {
  if (!limits?.invalidSchemaIds?.size) return undefined;
  const reason = limits.invalidSchemaIds.get(schemaIdsOf(record, limits));
  return reason && `it fails schema validation, like an earlier batch: ${reason}`;
}

/** Returns why the broker would reject the record, if it would. */
export function recordProblem(record: OutputRecord, limits: TopicLimits | undefined, now: number): string | undefined {
  const { key, timestamp } = record;
  return (
    keyProblem(key, limits) ??
    sizeProblem(payloadSize(record), limits) ??
    timestampProblem(timestamp, limits, now) ??
    schemaProblem(record, limits)
  );
}

/**
 * Returns the error for a record that cannot be written. It quotes the key, because some results have no input record to name.
 */
export function unwritable(topic: string, key: Uint8Array | null, problem: string): RangeError {
  const keyText = key === null ? '' : ` with the key ${JSON.stringify(Buffer.from(key.subarray(0, 100)).toString())}`;
  return new RangeError(`cannot write a record${keyText} to ${topic}: ${problem}`);
}
