import avsc from 'avsc';
import * as fc from 'fast-check';
import protobufjs from 'protobufjs';
import { describe, expect, test } from 'vitest';
import { avro } from './avro/avro.js';
import { ByteWriter } from './binary.js';
import type { Format } from './format.js';
import { jsonSchema } from './json-schema.js';
import { protobuf } from './protobuf/protobuf.js';

// The generated codecs of avsc and protobufjs are the oracles for ours.

type Options = Parameters<Format['encoder']>[1] & { reader?: unknown; references?: Record<string, unknown> };

function codec(format: Format, schema: unknown, { reader, references = {}, ...options }: Options = {}) {
  const textOf = (each: unknown) => (format === protobuf ? String(each) : JSON.stringify(each));
  const sourceOf = (each: unknown) => ({
    text: textOf(each),
    references: new Map(Object.entries(references).map(([name, referenced]) => [name, textOf(referenced)])),
  });
  const encoder = format.encoder(sourceOf(schema), options);
  const decode = format.decoder(sourceOf(schema), reader === undefined ? undefined : sourceOf(reader), options);
  const encode = (value: unknown) => {
    const out = new ByteWriter();
    encoder.encode(out, value);
    return out.copy();
  };
  return { encode, decode, roundTrip: (value: unknown) => decode(encode(value)) };
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const anyText = fc.string({ unit: 'binary', maxLength: 80, size: 'max' });
const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });

describe('Avro', () => {
  const record = (name: string, types: Record<string, unknown>, ...fields: object[]) => ({
    type: 'record',
    name,
    fields: [...Object.entries(types).map(([field, type]) => ({ name: field, type })), ...fields],
  });

  test('writes the bytes that avsc writes, and reads them back', async () => {
    const schema = record('a.All', {
      flag: 'boolean',
      int: 'int',
      long: { type: 'long', logicalType: 'timestamp-millis' },
      float: 'float',
      double: 'double',
      text: ['null', 'string'],
      color: { type: 'enum', name: 'Color', symbols: ['RED', 'BLUE'] },
      colors: { type: 'map', values: { type: 'array', items: 'a.Color' } },
      either: ['int', 'long', 'null'],
    });
    const color = fc.constantFrom('RED', 'BLUE');
    const values = fc.record({
      flag: fc.boolean(),
      int: fc.integer(),
      long: fc.integer({ min: -(2 ** 51), max: 2 ** 51 }),
      float: fc.float({ noNaN: true }),
      double: fc.double({ noNaN: true }),
      text: fc.option(anyText),
      color,
      colors: fc.dictionary(fc.constantFrom('', 'a', 'é'), fc.array(color)),
      either: fc.constantFrom(null, { int: 1 }, { long: 1 }),
    });
    const [theirs, ours] = [
      avsc.Type.forSchema(schema as avsc.Schema),
      codec(avro, schema, { longs: 'number', logicalTypes: false }),
    ];
    await fc.assert(
      fc.property(values, (value) => {
        expect(hex(ours.encode(value))).toBe(hex(theirs.toBuffer(value)));
        expect(ours.roundTrip(value)).toEqual(value);
      }),
    );
  });

  describe('logical types', () => {
    const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more });
    const decimal = (precision: number, scale: number) => logical('bytes', 'decimal', { precision, scale });
    const fixedDecimal = logical('fixed', 'decimal', { name: 'Money', size: 4, precision: 9, scale: 2 });
    const [date, millis, micros] = [
      logical('int', 'date'),
      logical('long', 'timestamp-millis'),
      logical('long', 'timestamp-micros'),
    ];
    const uuid = '123e4567-e89b-12d3-a456-426614174000';

    test.each<[object, string, unknown]>([
      [decimal(10, 2), '19.99', Uint8Array.of(0x07, 0xcf)],
      [decimal(10, 2), '-0.01', Uint8Array.of(0xff)],
      [decimal(10, 0), '128', Uint8Array.of(0, 0x80)],
      [decimal(10, 0), '-128', Uint8Array.of(0x80)],
      [decimal(2, 2), '0.00', Uint8Array.of(0)],
      [fixedDecimal, '-19.99', Uint8Array.of(0xff, 0xff, 0xf8, 0x31)],
      [date, '2024-01-31', 19_753],
      [date, '1969-12-31', -1],
      [logical('int', 'time-millis'), '23:59:59.500', 86_399_500],
      [logical('long', 'time-micros'), '00:00:00.000001', 1n],
      [millis, '2024-01-31T00:00:00.007Z', 1_706_659_200_007n],
      [millis, '9223372036854775807', 2n ** 63n - 1n],
      [micros, '1969-12-31T23:59:59.999999Z', -1n],
      [logical('long', 'timestamp-nanos'), '2262-04-11T23:47:16.854775807Z', 2n ** 63n - 1n],
      [logical('long', 'local-timestamp-micros'), '2024-01-31T00:00:00.000001', 1_706_659_200_000_001n],
      [logical('string', 'uuid'), uuid, uuid],
      [logical('fixed', 'uuid', { name: 'Id', size: 16 }), uuid, new Uint8Array(Buffer.from(uuid.replaceAll('-', ''), 'hex'))],
    ])('%j holds %s', (schema, text, underlying) => {
      const bytes = codec(avro, { ...schema, logicalType: undefined }).encode(underlying);
      for (const { encode, decode } of [codec(avro, schema), codec(avro, schema, { json: true })])
        expect([decode(bytes), encode(text), encode(underlying)]).toEqual([text, bytes, bytes]);
      expect(codec(avro, schema, { logicalTypes: false }).decode(bytes)).toEqual(underlying);
    });

    test('every stored value is written again unchanged', async () => {
      const longs = ['time-micros', 'timestamp-millis', 'timestamp-micros', 'local-timestamp-millis', 'local-timestamp-nanos'];
      const anyLong = fc.tuple(int64, fc.bigInt(0n, 40n)).map(([value, shift]) => value >> shift);
      const cases: [object, fc.Arbitrary<unknown>][] = [
        ...longs.map((name): [object, typeof anyLong] => [logical('long', name), anyLong]),
        [date, anyLong.map((value) => value >> 32n)],
        [{ ...fixedDecimal, size: 16, precision: 39 }, fc.uint8Array({ minLength: 16, maxLength: 16 })],
      ];
      for (const [schema, values] of cases) {
        const { encode, decode } = codec(avro, schema);
        await fc.assert(fc.property(values, (value) => hex(encode(decode(encode(value)))) === hex(encode(value))));
      }
    });

    test.each<[object, unknown, string]>([
      [decimal(10, 2), '19.999', 'at most 2 digits after the point'],
      [decimal(4, 2), '100', 'at most 2 digits before the point'],
      [decimal(30, 20), 0.1 + 0.2, 'may have been rounded'],
      [decimal(10, 2), 'B88=', 'a decimal such as'],
      [{ ...fixedDecimal, size: 1 }, '1.28', '1 bytes'],
      [millis, '2024-01-31T00:00:00.0001Z', 'at most 3 digits'],
      [millis, '2024-01-31T00:00:00', 'a timestamp such as'],
      [date, '2023-02-30', 'a date such as'],
      [date, '20240131', 'a date such as'],
      [date, new Date(1), 'an integer'],
    ])('%j rejects %s', (schema, value, message) => {
      expect(() => codec(avro, schema).encode(value)).toThrow(message);
    });

    test('accepts numbers, Dates and time zones, and reads defaults and unions', () => {
      const fields = { price: decimal(10, 2), at: ['null', micros], either: ['string', millis] };
      const schema = record('Order', fields, { name: 'tax', type: decimal(10, 2), default: '\u0007\u00cf' });
      expect(codec(avro, schema).roundTrip({ price: 19.9, at: '1970-01-01T01:00:00+01:00', either: new Date(5) })).toEqual({
        price: '19.90',
        at: '1970-01-01T00:00:00.000000Z',
        either: { long: '1970-01-01T00:00:00.005Z' },
        tax: '19.99',
      });
    });

    test('a reader with another scale or unit gets the same amount or time', () => {
      expect(codec(avro, decimal(10, 2), { reader: decimal(12, 4) }).roundTrip('19.99')).toBe('19.99');
      expect(codec(avro, millis, { reader: micros }).roundTrip(1000)).toBe('1970-01-01T00:00:01.000Z');
      expect(() => codec(avro, date, { reader: millis }).roundTrip(1)).toThrow('a date cannot be read as a timestamp');
    });
  });

  test('never rounds a long', async () => {
    const { roundTrip, encode } = codec(avro, 'long');
    await fc.assert(fc.property(int64, (value) => roundTrip(value) === value));
    expect(hex(encode(-(2n ** 63n)))).toBe('ffffffffffffffffff01');
    expect(() => encode(2 ** 53)).toThrow('may have been rounded');
    expect(() => encode(2n ** 63n)).toThrow('int64');
    expect(() => codec(avro, 'long', { longs: 'number' }).roundTrip(2n ** 53n)).toThrow('too large for a number');
    expect(codec(avro, 'long', { json: true }).roundTrip('9007199254740993')).toBe('9007199254740993');
    const text = '{"type":"record","name":"R","fields":[{"name":"n","type":"long","default":9223372036854775807}]}';
    const empty = { text: JSON.stringify(record('R', {})), references: new Map() };
    expect(avro.decoder(empty, { ...empty, text }, {})(new Uint8Array())).toEqual({ n: 2n ** 63n - 1n });
  });

  test('resolves to a reader schema: promotions, aliases, defaults and dropped fields', () => {
    const size = (...symbols: string[]) => ({ type: 'enum', name: 'Size', symbols, default: 'S' });
    const writer = record('Old', {
      dropped: 'long',
      count: 'int',
      before: 'string',
      size: size('S', 'XL'),
      next: ['null', 'Old'],
    });
    const added = [
      { name: 'after', aliases: ['before'], type: 'bytes' },
      { name: 'tags', type: { type: 'array', items: 'bytes' }, default: ['\u00ff'] },
    ];
    const reader = {
      ...record('New', { count: ['string', 'double'], size: size('S'), next: ['New', 'null'] }, ...added),
      aliases: ['Old'],
    };
    const written = { dropped: 2n ** 60n, count: 3, before: 'a', size: 'XL', next: null };
    const read = { count: { double: 3 }, after: Uint8Array.of(97), size: 'S', next: null, tags: [Uint8Array.of(255)] };
    expect(codec(avro, writer, { reader, longs: 'number' }).roundTrip({ ...written, next: written })).toEqual({
      ...read,
      next: read,
    });
  });

  test('a union branch that the reader lacks fails only the values that use it', () => {
    const { roundTrip } = codec(avro, ['int', 'string'], { reader: 'long' });
    expect(roundTrip(4)).toBe(4n);
    expect(() => roundTrip('a')).toThrow('string cannot be read as long');
  });

  test('reads blocks that state their size', () => {
    expect(codec(avro, { type: 'array', items: 'int' }).decode(Uint8Array.of(3, 4, 2, 4, 2, 6, 0))).toEqual([1, 2, 3]);
  });

  test('names the field of a value that does not fit', () => {
    const { encode } = codec(avro, record('Order', { lines: { type: 'array', items: record('Line', { count: 'int' }) } }));
    expect(() => encode({ lines: [{ count: 1 }, { count: '2' }] })).toThrow(
      "lines.1.count: expected an integer (int32), but got '2'",
    );
    expect(() => encode({})).toThrow('lines: expected an array, but it is missing');
    expect(() => encode({ lines: [], note: 1 })).toThrow("Order has no field 'note'");
  });

  test('hostile schemas and data end with an error', () => {
    const nulls = codec(avro, { type: 'array', items: 'null' });
    expect(() => nulls.decode(codec(avro, 'long').encode(2 ** 50))).toThrow('too many values');
    expect(() => codec(avro, record('Loop', { next: 'Loop' })).decode(new Uint8Array())).toThrow('levels deep');
    let doubling = record('R0', {});
    for (let level = 1; level < 60; level++) doubling = record(`R${level}`, { left: doubling, right: `R${level - 1}` });
    expect(() => codec(avro, doubling).decode(new Uint8Array())).toThrow('too many values');
    expect(() => codec(avro, record('Loop', {}, { name: 'next', type: 'Loop', default: {} })).encode({})).toThrow('is invalid');
    expect(() => codec(avro, 'string').decode(Uint8Array.of(1))).toThrow('ends in the middle');
  });

  test('a field or key called __proto__ is ordinary data', () => {
    const text = '{"__proto__":{"__proto__":1}}';
    const schema = record('R', {}, { name: '__proto__', type: { type: 'map', values: 'int' } });
    expect(JSON.stringify(codec(avro, schema).roundTrip(JSON.parse(text)))).toBe(text);
  });
});

describe('Protobuf', () => {
  const proto3 = (body: string) => `syntax = "proto3"; package p; ${body}`;
  const [uint32, uint64] = [fc.nat(2 ** 32 - 1), fc.bigInt({ min: 0n, max: 2n ** 64n - 1n })];
  const scalars: Record<string, fc.Arbitrary<unknown>> = {
    int32: fc.integer(),
    sint32: fc.integer(),
    sfixed32: fc.integer(),
    uint32,
    fixed32: uint32,
    int64,
    sint64: int64,
    sfixed64: int64,
    uint64,
    fixed64: uint64,
    float: fc.float({ noNaN: true }),
    double: fc.double({ noNaN: true }),
    bool: fc.boolean(),
    string: anyText,
    bytes: fc.uint8Array(),
  };

  test.each(Object.entries(scalars))('%s: writes the bytes that protobufjs writes, and reads them back', async (type, item) => {
    const schema = proto3(`message M { optional ${type} one = 1; repeated ${type} many = 2; map<sint32, ${type}> named = 300; }`);
    const [theirs, ours] = [protobufjs.parse(schema).root.resolveAll().lookupType('M'), codec(protobuf, schema)];
    const plain = (value: unknown) => (typeof value === 'bigint' ? String(value) : value);
    const agrees = fc.property(item, fc.array(item), (one, many) => {
      const value = { one, many, named: { '-7': one } };
      const expected = theirs.encode({ one: plain(one), many: many.map(plain), named: { '-7': plain(one) } }).finish();
      expect(hex(ours.encode(value))).toBe(`00${hex(expected)}`);
      expect(ours.roundTrip(value)).toEqual(value);
    });
    await fc.assert(agrees, { numRuns: 30 });
  });

  test('omits and restores zero values, and keeps the presence of optional fields', () => {
    const schema = proto3(
      'enum E { A = 0; } message M { int64 a_b = 1; E e = 2; optional int32 c = 3; M m = 4; oneof o { bool x = 5; bool y = 6; } }',
    );
    const { encode, decode } = codec(protobuf, schema);
    expect(hex(encode({ a_b: 0, e: 'A', c: 0 }))).toBe('001800');
    expect(decode(Uint8Array.of(0))).toStrictEqual({ a_b: 0n, e: 'A' });
    expect(decode(Buffer.from('00100928013000', 'hex'))).toStrictEqual({ a_b: 0n, e: 9, y: false });
    expect(() => encode({ x: true, y: true })).toThrow("oneof 'o'");
  });

  test("message indexes count only the file's own messages, and a reader finds the message by name", () => {
    const references = { 'other.proto': proto3('message Other { int32 n = 1; }') };
    const schema = proto3(
      'import "other.proto"; message A {} enum E { Z = 0; } message B { message C { Other other = 1; int32 n = 2; } }',
    );
    const reader = proto3('message B { message C { int64 renamed = 2; string added = 3; } }');
    const { encode, roundTrip } = codec(protobuf, schema, { references, messageName: 'B.C', reader });
    expect(hex(encode({}))).toBe('040200');
    expect(roundTrip({ other: { n: 1 }, n: 2 })).toEqual({ renamed: 2n, added: '' });
  });

  test('handles built-in imports and custom options', () => {
    const imports = [
      'google/protobuf/struct',
      'google/protobuf/descriptor',
      'google/type/date',
      'confluent/meta',
      'confluent/type/decimal',
    ];
    const schema = proto3(`${imports.map((name) => `import "${name}.proto";`).join(' ')}
      extend google.protobuf.FieldOptions { string unit = 5000; }
      message M { google.protobuf.Value any = 1 [(unit) = "m"]; google.type.Date day = 2; confluent.type.Decimal sum = 3; }`);
    const value = {
      any: { string_value: 'a' },
      day: { year: 1, month: 2, day: 3 },
      sum: { value: 'AQ==', precision: 1, scale: 0 },
    };
    expect(codec(protobuf, schema, { json: true }).roundTrip(value)).toEqual(value);
  });

  test('handles the required fields, groups and unpacked lists of proto2', () => {
    const schema = 'syntax = "proto2"; message M { required int32 id = 1; optional group Part = 2 { repeated int32 n = 3; } }';
    const { encode, decode, roundTrip } = codec(protobuf, schema);
    const value = { id: 0, part: { n: [1, 2] } };
    expect(hex(encode(value))).toBe('000800131801180214');
    expect(roundTrip(value)).toEqual(value);
    expect(() => decode(Uint8Array.of(0))).toThrow("required field 'id'");
    expect(() => decode(Uint8Array.of(0, ...Array(5_000).fill(0x7b)))).toThrow('levels deep');
  });
});

describe('JSON Schema', () => {
  test('follows references whatever their $id, and names the invalid field', () => {
    const references = {
      'count.json': { type: 'integer' },
      'parts.json': {
        $id: 'https://example.com/other',
        definitions: { line: { properties: { count: { $ref: 'count.json' } } } },
      },
    };
    const { roundTrip } = codec(jsonSchema, { items: { $ref: 'parts.json#/definitions/line' } }, { references });
    expect(roundTrip([{ count: 1 }])).toEqual([{ count: 1 }]);
    expect(() => roundTrip([{ count: 'a' }])).toThrow(/^0\.count: .*integer/);
  });

  test("a reader validates with its own schema, and never runs the writer's patterns", () => {
    const text = `${'a'.repeat(100)}!`;
    expect(codec(jsonSchema, { pattern: '^(a+)+$' }).decode(Buffer.from(`"${text}"`))).toBe(text);
    expect(() => codec(jsonSchema, true, { reader: { required: ['id'] } }).roundTrip({})).toThrow('"id"');
  });
});
