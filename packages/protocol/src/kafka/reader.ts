// Reads the primitive types of the Kafka protocol from one frame, for the decoders that compile.ts builds. The input is
// untrusted, and a small frame can decode to a large heap. So the reader also counts *elements* (array items, tagged fields, and
// every 256 bytes of strings), and fails once a message has too many.

import { CodecError } from './codec-error.js';
import { decodeUtf8 } from './text.js';

export interface MessageLimits {
  /**
   * Limit on `Reader.elementsCount`. A two-byte element can decode to a hundred-byte object, so the frame size alone would be a
   * weak bound on memory.
   */
  readonly elementsMax: number;
  readonly stringSizeMax: number;
  /** Limit on the number of strings that are larger than `longStringSize`. */
  readonly longStringsMax: number;
}

/** A request for 200,000 partitions uses a fifth of the elements. */
export const defaultMessageLimits: MessageLimits = {
  elementsMax: 1_000_000,
  stringSizeMax: Number.POSITIVE_INFINITY,
  longStringsMax: Number.POSITIVE_INFINITY,
};

/**
 * V8 hashes a string of more than 16,383 characters by its length alone, so a set of such strings takes quadratic time to build.
 * The margin is for keys that add something to a name.
 */
const longStringSize = 16_000;
/** Approximate heap size of one decoded element. This many bytes of strings or byte fields also count as one element. */
const elementSize = 256;
const twoPow32 = 2 ** 32;
const hexDigits = '0123456789abcdef';

/** A cursor over a frame. Lengths and counts are checked against the remaining bytes before they are used. */
export class Reader {
  readonly bytes: Uint8Array;
  position: number;
  /** The end of the frame, or of the tagged field being read. */
  end: number;
  limits = defaultMessageLimits;
  #elementsCount = 0;
  #longStringsCount = 0;

  constructor(bytes: Uint8Array, position = 0, end = bytes.length) {
    this.bytes = bytes;
    this.position = position;
    this.end = end;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  /**
   * The number of array elements and tagged fields read so far, including any that exceeded the limit. Bytes count too: see
   * `countBytes`.
   */
  get elementsCount(): number {
    return Math.floor(this.#elementsCount);
  }

  /** Approximate heap size of the values decoded so far. Records are not counted. */
  get decodedSize(): number {
    return this.elementsCount * elementSize;
  }

  fail(reason: string): never {
    throw new CodecError(reason, this.position);
  }

  /** Advances by `size` bytes and returns their start position. */
  take(size: number): number {
    const from = this.position;
    if (size > this.end - from) this.fail(`expected ${size} bytes, but only ${this.end - from} remain`);
    this.position = from + size;
    return from;
  }

  /** Reads a byte without a bounds check. `at` must be within a range returned by `take`. */
  #byte(at: number): number {
    return this.bytes[at] as number;
  }

  uint8(): number {
    return this.#byte(this.take(1));
  }

  int8(): number {
    return (this.uint8() << 24) >> 24;
  }

  uint16(): number {
    const at = this.take(2);
    return (this.#byte(at) << 8) | this.#byte(at + 1);
  }

  int16(): number {
    return (this.uint16() << 16) >> 16;
  }

  int32(): number {
    const at = this.take(4);
    return (this.#byte(at) << 24) | (this.#byte(at + 1) << 16) | (this.#byte(at + 2) << 8) | this.#byte(at + 3);
  }

  uint32(): number {
    return this.int32() >>> 0;
  }

  /**
   * Reads an int64 as a number, the type used for all offsets and timestamps, and clamps it to the safe integer range.
   * Clients send larger values to mean "past the end" (the maximum timestamp in ListOffsets, or the maximum fetch offset),
   * and 2^53 - 1 has the same meaning. Rejecting them would close connections that Kafka accepts.
   */
  int64(): number {
    const high = this.int32();
    const value = high * twoPow32 + this.uint32();
    if (value > Number.MAX_SAFE_INTEGER) return Number.MAX_SAFE_INTEGER;
    return Math.max(value, Number.MIN_SAFE_INTEGER);
  }

  float64(): number {
    const { buffer, byteOffset } = this.bytes;
    return new DataView(buffer, byteOffset + this.take(8), 8).getFloat64(0);
  }

  /** Reads an unsigned varint of at most 32 bits and five bytes. */
  varint(): number {
    let value = 0;
    // Use a running factor, because a non-constant exponent compiles to a call to pow.
    for (let factor = 1; factor <= 2 ** 28; factor *= 128) {
      const byte = this.uint8();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value < twoPow32 ? value : this.fail('varint exceeds 32 bits');
    }
    return this.fail('varint is longer than 5 bytes');
  }

  /** Reads a UUID as 32 hexadecimal digits, the format used in ../ids.ts. */
  uuid(): string {
    const from = this.take(16);
    const codes = new Array<number>(32);
    for (let index = 0; index < 16; index++) {
      const byte = this.#byte(from + index);
      codes[2 * index] = hexDigits.charCodeAt(byte >> 4);
      codes[2 * index + 1] = hexDigits.charCodeAt(byte & 15);
    }
    // As in `decodeUtf8`, this builds one flat string.
    return String.fromCharCode(...codes);
  }

  text(size: number): string {
    const from = this.take(size);
    if (size > longStringSize) this.#checkLongString(size);
    this.countBytes(size);
    return decodeUtf8(this.bytes, from, from + size);
  }

  #checkLongString(size: number): void {
    const { stringSizeMax, longStringsMax } = this.limits;
    if (size > stringSizeMax) this.fail(`string has ${size} bytes, but at most ${stringSizeMax} are allowed`);
    this.#longStringsCount += 1;
    if (this.#longStringsCount > longStringsMax)
      this.fail(`message has more than ${longStringsMax} strings of more than ${longStringSize} bytes`);
  }

  /** Returns a view without copying. It is valid only as long as the frame's memory. */
  view(size: number): Uint8Array {
    const from = this.take(size);
    return this.bytes.subarray(from, from + size);
  }

  /**
   * Checks, before anything is allocated, that `count` elements can fit in the remaining bytes and stay within the element
   * limit.
   */
  checkElementCount(count: number, sizeMin: number, weight = 1): void {
    if (count * sizeMin > this.remaining)
      this.fail(`array declares ${count} elements of at least ${sizeMin} bytes each, but only ${this.remaining} bytes remain`);
    this.#count(count * weight);
  }

  /** Counts bytes that are not records against the limit on elements. */
  countBytes(size: number): void {
    this.#count(size / elementSize);
  }

  /** Skips a tagged field. */
  skip(size: number): void {
    this.take(size);
    this.countBytes(size);
  }

  #count(count: number): void {
    const { elementsMax } = this.limits;
    this.#elementsCount += count;
    if (this.elementsCount > elementsMax) this.fail(`message has more than ${elementsMax} array elements`);
  }
}
