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

/** The lookups are written out, because a helper would be called once per byte until V8 has compiled this function. */
export function crc32c(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const stridesEnd = bytes.length - (bytes.length % stride);
  let crc = -1;
  let at = 0;
  for (; at < stridesEnd; at += stride) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc = (tables[0x700 | (low & 0xff)] as number) ^ (tables[0x600 | ((low >>> 8) & 0xff)] as number);
    crc ^= (tables[0x500 | ((low >>> 16) & 0xff)] as number) ^ (tables[0x400 | (low >>> 24)] as number);
    crc ^= (tables[0x300 | (high & 0xff)] as number) ^ (tables[0x200 | ((high >>> 8) & 0xff)] as number);
    crc ^= (tables[0x100 | ((high >>> 16) & 0xff)] as number) ^ (tables[high >>> 24] as number);
  }
  for (; at < bytes.length; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}
