// Writer and reader for consecutive little-endian fields. The encoding matches native/src/storage/types/fields.rs.

import { type TopicId, topicIdOf } from '@millrace/protocol/ids';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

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

  raw(bytes: Uint8Array): this {
    const at = this.#claim(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  /** Writes a u32 length, followed by the bytes that `write` adds. */
  sized(write: () => void): this {
    const at = this.#claim(4);
    write();
    this.#view.setUint32(at, this.#size - at - 4, true);
    return this;
  }

  text(value: string): this {
    return this.sized(() => this.raw(encoder.encode(checkedText(value))));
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

/** Thrown when a string that is to be encoded has an unpaired surrogate. Only a client can supply one, through JSON. */
export class InvalidText extends Error {
  override readonly name = 'InvalidText';
}

export function checkedText(value: string): string {
  if (/\p{Surrogate}/u.test(value)) throw new InvalidText('a name or value is not valid Unicode: it has an unpaired surrogate');
  return value;
}

/** Thrown when a read passes the end, or when a value is invalid. `decodeRecords` returns it as an error. */
export class BadField extends Error {
  override readonly name = 'BadField';
}

/** Thrown for a kind, field or enum value that this release does not know. `decodeRecords` returns it as an error. */
export class UnknownField extends Error {
  override readonly name = 'UnknownField';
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

  raw(size: number): Uint8Array {
    const at = this.#take(size);
    return this.#bytes.subarray(at, at + size);
  }

  sized(): Uint8Array {
    return this.raw(this.u32());
  }

  text(): string {
    const bytes = this.sized();
    try {
      return decoder.decode(bytes);
    } catch {
      throw new BadField('a string is not valid UTF-8');
    }
  }

  #take(size: number): number {
    if (size > this.remaining) throw new BadField('unexpected end of data');
    const at = this.#at;
    this.#at += size;
    return at;
  }
}

/** The codec of one record kind. */
export interface Kind<T extends { readonly type: string }> {
  readonly type: T['type'];
  readonly kind: number;
  encode(record: T, fields: FieldWriter): void;
  decode(fields: FieldReader): T;
}

export function toTopicId(bytes: Uint8Array): TopicId {
  const id = topicIdOf(bytes);
  if (id === undefined) throw new BadField('a topic ID must be 16 bytes long');
  return id;
}
