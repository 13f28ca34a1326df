import { json as clientJson, type Deserializer, type Prepare, type Serializer, text } from '@millrace/client';
import { bufferOf } from '@millrace/common/bytes';
import type { StoreKey } from './contract.js';

// Serdes (pairs of a serializer and a deserializer) for the keys and values of topics and stores: the public `serdes`, and the
// internal formats that combine them, such as tuples and windowed keys. `KeyCodec` converts keys to store keys, which are strings
// with one character for each byte.
//
// A deserializer may have an asynchronous `prepare`, which loads what it needs, such as schemas, before it is called. A format
// that contains other serdes must pass that call on to them.

/** Converts keys or values to bytes and back. The client's `text` and `json` are serdes too. */
export interface Serde<T> {
  readonly serialize: Serializer<T>;
  readonly deserialize: Deserializer<T>;
}

/** Up to this length, which most keys have, a loop over ASCII is faster than a call into native code. */
const shortTextLengthMax = 12;

// Buffer takes small buffers from a pool, which makes it several times faster than TextEncoder.
function encodeText(value: string): Uint8Array {
  if (value.length > shortTextLengthMax) return Buffer.from(value);
  const bytes = Buffer.allocUnsafe(value.length);
  for (let index = 0; index < value.length; index++) {
    const code = value.charCodeAt(index);
    if (code > 127) return Buffer.from(value);
    bytes[index] = code;
  }
  return bytes;
}

function decodeText(bytes: Uint8Array | null, topic: string): string | null {
  if (bytes === null || bytes.length > shortTextLengthMax) return text.deserialize(bytes, topic);
  let value = '';
  for (let index = 0; index < bytes.length; index++) {
    const code = bytes[index] as number;
    if (code > 127) return text.deserialize(bytes, topic);
    value += String.fromCharCode(code);
  }
  return value;
}

const string: Serde<string> = {
  serialize: (value) => {
    if (typeof value === 'string') return encodeText(value);
    throw new TypeError(`expected a string but got ${typeof value}; pass a serde for this type, such as serdes.json()`);
  },
  deserialize: decodeText as Deserializer<string>,
};

const json: Serde<unknown> = {
  serialize: (value) => {
    const serialized = JSON.stringify(value);
    if (serialized === '{}' && (value instanceof Map || value instanceof Set || value instanceof Promise)) throw notJson(value);
    return Buffer.from(serialized);
  },
  deserialize: (serialized) => {
    try {
      return clientJson.deserialize(serialized);
    } catch (cause) {
      throw new SyntaxError('not valid JSON; if the topic has another format, pass a serde such as serdes.string', { cause });
    }
  },
};

function notJson(value: object): TypeError {
  return new TypeError(
    `a ${value.constructor.name} cannot be stored as JSON; use plain objects and arrays, or pass a value serde`,
  );
}

const bytes: Serde<Uint8Array> = {
  serialize: (value) => value,
  // A copy, because a view would keep its whole batch in memory for as long as a store holds the value.
  deserialize: (value) => (value === null ? null : new Uint8Array(value)) as Uint8Array,
};

const long: Serde<number> = {
  serialize: (value) => {
    const buffer = Buffer.allocUnsafe(8);
    buffer.writeBigInt64BE(BigInt(value));
    return buffer;
  },
  deserialize: (value) => {
    if (value === null) return null as unknown as number;
    if (value.length !== 8) throw new TypeError(`a long has 8 bytes, but got ${value.length}`);
    const number = Number(bufferOf(value).readBigInt64BE());
    if (!Number.isSafeInteger(number)) throw new RangeError(`${number} is too large for a number; use a serde for bigint`);
    return number;
  },
};

/** Built-in serdes. Their types do not include null: read a topic that has tombstones with `json<T | null>()` or as a table. */
export const serdes = {
  /** UTF-8. The default for keys. */
  string,
  /** The default for values. The type argument declares the type and does not validate it. */
  json: <T = unknown>() => json as Serde<T>,
  bytes,
  /** A big-endian 64-bit integer, as Java's `Serdes.Long()`. */
  long,
};

export type AnySerde = Serde<unknown>;

/** Erases a serde's type. The client's serdes map to ours, so that equal formats compare as equal. */
export function erased<T>(serde: Serde<T> | undefined, fallback: AnySerde): AnySerde {
  const given: unknown = serde ?? fallback;
  if (given === text) return defaultKeySerde;
  return given === clientJson ? json : (given as AnySerde);
}

export const defaultKeySerde = string as AnySerde;
export const defaultValueSerde = json;

/** Serializes a key or value. Null and undefined become null without a call to the serializer. */
export function toBytes(serde: AnySerde, value: unknown, topic: string): Uint8Array | null {
  const bytes = value == null ? null : serde.serialize(value, topic);
  if (bytes === null || bytes instanceof Uint8Array) return bytes;
  throw new TypeError(`a serializer must return a Uint8Array or null, but the one for ${topic} returned ${typeof bytes}`);
}

const nonAscii = /[\u0080-\uffff]/;

/** Converts keys to store keys and back. An ASCII string, the usual key, is its own store key. */
export class KeyCodec {
  readonly #serde: AnySerde;
  readonly #topic: string;

  constructor(serde: AnySerde, topic: string) {
    this.#serde = serde;
    this.#topic = topic;
  }

  encode(key: unknown): StoreKey {
    const plain = this.#serde === json ? JSON.stringify(key) : this.#serde === defaultKeySerde ? key : undefined;
    if (typeof plain === 'string' && !nonAscii.test(plain)) return plain;
    return bufferOf(this.bytes(key)).toString('latin1');
  }

  decode(key: StoreKey): unknown {
    if (this.#serde === defaultKeySerde && !nonAscii.test(key)) return key;
    return this.#serde.deserialize(Buffer.from(key, 'latin1'), this.#topic);
  }

  bytes(key: unknown): Uint8Array {
    const serialized = toBytes(this.#serde, key, this.#topic);
    if (serialized === null) throw new TypeError('a key of a table or store must not be null');
    return serialized;
  }
}

/**
 * Returns a deep copy. Stores cache objects, and windows and downstream operators share them, so user code that may modify
 * an aggregate in place gets a copy.
 */
export function copyOf(value: unknown, serde: AnySerde, topic: string): unknown {
  if (typeof value !== 'object' || value === null) return value;
  return serde === json ? copyJson(value) : serde.deserialize(serde.serialize(value, topic), topic);
}

function copyJson(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(copyJson);
  // A Map, a Date or a class instance would work while it is cached, and come back as something else after a restart.
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) throw notJson(value);
  const copy: Record<string, unknown> = { ...value };
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyJson(copy[name]);
  return copy;
}

/**
 * Returns a size that the serialized value does not exceed. Returns Infinity if only serializing can tell, or if that may
 * fail.
 */
export function sizeBound(serde: AnySerde, value: unknown): number {
  return serde === json ? jsonSizeBound(value, 0) : Infinity;
}

/**
 * The deepest nesting whose size is estimated. A deeper value may be circular or overflow the stack, so it is serialized
 * instead.
 */
const boundedDepthMax = 64;
const numberLengthMax = 25;
/** A character takes at most six bytes, as an escape sequence. */
const stringSizeBound = (value: string) => 2 + 6 * value.length;

function jsonSizeBound(value: unknown, depth: number): number {
  if (typeof value === 'string') return stringSizeBound(value);
  if (typeof value === 'number' || typeof value === 'boolean' || value == null) return numberLengthMax;
  if (depth > boundedDepthMax) return Infinity;
  let size = 2;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && size < Infinity; index++) size += 1 + jsonSizeBound(value[index], depth + 1);
    return size;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return Infinity;
  for (const name in value) {
    size += 2 + stringSizeBound(name) + jsonSizeBound((value as Record<string, unknown>)[name], depth + 1);
    if (size === Infinity) break;
  }
  return size;
}

/** Serializes an array whose items have the given serdes. Each item is a 4-byte size, or -1 for null, and its bytes. */
export function tupleSerde(...items: readonly AnySerde[]): AnySerde {
  const deserialize: Deserializer<unknown> = (serialized, topic) =>
    splitTuple(serialized ?? new Uint8Array(), items).map((item, index) => item && items[index]?.deserialize(item, topic));
  return {
    serialize: (tuple, topic) => {
      const parts = items.map((serde, index) => toBytes(serde, (tuple as unknown[])[index], topic));
      const buffer = Buffer.allocUnsafe(parts.reduce((size, part) => size + 4 + (part?.length ?? 0), 0));
      let position = 0;
      for (const part of parts) {
        position = buffer.writeInt32BE(part?.length ?? -1, position);
        if (part !== null) buffer.set(part, position);
        position += part?.length ?? 0;
      }
      return buffer;
    },
    deserialize: Object.assign(deserialize, { prepare: prepareItems(items, (tuple) => splitTuple(tuple, items)) }),
  };
}

function splitTuple(serialized: Uint8Array, items: readonly AnySerde[]): (Uint8Array | null)[] {
  const buffer = bufferOf(serialized);
  let position = 0;
  return items.map(() => {
    const size = buffer.readInt32BE(position);
    position += 4 + Math.max(size, 0);
    return size < 0 ? null : buffer.subarray(position - size, position);
  });
}

/** Returns the `prepare` of a format that contains items of other serdes. `split` returns the bytes of each item. */
export function prepareItems(
  items: readonly AnySerde[],
  split: (bytes: Uint8Array) => (Uint8Array | null)[],
): Prepare | undefined {
  if (!items.some(({ deserialize }) => deserialize.prepare)) return undefined;
  const itemOf = (bytes: Uint8Array | null, index: number) => {
    try {
      return (bytes && split(bytes)[index]) ?? null;
    } catch {
      // Deserializing this record fails too, and then the error policy applies.
      return null;
    }
  };
  return async (records, part, signal) => {
    for (const [index, { deserialize }] of items.entries()) {
      if (deserialize.prepare === undefined) continue;
      const inner = Array.from(records, (record) => ({ ...record, headers: [], [part]: itemOf(record[part], index) }));
      await deserialize.prepare(inner, part, signal);
    }
  };
}

/** The key of a windowed result. `end` is exclusive for tumbling and hopping windows, and inclusive for the others. */
export interface Windowed<Key> {
  readonly key: Key;
  readonly start: number;
  readonly end: number;
}

/**
 * Returns the serde of windowed keys: JSON if the inner key is text or JSON, and otherwise a binary tuple of key, start and
 * end.
 */
export function windowedSerde(inner: AnySerde): AnySerde {
  if (inner === json || inner === defaultKeySerde) return json;
  const tuple = tupleSerde(inner, long as AnySerde, long as AnySerde);
  const deserialize: Deserializer<unknown> = (serialized, topic) => {
    const [key, start, end] = tuple.deserialize(serialized, topic) as unknown[];
    return { key, start, end };
  };
  return {
    serialize: (windowed, topic) => {
      const { key, start, end } = windowed as Windowed<unknown>;
      return tuple.serialize([key, start, end], topic);
    },
    deserialize: Object.assign(deserialize, { prepare: tuple.deserialize.prepare }),
  };
}
