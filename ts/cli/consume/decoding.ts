// Decodes the keys and values that were written with a schema registry, for `millrace consume` and `millrace get`. A "frame" is
// such a key or value, split into its schema ID and its payload. The ID is in a prefix of the bytes or in a header. The SDK's
// `Inspector` fetches the schema and turns the payload into JSON.

import { nullLength, type RecordScan, readHeaders } from '@millrace/client';
import { type Frame, mayHavePrefix, readFrame } from '@millrace/client/internal/registry/framing';
import type { Inspector } from '@millrace/client/internal/registry/inspector';
import type { Decoded } from '@millrace/client/internal/registry/json-lines';

export interface Frames {
  readonly key: Frame | undefined;
  readonly value: Frame | undefined;
}

const headersMax = 1_000;
const underscore = 0x5f;
const nameDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns undefined if the record names no schema. For text without headers, it allocates nothing. */
export function framesOf(scan: RecordScan, includesKey: boolean): Frames | undefined {
  const { bytes, keyFrom, keyEnd, valueFrom, valueEnd } = scan;
  if (scan.headersCount === 0 && !mayHavePrefix(bytes, valueFrom, valueEnd) && !mayHavePrefix(bytes, keyFrom, keyEnd))
    return undefined;
  const headers = readHeaders(scan, headersMax)
    .filter(({ name }) => name[0] === underscore)
    .map(({ name, value }) => ({ name: nameDecoder.decode(name), value }));
  const key = includesKey && keyEnd !== nullLength ? readFrame(bytes.subarray(keyFrom, keyEnd), headers, 'key') : undefined;
  const value = valueEnd !== nullLength ? readFrame(bytes.subarray(valueFrom, valueEnd), headers, 'value') : undefined;
  return (key ?? value) && { key, value };
}

export async function decodeFrames(inspector: Inspector, { key, value }: Frames): Promise<Decoded> {
  if (key !== undefined) await inspector.load(key);
  if (value !== undefined) await inspector.load(value);
  return { key: key && inspector.inspect(key), value: value && inspector.inspect(value) };
}
