import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { recordWork } from '../../ts/native/codec.js';
import { batchOf } from './store.js';

// Batches with a valid CRC that no well-behaved producer would send.

export const codecIds = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
export type CodecName = keyof typeof codecIds;

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = ((value << 1) ^ (value >> 31)) >>> 0;
  for (; rest >= 0x80; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80);
  return Buffer.from([...bytes, rest]);
}

/** Encodes a record with a null key, a value of zeros, and headers whose names and values are empty. */
export function encodedRecord({ offsetDelta = 0, valueSize = 1, headersCount = 0 } = {}): Buffer {
  const fields = [0, 0, offsetDelta, -1, valueSize].map(varint);
  const body = Buffer.concat([...fields, Buffer.alloc(valueSize), varint(headersCount), Buffer.alloc(2 * headersCount)]);
  return Buffer.concat([varint(body.length), body]);
}

/** Wraps any bytes in a batch that claims to hold `count` records. */
export function batchAround(records: Uint8Array, codec: CodecName = 'none', count = 1): Buffer {
  const header = batchOf([''], Date.now()).subarray(0, layout.headerSize);
  const compressed = recordWork.recompress(sealed(Buffer.concat([header, records])), { id: codecIds[codec], level: 3 });
  if (!compressed.ok) throw new Error(compressed.error.message);
  const batch = Buffer.from(compressed.value);
  batch.writeInt32BE(count - 1, layout.lastOffsetDelta);
  batch.writeInt32BE(count, layout.recordsCount);
  return sealed(batch);
}

/** Makes the batch's length and CRC match its bytes. */
export function sealed(batch: Buffer): Buffer {
  batch.writeInt32BE(batch.length - layout.prefixSize, layout.length);
  batch.writeUInt32BE(crc32c(batch.subarray(layout.attributes)), layout.crc);
  return batch;
}

/** Two valid batches of about 2 KB that decompress to about 60 MiB. */
export const zerosBomb = () => batchAround(encodedRecord({ valueSize: 60 << 20 }), 'zstd');
export const headersBomb = () => batchAround(encodedRecord({ headersCount: 31_000_000 }), 'zstd');
