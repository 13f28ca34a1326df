// Pure JavaScript CRC32C for browsers. On Node, callers inject the native implementation, which is many times faster.
// Uses slicing-by-8: table k holds the checksum of a byte followed by k zero bytes, so each step consumes eight bytes.

/** A CRC32C function, as passed to the batch builders and checks. */
export type Crc32c = (bytes: Uint8Array) => number;

const polynomial = 0x82f63b78;
const stride = 8;
const tables = makeTables();

function makeTables(): Uint32Array {
  const result = new Uint32Array(stride * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? polynomial : 0);
    result[byte] = crc;
  }
  for (let index = 256; index < result.length; index++) {
    const crc = result[index - 256] ?? 0;
    result[index] = (crc >>> 8) ^ (result[crc & 0xff] ?? 0);
  }
  return result;
}

function entry(table: number, byte: number): number {
  // The index is always in range: there are eight tables of 256 entries.
  return tables[(table << 8) | (byte & 0xff)] as number;
}

export function crc32c(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const stridesEnd = bytes.length - (bytes.length % stride);
  let crc = -1;
  let at = 0;
  for (; at < stridesEnd; at += stride) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc = entry(7, low) ^ entry(6, low >>> 8) ^ entry(5, low >>> 16) ^ entry(4, low >>> 24);
    crc ^= entry(3, high) ^ entry(2, high >>> 8) ^ entry(1, high >>> 16) ^ entry(0, high >>> 24);
  }
  for (; at < bytes.length; at++) crc = (crc >>> 8) ^ entry(0, crc ^ view.getUint8(at));
  return ~crc >>> 0;
}
