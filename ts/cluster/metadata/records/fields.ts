// Writer and reader for consecutive little-endian fields. The encoding matches native/src/storage/types/fields.rs.

import { type TopicId, topicIdBytes, topicIdOf } from '@millrace/protocol/ids';

const encoder = new TextEncoder();
const u32Max = 2 ** 32 - 1;

export class FieldWriter {
  #bytes = new Uint8Array(64);
  #view = new DataView(this.#bytes.buffer);
  #size = 0;

  get bytes(): Uint8Array {
    return this.#bytes.slice(0, this.#size);
  }

  u8(value: number): this {
    const at = this.#claim(1);
    this.#view.setUint8(at, value);
    return this;
  }

  u16(value: number): this {
    const at = this.#claim(2);
    this.#view.setUint16(at, value, true);
    return this;
  }

  u32(value: number): this {
    const at = this.#claim(4);
    this.#view.setUint32(at, value, true);
    return this;
  }

  u64(value: number | bigint): this {
    const at = this.#claim(8);
    this.#view.setBigUint64(at, BigInt(value), true);
    return this;
  }

  /** Writes a non-negative safe integer, seven bits per byte, lowest first. The top bit is set on all but the last byte. */
  varint(value: number): this {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.u8(0x80 + (rest % 0x80));
    return this.u8(rest);
  }

  raw(bytes: Uint8Array): this {
    const at = this.#claim(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  /** Writes a u32 length followed by the bytes. */
  sized(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  text(value: string): this {
    return this.sized(encoder.encode(value));
  }

  /** Writes a u32 count, then each key and value as text, in key order. */
  texts(values: Readonly<Record<string, string>>): this {
    const entries = Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1));
    this.u32(entries.length);
    for (const [key, value] of entries) this.text(key).text(value);
    return this;
  }

  /** Reserves space and returns its position. Call it before reading `#bytes` or `#view`, because it may replace them. */
  #claim(size: number): number {
    const at = this.#size;
    this.#size += size;
    if (this.#size > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(this.#size, this.#bytes.length * 2));
      grown.set(this.#bytes);
      this.#bytes = grown;
      this.#view = new DataView(grown.buffer);
    }
    return at;
  }
}

/**
 * Thrown when a read passes the end or finds an invalid value. The record decoder catches it, so it never leaves this
 * folder.
 */
export class BadField extends Error {
  override readonly name = 'BadField';
}

export class FieldReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#view.getUint8(this.#take(1));
  }

  u16(): number {
    return this.#view.getUint16(this.#take(2), true);
  }

  u32(): number {
    return this.#view.getUint32(this.#take(4), true);
  }

  u64(): bigint {
    return this.#view.getBigUint64(this.#take(8), true);
  }

  /** Reads a u64 that must be a safe integer. */
  safeU64(): number {
    const value = this.u64();
    if (value > BigInt(Number.MAX_SAFE_INTEGER)) throw new BadField(`${value} exceeds the safe integer range`);
    return Number(value);
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale <= Number.MAX_SAFE_INTEGER; scale *= 0x80) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80 && Number.isSafeInteger(value)) return value;
    }
    throw new BadField('a varint exceeds the safe integer range');
  }

  raw(size: number): Uint8Array {
    const at = this.#take(size);
    return this.#bytes.subarray(at, at + size);
  }

  sized(): Uint8Array {
    return this.raw(this.u32());
  }

  text(): string {
    try {
      return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(this.sized());
    } catch (error) {
      if (error instanceof BadField) throw error;
      throw new BadField('a string is not valid UTF-8');
    }
  }

  texts(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.list(() => [this.text(), this.text()] as const));
  }

  /**
   * Reads a count-prefixed list. Each item takes at least one byte, so a bogus count is rejected before anything is
   * allocated.
   */
  list<T>(read: (index: number) => T, count = this.u32()): readonly T[] {
    if (count > u32Max || count > this.remaining)
      throw new BadField(`a list of ${count} items cannot fit in ${this.remaining} bytes`);
    return Array.from({ length: count }, (_, index) => read(index));
  }

  #take(size: number): number {
    if (size > this.remaining) throw new BadField('unexpected end of data');
    const at = this.#at;
    this.#at += size;
    return at;
  }
}

/** The codec of one record kind. A kind's number and layout must stay readable forever, so a new meaning needs a new kind. */
export interface Kind<T> {
  readonly kind: number;
  encode(record: T, fields: FieldWriter): void;
  /** Throws `BadField` on invalid input. */
  decode(fields: FieldReader): T;
}

const topicIdSize = 16;

export function encodeTopicId(id: TopicId, fields: FieldWriter): void {
  fields.raw(topicIdBytes(id));
}

export function decodeTopicId(fields: FieldReader): TopicId {
  const id = topicIdOf(fields.raw(topicIdSize));
  if (id === undefined) throw new BadField('a topic ID must be 16 bytes long');
  return id;
}
