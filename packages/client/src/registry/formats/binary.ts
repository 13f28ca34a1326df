// The primitives that Avro and Protobuf share: base-128 varints, zigzag integers and little-endian numbers.

/** A 64-bit integer. Small ones are numbers, which are much faster. */
export type Long = number | bigint;

const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const textEncoder = new TextEncoder();
const scratch = new DataView(new ArrayBuffer(8));

/** Up to 7 bytes of a varint, 49 bits, are exact in a number. */
const smallBits = 49;
const smallMax = 2 ** smallBits;
const depthMax = 500;

export class ByteReader {
  position = 0;
  /** Reading stops here. A Protobuf decoder lowers it for a nested message. */
  end: number;
  readonly #bytes: Uint8Array;
  readonly #budget: { valuesLeft: number };
  #depth = 0;

  /** A reader with a `parent` counts its values against the parent's limit. */
  constructor(bytes: Uint8Array, parent?: ByteReader) {
    this.#bytes = bytes;
    this.end = bytes.length;
    this.#budget = parent ? parent.#budget : { valuesLeft: 1_000_000 + 8 * bytes.length };
  }

  /** Counts decoded values. Nulls and defaults take no bytes, so a few bytes could otherwise expand to billions of them. */
  countValues(count: number): void {
    this.#budget.valuesLeft -= count;
    if (this.#budget.valuesLeft < 0) throw new Error(`${this.#bytes.length} bytes expand to too many values`);
  }

  /** Begins a record or message. */
  enter(fieldsCount: number): void {
    if (++this.#depth > depthMax) throw new Error(`the value is nested more than ${depthMax} levels deep`);
    this.countValues(fieldsCount);
  }

  leave(): void {
    this.#depth--;
  }

  /** Returns the position after the next `size` bytes, which must be there. */
  positionAfter(size: Long): number {
    if (size < 0 || size > this.end - this.position) throw new Error('the data ends in the middle of a value');
    return this.position + Number(size);
  }

  byte(): number {
    this.position = this.positionAfter(1);
    return this.#bytes[this.position - 1] as number;
  }

  /** Returns a view of the input. */
  bytes(size: Long): Uint8Array {
    const start = this.position;
    this.position = this.positionAfter(size);
    return this.#bytes.subarray(start, this.position);
  }

  text(size: Long): string {
    return textDecoder.decode(this.bytes(size));
  }

  /** Returns a view of the next bytes that is valid until the next call. */
  fixed(size: 4 | 8): DataView {
    for (let index = 0; index < size; index++) scratch.setUint8(index, this.byte());
    return scratch;
  }

  varint(): Long {
    let small = 0;
    for (let scale = 1; scale < smallMax; scale *= 128) {
      const byte = this.byte();
      small += (byte & 127) * scale;
      if (byte < 128) return small;
    }
    let large = BigInt(small);
    for (let shift = BigInt(smallBits); shift < 64n; shift += 7n) {
      const byte = this.byte();
      large |= BigInt(byte & 127) << shift;
      if (byte < 128) return BigInt.asUintN(64, large);
    }
    throw new Error('an integer is longer than 10 bytes');
  }

  zigzag(): Long {
    const value = this.varint();
    if (typeof value === 'bigint') return (value >> 1n) ^ -(value & 1n);
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }
}

export class ByteWriter {
  /** The bytes written so far. Lowering it discards the later ones. */
  size = 0;
  #buffer = new Uint8Array(256);

  copy(): Uint8Array {
    return this.#buffer.slice(0, this.size);
  }

  isZeroFrom(start: number): boolean {
    for (let position = start; position < this.size; position++) if (this.#buffer[position] !== 0) return false;
    return true;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#buffer[this.size++] = value;
  }

  bytes(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.size);
    this.size += bytes.length;
  }

  text(text: string): void {
    this.#reserve(3 * text.length);
    this.size += textEncoder.encodeInto(text, this.#buffer.subarray(this.size)).written;
  }

  fixed(size: 4 | 8, fill: (view: DataView) => void): void {
    fill(scratch);
    for (let index = 0; index < size; index++) this.byte(scratch.getUint8(index));
  }

  /** Writes a negative value in two's complement, which takes 10 bytes. */
  varint(value: Long): void {
    if (value >= 0 && value < smallMax) {
      let rest = Number(value);
      for (; rest >= 128; rest = Math.floor(rest / 128)) this.byte((rest % 128) + 128);
      this.byte(rest);
    } else {
      const unsigned = BigInt.asUintN(64, BigInt(value));
      this.byte(Number(unsigned & 127n) + 128);
      this.varint(unsigned >> 7n);
    }
  }

  zigzag(value: Long): void {
    if (value <= -smallMax || value >= smallMax) this.varint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
    else this.varint(value < 0 ? -2 * Number(value) - 1 : 2 * Number(value));
  }

  /** Inserts, at position `start`, the size of what has been written since then. */
  insertSize(start: number, encoding: 'varint' | 'zigzag'): void {
    const contentEnd = this.size;
    // Appending it first reserves the space, and shows how far the content must move.
    this[encoding](contentEnd - start);
    const end = this.size;
    this.#buffer.copyWithin(start + end - contentEnd, start, contentEnd);
    this.size = start;
    this[encoding](contentEnd - start);
    this.size = end;
  }

  #reserve(size: number): void {
    if (this.size + size <= this.#buffer.length) return;
    const larger = new Uint8Array(Math.max(2 * this.#buffer.length, this.size + size));
    larger.set(this.#buffer);
    this.#buffer = larger;
  }
}
