// Writes the primitive types of the Kafka protocol, for the encoders that compile.ts builds.
//
// Record batches need not be copied into the message. For a Fetch response with 1 MiB of records, the caller passes a *span* of
// that size. The writer counts it in all lengths, but only notes its position as a *gap*. The caller then sends the bytes before
// the gap, the records, and the bytes after it.

import { CodecError } from './codec-error.js';
import { asciiSize, encodeUtf8 } from './text.js';

/**
 * A placeholder for bytes stored elsewhere, such as record batches in a buffer of their own. The caller
 * defines its own span types, finds them again in `Encoded`, and sends their bytes itself.
 */
export interface Span {
  readonly size: number;
}

export interface Gap {
  /** The position in `Encoded.bytes` at which the span's bytes must be inserted. */
  readonly position: number;
  readonly span: Span;
}

/** An encoded message: one contiguous buffer, with gaps for the spans. */
export interface Encoded {
  readonly bytes: Uint8Array;
  /** Ordered by position. Several gaps may have the same position. */
  readonly gaps: readonly Gap[];
  /** Total size, including the spans. */
  readonly size: number;
}

const initialSize = 512;
const twoPow32 = 2 ** 32;

/** Returns the value of a lowercase hexadecimal digit, or -1 for any other character. */
function nibbleAt(text: string, index: number): number {
  const code = text.charCodeAt(index);
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  return code >= 0x61 && code <= 0x66 ? code - 0x57 : -1;
}

/**
 * Encodes into a growable buffer, using the given buffer for as long as it is large enough. `finish` returns a view on that
 * buffer.
 */
export class Writer {
  position = 0;
  /** The most bytes that the buffer may hold. Spans do not count, because they are not copied into it. */
  sizeMax = 256 << 20;
  #bytes: Uint8Array;
  #gaps: Gap[] = [];
  #gapsSize = 0;

  constructor(bytes: Uint8Array = new Uint8Array(initialSize)) {
    this.#bytes = bytes;
  }

  /** The size of the message so far, including the `Span`s (such as record batches) that are sent without being copied. */
  get size(): number {
    return this.position + this.#gapsSize;
  }

  finish(): Encoded {
    return { bytes: this.#bytes.subarray(0, this.position), gaps: this.#gaps, size: this.size };
  }

  failure(reason: string): CodecError {
    return new CodecError(reason, this.position);
  }

  fail(reason: string): never {
    throw this.failure(reason);
  }

  /** Reserves `size` more bytes, growing the buffer if needed, and returns their start position. */
  #take(size: number): number {
    const from = this.position;
    this.position = from + size;
    if (this.position > this.#bytes.length) {
      const { sizeMax } = this;
      if (this.position > sizeMax) this.fail(`message exceeds the limit of ${sizeMax} bytes`);
      const grown = new Uint8Array(Math.max(Math.min(this.#bytes.length * 2, sizeMax), this.position));
      grown.set(this.#bytes.subarray(0, from));
      this.#bytes = grown;
    }
    return from;
  }

  /** Rejects non-integers and out-of-range values, which would otherwise be silently encoded as a different value. */
  #check(value: number, min: number, max: number): void {
    if (!Number.isInteger(value) || value < min || value > max) this.fail(`${value} is not an integer between ${min} and ${max}`);
  }

  uint8(value: number): void {
    // Call `#take` first, because it may replace `#bytes`.
    const at = this.#take(1);
    this.#bytes[at] = value;
  }

  int8(value: number): void {
    this.#check(value, -0x80, 0x7f);
    this.uint8(value);
  }

  uint16(value: number): void {
    this.#check(value, 0, 0xffff);
    const at = this.#take(2);
    this.#bytes[at] = value >>> 8;
    this.#bytes[at + 1] = value;
  }

  int16(value: number): void {
    this.#check(value, -0x8000, 0x7fff);
    this.uint16(value & 0xffff);
  }

  #word(value: number, at = this.#take(4)): void {
    this.#bytes[at] = value >>> 24;
    this.#bytes[at + 1] = value >>> 16;
    this.#bytes[at + 2] = value >>> 8;
    this.#bytes[at + 3] = value;
  }

  int32(value: number): void {
    this.#check(value, -0x80000000, 0x7fffffff);
    this.#word(value);
  }

  int64(value: number): void {
    this.#check(value, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    this.#word(Math.floor(value / twoPow32));
    this.#word(value);
  }

  float64(value: number): void {
    const at = this.#take(8);
    new DataView(this.#bytes.buffer, this.#bytes.byteOffset + at, 8).setFloat64(0, value);
  }

  varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.uint8((rest & 0x7f) | 0x80);
    this.uint8(rest);
  }

  uuid(digits: string): void {
    const at = this.#take(16);
    let bad = digits.length === 32 ? 0 : -1;
    for (let index = 0; index < 16; index++) {
      const byte = (nibbleAt(digits, index * 2) << 4) | nibbleAt(digits, index * 2 + 1);
      bad |= byte;
      this.#bytes[at + index] = byte;
    }
    if (bad < 0) this.fail(`"${digits}" is not a UUID of 32 hexadecimal digits`);
  }

  /** Writes a UTF-8 string. `putSize` writes its length prefix. */
  text(text: string, putSize: (writer: Writer, size: number) => void): void {
    const size = asciiSize(text);
    if (size === undefined) {
      const bytes = encodeUtf8(text);
      putSize(this, bytes.length);
      this.raw(bytes);
      return;
    }
    putSize(this, size);
    const at = this.#take(size);
    for (let index = 0; index < size; index++) this.#bytes[at + index] = text.charCodeAt(index);
  }

  /** Copies the bytes into the buffer. */
  raw(bytes: Uint8Array): void {
    const at = this.#take(bytes.length);
    this.#bytes.set(bytes, at);
  }

  /** Leaves a gap for the span's bytes. */
  span(span: Span): void {
    if (span.size === 0) return;
    this.#gaps.push({ position: this.position, span });
    this.#gapsSize += span.size;
  }

  /** Runs `write`, then inserts the size of its output in front of it as a varint. */
  sized(write: () => void): void {
    const from = this.position;
    const gaps = this.#gaps.length;
    write();
    if (this.#gaps.length !== gaps) this.fail('a tagged field cannot contain a span');
    const size = this.position - from;
    let prefix = 1;
    for (let bound = 0x80; size >= bound; bound *= 0x80) prefix++;
    this.#take(prefix);
    this.#bytes.copyWithin(from + prefix, from, from + size);
    this.position = from;
    this.varint(size);
    this.position += size;
  }

  /** Reserves four bytes for a size that `patch` fills in later. */
  reserve(): number {
    return this.#take(4);
  }

  patch(at: number, value: number): void {
    this.#check(value, 0, 0x7fffffff);
    this.#word(value, at);
  }
}
