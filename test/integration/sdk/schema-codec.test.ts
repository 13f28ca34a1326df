import { type Field, parseSchema, schemaCodec } from '@millrace/client/internal/browser/schema-codec';
import type { Result } from '@millrace/common/result';
import { messageTable } from '@millrace/protocol/proto/generated/message-table';
import {
  decodeClientMessage,
  decodeServerMessage,
  encodeClientMessage,
  encodeServerMessage,
} from '@millrace/protocol/proto/messages';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';

// Compares the codec of browsers with the generated one, on random messages of every type.

const schema = parseSchema(messageTable);
const { encode, decode } = schemaCodec(messageTable);
const [client, server] = [0, 1];
const isOneof = (label: string | undefined) => label !== undefined && label !== 'repeated' && label !== 'optional';

function anyValue(type: Field[2]): fc.Arbitrary<unknown> {
  if (typeof type === 'number') return messageOf(schema[type] ?? []);
  const string = fc.string({ unit: 'grapheme', maxLength: 4 });
  const number = fc.oneof(fc.constantFrom(0, 127, 128), fc.nat());
  return { number, bool: fc.boolean(), string, bytes: fc.uint8Array({ maxLength: 200 }), map: fc.dictionary(string, string) }[
    type
  ];
}

/** A message with some of its fields, and one member of its oneof. */
function messageOf(fields: readonly Field[]): fc.Arbitrary<object> {
  const entry = ([, name, type, label]: Field) =>
    [name, label === 'repeated' ? fc.array(anyValue(type), { maxLength: 2 }) : anyValue(type)] as const;
  const plain = fc.record(Object.fromEntries(fields.filter(([, , , label]) => !isOneof(label)).map(entry)), { requiredKeys: [] });
  const members = fields.filter(([, , , label]) => isOneof(label)).map((field) => fc.record(Object.fromEntries([entry(field)])));
  return fc.tuple(plain, members.length === 0 ? fc.constant({}) : fc.oneof(...members)).map(([a, b]) => ({ ...a, ...b }));
}

/** Copies a decoded message as its readers see it, including the defaults on a generated message's prototype. */
function plain(type: Field[2], value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => plain(type, item));
  if (value === null) return null;
  if (typeof type !== 'number') return type === 'bytes' ? Array.from(value as Uint8Array) : value;
  const message = value as Record<string, unknown>;
  return (schema[type] ?? []).map(([, name, type, label = '']) => [
    name,
    plain(type, message[name]),
    isOneof(label) && message[label],
  ]);
}

const valueOrError = (type: number, result: Result<object, string>) => (result.ok ? plain(type, result.value) : result.error);

test('the server reads the same from a request of either encoder', async () => {
  const read = (bytes: Uint8Array) => valueOrError(client, decodeClientMessage(bytes));
  const isSame = (message: object) => void expect(read(encode(message))).toEqual(read(encodeClientMessage(message)));
  await fc.assert(fc.property(messageOf(schema[client] ?? []), isSame), { numRuns: 400 });
  isSame({ fetch: { offset: Number.MAX_SAFE_INTEGER, maxWaitMs: 1.5 } });
});

test('both decoders read the same from a response, whole or cut short', async () => {
  const isSame = (bytes: Uint8Array) =>
    expect(valueOrError(server, decode(bytes))).toEqual(valueOrError(server, decodeServerMessage(bytes)));
  const property = fc.property(messageOf(schema[server] ?? []), fc.nat(), (message, cut) => {
    const bytes = encodeServerMessage(message);
    isSame(bytes);
    isSame(bytes.subarray(0, cut % bytes.length));
  });
  await fc.assert(property, { numRuns: 400 });
  isSame(encodeServerMessage({ pong: { nowMs: Number.MAX_SAFE_INTEGER } }));
  // A pong whose time is 2^56, and then one with an unknown field of each wire type.
  isSame(Uint8Array.of(0x22, 10, 8, ...Array(8).fill(0x80), 1));
  isSame(Uint8Array.of(0x22, 21, 0x78, 1, 0x79, ...Array(8).fill(1), 0x7a, 1, 1, 0x7d, 1, 1, 1, 1, 8, 5));
});
