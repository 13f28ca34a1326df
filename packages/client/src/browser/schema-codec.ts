import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import { isOffset } from '@millrace/protocol/offset';
import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { MessageProblem } from '@millrace/protocol/proto/messages';
import type { MessageCodec } from '../core/connection/transport.js';

// A protobuf codec that interprets a table of the protocol's messages. In browsers it takes the place of protobufjs
// and the generated code, which are several times as large. tools/bootstrap/protocol/tables.mjs builds the table,
// and test/integration/sdk/schema-codec.test.ts compares the two codecs.

/** A message's index in the schema, or a scalar. `number` is any unsigned integer or enum, and `map` maps strings to strings. */
type FieldType = number | 'number' | 'bool' | 'string' | 'bytes' | 'map';

/** `label` is `repeated`, `optional` or the name of a oneof. Fields with the last two are null when absent. */
export type Field = readonly [number: number, name: string, type: FieldType, label?: string];

/** The fields of each message. */
export type Schema = readonly (readonly Field[])[];

const roots = { client: 0, server: 1 };

export function schemaCodec(table: string): MessageCodec {
  const schema = parseSchema(table);
  const known = new Set(schema[roots.client]?.map(([, name]) => name));
  return {
    encode(message) {
      for (const name of Object.keys(message)) assert(known.has(name), () => `the table of messages lacks ${name}`);
      return encode(schema, roots.client, message);
    },
    decode: (bytes) => decode(schema, roots.server, bytes) as Result<ServerMessage, MessageProblem>,
  };
}

/**
 * A table has `;` between messages and `,` between fields, and a field is `name:type:label:number`. Its number, and the index of its
 * message type, are left out if they are one more than the last, as most are. That makes the compressed table a fifth smaller.
 */
export function parseSchema(table: string): Schema {
  let lastType = roots.server;
  return table.split(';').map((message) => {
    let lastNumber = 0;
    return (message.match(/[^,]+/g) ?? []).map((field): Field => {
      const [name = '', type, label, number] = field.split(':');
      lastNumber = Number(number ?? lastNumber + 1);
      const fullType = type ? ((type in defaults ? type : Number(type)) as FieldType) : ++lastType;
      return label ? [lastNumber, name, fullType, label] : [lastNumber, name, fullType];
    });
  });
}

type Message = Record<string, unknown>;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const defaults = { number: 0, bool: false, string: '', bytes: new Uint8Array(0), map: {} };
const mapEntry: readonly Field[] = [
  [1, 'key', 'string', 'optional'],
  [2, 'value', 'string', 'optional'],
];
const wireTypes = { varint: 0, fixed64: 1, sized: 2, fixed32: 5 };

const isVarint = (type: FieldType) => type === 'number' || type === 'bool';

/** Collects a message's bytes without copying them, because a nested message's size precedes it. */
class Chunks {
  readonly list: (number | Uint8Array)[] = [];
  size = 0;

  varint(value: number): this {
    assert(isOffset(value), () => `cannot encode ${value}: it is not a non-negative safe integer`);
    let rest: number = value;
    for (; rest > 127; rest = Math.floor(rest / 128), this.size++) this.list.push((rest % 128) + 128);
    this.list.push(rest);
    this.size++;
    return this;
  }

  sized(fieldNumber: number, { list, size }: Pick<Chunks, 'list' | 'size'>): void {
    this.varint(fieldNumber * 8 + wireTypes.sized).varint(size);
    for (const chunk of list) this.list.push(chunk);
    this.size += size;
  }
}

function encode(schema: Schema, type: number, message: object): Uint8Array {
  const { list, size } = chunksOf(schema, schema[type] ?? [], message as Message);
  const bytes = new Uint8Array(size);
  let position = 0;
  for (const chunk of list) {
    if (typeof chunk === 'number') bytes[position++] = chunk;
    else {
      bytes.set(chunk, position);
      position += chunk.length;
    }
  }
  return bytes;
}

function chunksOf(schema: Schema, fields: readonly Field[], message: Message): Chunks {
  const chunks = new Chunks();
  for (const [number, name, type, label] of fields) {
    const value = message[name];
    if (value === undefined || value === null || (!value && label === undefined)) continue;
    const items =
      type === 'map' ? Object.entries(value).map(([key, value]) => ({ key, value })) : label === 'repeated' ? value : [value];
    for (const item of items as readonly unknown[]) {
      // Repeated numbers are not packed. Every protobuf decoder accepts both forms.
      if (isVarint(type)) chunks.varint(number * 8).varint(Math.trunc(Number(item)));
      else if (type === 'string' || type === 'bytes') {
        const bytes = type === 'string' ? encoder.encode(item as string) : (item as Uint8Array);
        chunks.sized(number, { list: [bytes], size: bytes.length });
      } else chunks.sized(number, chunksOf(schema, type === 'map' ? mapEntry : (schema[type as number] ?? []), item as Message));
    }
  }
  return chunks;
}

class NumberTooLarge extends Error {}

class Reader {
  readonly #bytes: Uint8Array;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get hasMore(): boolean {
    return this.#position < this.#bytes.length;
  }

  /** Above 2^53 the result is rounded, but never back into the safe range. */
  varint(): number {
    let value = 0;
    for (let scale = 1; scale < 128 ** 10 && this.hasMore; scale *= 128) {
      const byte = this.#bytes[this.#position++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw new RangeError('invalid varint');
  }

  take(size = this.varint()): Uint8Array {
    const start = this.#position;
    this.#position += size;
    if (this.#position > this.#bytes.length) throw new RangeError('truncated');
    return this.#bytes.subarray(start, this.#position);
  }

  skip(wireType: number): void {
    if (wireType === wireTypes.varint) this.varint();
    else if (wireType === wireTypes.sized) this.take();
    else if (wireType === wireTypes.fixed64 || wireType === wireTypes.fixed32) this.take(wireType === wireTypes.fixed64 ? 8 : 4);
    else throw new RangeError('unknown wire type');
  }
}

/** Never throws. Bytes fields are views on `bytes`. Maps are not decoded, because no response has one. */
function decode(schema: Schema, type: number, bytes: Uint8Array): Result<object, MessageProblem> {
  try {
    return ok(messageOf(schema, type, bytes));
  } catch (error) {
    return failed(error instanceof NumberTooLarge ? 'number-too-large' : 'malformed');
  }
}

function messageOf(schema: Schema, messageType: number, bytes: Uint8Array): Message {
  const fields = schema[messageType] ?? [];
  const message: Message = {};
  for (const [, name, type, label] of fields)
    message[name] = label === 'repeated' ? [] : label !== undefined || typeof type === 'number' ? null : defaults[type];
  for (const reader = new Reader(bytes); reader.hasMore; ) {
    const tag = reader.varint();
    const wireType = tag % 8;
    const field = fields.find(([number]) => number * 8 + wireType === tag);
    if (field === undefined) reader.skip(wireType);
    else readField(schema, field, wireType, reader, message);
  }
  return message;
}

function readField(schema: Schema, [, name, type, label]: Field, wireType: number, reader: Reader, message: Message): void {
  if (wireType === (isVarint(type) ? wireTypes.varint : wireTypes.sized)) {
    const value = readValue(schema, type, reader);
    if (label === 'repeated') (message[name] as unknown[]).push(value);
    else message[name] = value;
    if (label !== undefined && label !== 'repeated' && label !== 'optional') message[label] = name;
  } else if (label === 'repeated' && wireType === wireTypes.sized) {
    for (const packed = new Reader(reader.take()); packed.hasMore; )
      (message[name] as unknown[]).push(readValue(schema, type, packed));
  } else reader.skip(wireType);
}

function readValue(schema: Schema, type: FieldType, reader: Reader): unknown {
  if (typeof type === 'number') return messageOf(schema, type, reader.take());
  if (!isVarint(type)) return type === 'string' ? decoder.decode(reader.take()) : reader.take();
  const value = reader.varint();
  if (!Number.isSafeInteger(value)) throw new NumberTooLarge();
  return type === 'bool' ? value !== 0 : value;
}
