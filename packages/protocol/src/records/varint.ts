// Zigzag varints as used in records: seven bits per byte, least significant group first, with the sign in bit 0 (0, -1, 1,
// -2 … become 0, 1, 2, 3 …). Values are processed as two 32-bit halves to avoid allocating a BigInt per field. The Rust
// implementation is native/src/protocol/records/varint.rs, and both are checked against test/fixtures/record-batch.

const twoPow32 = 2 ** 32;
const varlongSizeMax = 10;
const varintSizeMax = 5;

/** A position in a buffer that advances as fields are read or written. */
export interface Cursor {
  readonly bytes: Uint8Array;
  position: number;
  /** The end of the current record or of the buffer. */
  end: number;
}

/** The encoded size of a safe integer. */
export function varintSize(value: number): number {
  // After zigzag encoding, an integer with |v| < 2^k takes k + 1 bits.
  const zigzag = value < 0 ? -(value + 1) * 2 + 1 : value * 2;
  let size = 1;
  for (let bound = 128; zigzag >= bound; bound *= 128) size++;
  return size;
}

/** Writes a varint and advances the cursor. The caller must ensure that `varintSize` bytes are available. */
export function putVarint(cursor: Cursor, value: number): void {
  const sign = value < 0 ? -1 : 0;
  const high = Math.floor(value / twoPow32);
  let low = (value << 1) ^ sign;
  let rest = ((high << 1) | (value >>> 31)) ^ sign;
  const { bytes } = cursor;
  while (rest !== 0 || low >>> 7 !== 0) {
    bytes[cursor.position++] = (low & 0x7f) | 0x80;
    low = (low >>> 7) | (rest << 25);
    rest >>>= 7;
  }
  bytes[cursor.position++] = low & 0x7f;
}

/** Reads a 64-bit varint and advances the cursor. Returns undefined if it is unterminated or not a safe integer. */
export function takeVarlong(cursor: Cursor): number | undefined {
  const sizeMax = Math.min(varlongSizeMax, cursor.end - cursor.position);
  let low = 0;
  let high = 0;
  for (let index = 0; index < sizeMax; index++) {
    const byte = cursor.bytes[cursor.position + index] ?? 0;
    const bits = byte & 0x7f;
    if (index < 5) low |= bits << (7 * index);
    if (index === 4) high = bits >>> 4;
    if (index > 4) high |= bits << (7 * index - 32);
    if (byte < 0x80) {
      // The tenth byte may contribute only one bit.
      if (index === 9 && byte > 1) return undefined;
      const value = decodeZigzag(low, high);
      if (value !== undefined) cursor.position += index + 1;
      return value;
    }
  }
  return undefined;
}

function decodeZigzag(low: number, high: number): number | undefined {
  const sign = -(low & 1);
  const valueLow = ((low >>> 1) | (high << 31)) ^ sign;
  const valueHigh = (high >>> 1) ^ sign;
  const value = valueHigh * twoPow32 + (valueLow >>> 0);
  return Number.isSafeInteger(value) ? value : undefined;
}

/**
 * Reads a 32-bit varint and advances the cursor. Returns undefined if it is unterminated, out of range or longer than five
 * bytes.
 */
export function takeVarint(cursor: Cursor): number | undefined {
  const from = cursor.position;
  // Most lengths and deltas take one or two bytes.
  if (from + 1 < cursor.end) {
    const first = cursor.bytes[from] as number;
    const second = cursor.bytes[from + 1] as number;
    if (first < 0x80 || second < 0x80) {
      const zigzag = first < 0x80 ? first : (first & 0x7f) | (second << 7);
      cursor.position = from + (first < 0x80 ? 1 : 2);
      return (zigzag >>> 1) ^ -(zigzag & 1);
    }
  }
  const value = takeVarlong(cursor);
  if (value !== undefined && value === (value | 0) && cursor.position - from <= varintSizeMax) return value;
  cursor.position = from;
  return undefined;
}
