// The LZ4 block format. Each sequence consists of a token, the literals and a two-byte match distance. The token holds the
// literal length and the match length minus 4, in four bits each. A value of 15 continues in extra bytes of up to 255. The
// last sequence contains only literals.

const matchSizeMin = 4;
/** The format requires the last 5 bytes to be literals, and forbids a match from starting in the last 12 bytes. */
const lastLiterals = 5;
const matchStartMargin = 12;
const distanceMax = 65_535;
const hashBits = 14;

/**
 * Compresses `source` into `target`, which has the same length. Returns the compressed size, or 0 if the block would not
 * shrink.
 */
export function compressBlock(source: Uint8Array, target: Uint8Array): number {
  const view = new DataView(source.buffer, source.byteOffset, source.byteLength);
  const hashTable = new Int32Array(1 << hashBits).fill(-distanceMax - 1);
  let written = 0;
  // The start of the literals (bytes that are copied unchanged) that have not been written yet.
  let anchor = 0;
  let at = 0;
  for (const searchEnd = source.length - matchStartMargin; at < searchEnd;) {
    const prefix = view.getInt32(at, true);
    const hash = Math.imul(prefix, 0x9e3779b1) >>> (32 - hashBits);
    const candidate = hashTable[hash] as number;
    hashTable[hash] = at;
    if (at - candidate > distanceMax || candidate < 0 || view.getInt32(candidate, true) !== prefix) {
      // The step grows by one for every 64 bytes without a match, so data that does not compress is passed over quickly.
      at += 1 + ((at - anchor) >> 6);
      continue;
    }
    const size = matchSize(source, candidate, at);
    written = writeSequence(target, written, source, anchor, at, at - candidate, size);
    if (written === 0) return 0;
    at += size;
    anchor = at;
  }
  return writeLastLiterals(target, written, source, anchor);
}

function matchSize(source: Uint8Array, from: number, at: number): number {
  const sizeMax = source.length - lastLiterals - at;
  let size = matchSizeMin;
  while (size < sizeMax && source[from + size] === source[at + size]) size++;
  return size;
}

function writeSequence(
  target: Uint8Array,
  from: number,
  source: Uint8Array,
  anchor: number,
  at: number,
  distance: number,
  size: number,
): number {
  const literals = at - anchor;
  const extra = size - matchSizeMin;
  if (from + 8 + literals + Math.ceil(literals / 255) + Math.ceil(extra / 255) > target.length) return 0;
  let to = from + 1;
  target[from] = (Math.min(literals, 15) << 4) | Math.min(extra, 15);
  to = writeLength(target, to, literals);
  target.set(source.subarray(anchor, at), to);
  to += literals;
  target[to++] = distance & 0xff;
  target[to++] = distance >>> 8;
  return writeLength(target, to, extra);
}

function writeLastLiterals(target: Uint8Array, from: number, source: Uint8Array, anchor: number): number {
  const literals = source.length - anchor;
  if (from + 2 + literals + Math.ceil(literals / 255) > target.length) return 0;
  target[from] = Math.min(literals, 15) << 4;
  const to = writeLength(target, from + 1, literals);
  target.set(source.subarray(anchor), to);
  return to + literals;
}

function writeLength(target: Uint8Array, from: number, size: number): number {
  if (size < 15) return from;
  let to = from;
  let rest = size - 15;
  for (; rest >= 255; rest -= 255) target[to++] = 255;
  target[to++] = rest;
  return to;
}

/** Decompresses into `target` starting at `at`, and returns the end position. Matches may refer to data before `at`. */
export function decompressBlock(source: Uint8Array, target: Uint8Array, at: number): number {
  const cursor = { at: 0 };
  let to = at;
  while (cursor.at < source.length) {
    const token = source[cursor.at++] as number;
    const literals = readLength(source, cursor, token >>> 4);
    if (cursor.at + literals > source.length || to + literals > target.length)
      throw new Error('literals extend past the end of the buffer');
    target.set(source.subarray(cursor.at, cursor.at + literals), to);
    cursor.at += literals;
    to += literals;
    if (cursor.at === source.length) return to;
    if (cursor.at + 2 > source.length) throw new Error('truncated block');
    const distance = (source[cursor.at] as number) | ((source[cursor.at + 1] as number) << 8);
    cursor.at += 2;
    const size = readLength(source, cursor, token & 15) + matchSizeMin;
    if (distance === 0 || distance > to || to + size > target.length) throw new Error('match is out of bounds');
    // Copy byte by byte, because a match may overlap its own output.
    for (const end = to + size; to < end; to++) target[to] = target[to - distance] as number;
  }
  throw new Error('truncated block');
}

function readLength(source: Uint8Array, cursor: { at: number }, bits: number): number {
  if (bits < 15) return bits;
  let size = 15;
  for (;;) {
    const byte = source[cursor.at++];
    if (byte === undefined) throw new Error('truncated length field');
    size += byte;
    if (byte < 255) return size;
  }
}
