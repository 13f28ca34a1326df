import { assert } from '@millrace/common/assert';
import { concatBytes } from '@millrace/common/bytes';
import { failed, ok } from '@millrace/common/result';
import { isOffset } from '@millrace/protocol/offset';
import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Cursor } from '@millrace/protocol/records/varint';
import type { MessageCodec } from '../core/connection/transport.js';
import { decodeUtf8, encodeUtf8 } from '../core/serde.js';

// A protobuf codec that interprets a table of the protocol's messages. In browsers it takes the place of protobufjs
// and the generated code, which are several times as large. tools/bootstrap/protocol/message-table.mjs builds the table,
// and test/integration/sdk/schema-codec.test.ts compares the two codecs.

/** A message's index in the schema, or a scalar. `number` is any unsigned integer or enum, and `map` maps strings to strings. */
type FieldType = number | 'number' | 'bool' | 'string' | 'bytes' | 'map';

/** `label` is `repeated`, `optional` or the name of a oneof. Fields with the last two are null when absent. */
export type Field = readonly [number: number, name: string, type: FieldType, label?: string | undefined];

type Fields = readonly Field[];

/** The fields of each message. */
export type Schema = readonly Fields[];

const clientMessage = 0;
const serverMessage = 1;

export function schemaCodec(table: string): MessageCodec {
  const schema = parseSchema(table);
  const requests = schema[clientMessage] as Fields;
  return {
    encode: (message) => concatBytes(chunksOf(schema, requests, message as Message)),
    decode(bytes) {
      try {
        return ok(messageOf(schema, serverMessage, bytes) as unknown as ServerMessage);
      } catch (error) {
        return failed(error instanceof RangeError ? 'number-too-large' : 'malformed');
      }
    },
  };
}

/**
 * A table has `;` between messages and `,` between fields, and a field is `name:type:label:number`. The type `number` is left
 * out, and so is a field number that is one more than the last. The type `+` is the next message that has not been used yet.
 */
export function parseSchema(table: string): Schema {
  let lastType = serverMessage;
  return table.split(';').map((message) => {
    let lastNumber = 0;
    return (message.match(/[^,]+/g) ?? []).map((field): Field => {
      const [name = '', type, label, number] = field.split(':');
      lastNumber = Number(number ?? lastNumber + 1);
      const fullType = type === '+' ? ++lastType : ((Number(type) || type || 'number') as FieldType);
      return [lastNumber, name, fullType, label || undefined];
    });
  });
}

type Message = Record<string, unknown>;

const defaults = { number: 0, bool: false, string: '', bytes: new Uint8Array(0), map: {} };
const mapEntry: Fields = [
  [1, 'key', 'string', 'optional'],
  [2, 'value', 'string', 'optional'],
];
const wireTypes = { varint: 0, fixed64: 1, sized: 2, fixed32: 5 };

const isVarint = (type: FieldType) => type === 'number' || type === 'bool';

/** A message's bytes are collected without copying them, because a nested message's size precedes it. */
type Chunks = ArrayLike<number>[];

const sizeOf = (chunks: Chunks) => chunks.reduce((sum, { length }) => sum + length, 0);

function varint(value: number): number[] {
  assert(isOffset(value), () => `cannot encode ${value}: it is not a non-negative integer`);
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

function chunksOf(schema: Schema, fields: Fields, message: Message): Chunks {
  return fields.flatMap(([number, name, type, label]) => {
    const value = message[name];
    if (value === undefined || value === null || (!value && label === undefined)) return [];
    const items =
      type === 'map' ? Object.entries(value).map(([key, value]) => ({ key, value })) : label === 'repeated' ? value : [value];
    return (items as readonly unknown[]).flatMap((item): Chunks => {
      // Repeated numbers are not packed. Every protobuf decoder accepts both forms.
      if (isVarint(type)) return [varint(number * 8), varint(Math.floor(Number(item)))];
      const content =
        type === 'string' || type === 'bytes'
          ? [type === 'string' ? encodeUtf8(String(item)) : (item as Uint8Array)]
          : chunksOf(schema, type === 'map' ? mapEntry : (schema[type as number] as Fields), item as Message);
      return [varint(number * 8 + wireTypes.sized), varint(sizeOf(content)), ...content];
    });
  });
}

/** Above 2^53 the result is rounded, but never back into the safe range. */
function takeVarint(cursor: Cursor): number {
  let value = 0;
  for (let scale = 1; scale < 128 ** 10 && cursor.position < cursor.end; scale *= 128) {
    const byte = cursor.bytes[cursor.position++] as number;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return value;
  }
  throw new Error('malformed');
}

function takeBytes(cursor: Cursor, size = takeVarint(cursor)): Uint8Array {
  cursor.position += size;
  if (cursor.position > cursor.end) throw new Error('malformed');
  return cursor.bytes.subarray(cursor.position - size, cursor.position);
}

function skip(cursor: Cursor, wireType: number): void {
  if (wireType === wireTypes.varint) takeVarint(cursor);
  else if (wireType === wireTypes.sized) takeBytes(cursor);
  else if (wireType === wireTypes.fixed64) takeBytes(cursor, 8);
  else if (wireType === wireTypes.fixed32) takeBytes(cursor, 4);
  else throw new Error('malformed');
}

const cursorAt = (bytes: Uint8Array): Cursor => ({ bytes, position: 0, end: bytes.length });

/** Bytes fields are views on `bytes`. Maps are not decoded, because no response has one. */
function messageOf(schema: Schema, messageType: number, bytes: Uint8Array): Message {
  const fields = schema[messageType] as Fields;
  const message: Message = {};
  for (const [, name, type, label] of fields)
    message[name] = label === 'repeated' ? [] : label !== undefined || typeof type === 'number' ? null : defaults[type];
  for (const cursor = cursorAt(bytes); cursor.position < cursor.end;) {
    const tag = takeVarint(cursor);
    const wireType = tag % 8;
    const field = fields.find(([number]) => number * 8 + wireType === tag);
    if (field === undefined) skip(cursor, wireType);
    else readField(schema, field, wireType, cursor, message);
  }
  return message;
}

function readField(schema: Schema, [, name, type, label]: Field, wireType: number, cursor: Cursor, message: Message): void {
  if (wireType === (isVarint(type) ? wireTypes.varint : wireTypes.sized)) {
    const value = readValue(schema, type, cursor);
    if (label === 'repeated') (message[name] as unknown[]).push(value);
    else message[name] = value;
    if (label !== undefined && label !== 'repeated' && label !== 'optional') message[label] = name;
  } else if (label === 'repeated' && wireType === wireTypes.sized) {
    for (const packed = cursorAt(takeBytes(cursor)); packed.position < packed.end;)
      (message[name] as unknown[]).push(readValue(schema, type, packed));
  } else skip(cursor, wireType);
}

function readValue(schema: Schema, type: FieldType, cursor: Cursor): unknown {
  if (typeof type === 'number') return messageOf(schema, type, takeBytes(cursor));
  if (!isVarint(type)) return type === 'string' ? decodeUtf8(takeBytes(cursor)) : takeBytes(cursor);
  const value = takeVarint(cursor);
  if (!isOffset(value)) throw new RangeError('number-too-large');
  return type === 'bool' ? value !== 0 : value;
}
