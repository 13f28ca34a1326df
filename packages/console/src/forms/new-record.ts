import { messageOf } from '@millrace/common/result';
import { bytesOfHex, type Encoding } from '../format/bytes.js';

export interface HeaderForm {
  readonly name: string;
  readonly value: string;
}

/** The raw contents of the produce form. */
export interface RecordForm {
  readonly key: string;
  readonly value: string;
  readonly encoding: Encoding;
  /** Sends a null value (a tombstone), which deletes the key in a compacted topic. */
  readonly hasNoValue: boolean;
  /** If empty, the partition is chosen by key, or round-robin without one. */
  readonly partition: string;
  readonly headers: readonly HeaderForm[];
}

export interface RecordRequest {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly partition: number | undefined;
  readonly headers: readonly (readonly [string, string])[];
}

export type RecordResult =
  | { readonly isValid: true; readonly request: RecordRequest }
  | { readonly isValid: false; readonly field: 'value' | 'headers'; readonly why: string };

const encoder = new TextEncoder();

export function parseRecordForm({ key, value, encoding, hasNoValue, partition, headers }: RecordForm): RecordResult {
  const bytes = hasNoValue ? null : encodeValue(value, encoding);
  if (typeof bytes === 'string') return { isValid: false, field: 'value', why: bytes };
  const named = headers.filter((header) => header.name !== '' || header.value !== '');
  if (named.some((header) => header.name === '')) return { isValid: false, field: 'headers', why: 'Every header needs a name.' };
  return {
    isValid: true,
    request: {
      key: key === '' ? null : encoder.encode(key),
      value: bytes,
      partition: partition === '' ? undefined : Number(partition),
      headers: named.map((header) => [header.name, header.value] as const),
    },
  };
}

/** Encodes the value, or returns an error message as a string. */
function encodeValue(value: string, encoding: Encoding): Uint8Array | string {
  switch (encoding) {
    case 'text':
      return encoder.encode(value);
    case 'hex':
      return bytesOfHex(value) ?? 'Enter pairs of hexadecimal digits, such as 00 ff 7a.';
    case 'json':
      try {
        JSON.parse(value);
        return encoder.encode(value);
      } catch (error) {
        return `Invalid JSON: ${messageOf(error)}`;
      }
  }
}
