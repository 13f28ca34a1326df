// The SDK and Connect can use what the registry accepts, both as it was written and as the registry stores it.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { avro } from '@millrace/client/internal/registry/formats/avro/avro';
import { ByteWriter } from '@millrace/client/internal/registry/formats/binary';
import { protobuf } from '@millrace/client/internal/registry/formats/protobuf/protobuf';
import { mapping as avroMapping } from '@millrace/connect/internal/converters/avro-mapping';
import { mapping as protobufMapping } from '@millrace/connect/internal/converters/protobuf-mapping';
import { expect, test } from 'vitest';
import { formats } from '../../../ts/services/registry/candidate.js';
import { canonical, sourceWith } from '../../support/registry/formats.js';
import { hostileCases } from '../../support/registry/hostile-schemas.js';

const codecs = { AVRO: avro, PROTOBUF: protobuf };
const proto3 = (body: string) => `syntax = "proto3"; ${body}`;
const holding = (file: string, type: string) => proto3(`import "${file}.proto"; message M { ${type} a = 1; }`);
const record = (field: string) => `{"type":"record","name":"R","fields":[${field}]}`;
const chain = Array.from({ length: 5000 }, (_, index) => `message M${index} { M${index + 1} a = 1; }`).join('');

/** Returns the value's bytes in hexadecimal, and what is read from them. */
function roundTrip(type: keyof typeof codecs, text: string, value: unknown) {
  const out = new ByteWriter();
  codecs[type].encoder(sourceWith(text), {}).encode(out, value);
  return [Buffer.from(out.copy()).toString('hex'), codecs[type].decoder(sourceWith(text), undefined, {})(out.copy())];
}

test.each<[string, string, object, string]>([
  [
    'SourceContext',
    holding('google/protobuf/source_context', 'google.protobuf.SourceContext'),
    { a: { file_name: 'a' } },
    '0a030a0161',
  ],
  ['Mixin', holding('google/protobuf/api', 'google.protobuf.Mixin'), { a: { name: '', root: 'a' } }, '0a03120161'],
  ['Field.Kind', holding('google/protobuf/type', 'google.protobuf.Field.Kind'), { a: 'TYPE_SINT64' }, '0812'],
  ['Meta', holding('confluent/meta', 'confluent.Meta'), { a: { doc: '', params: {}, tags: ['a'] } }, '0a031a0161'],
  ['a proto2 field without a label', 'message M { int32 a = 1; }', { a: 0 }, '0800'],
  ['two names for an enum number', proto3('message M { E a = 1; } enum E { Z = 0; A = 1; B = 1; }'), { a: 'A' }, '0801'],
  ['a field called __proto__', proto3('message M { int32 __proto__ = 1; }'), JSON.parse('{"__proto__":1}'), '0801'],
  ['an option with a plus sign', proto3('message M { int32 a = 1 [(x) = +1]; }'), { a: 1 }, '0801'],
  ['a package after a message', proto3('message M { .p.M a = 1; } package p;'), { a: {} }, '0a00'],
  ['a chain of 5,000 messages', proto3(`${chain} message M5000 {}`), { a: {} }, '0a00'],
  ['an extension', 'package p; message M { extensions 5; } extend M { optional int32 x = 5; }', { '.p.x': 0 }, '2800'],
  ['a packed list in proto2', 'message M { repeated int32 a = 1 [packed = true]; }', { a: [1] }, '0a0101'],
  ['an unpacked list in proto3', proto3('message M { repeated int32 a = 1 [packed = false]; }'), { a: [1] }, '0801'],
  [
    'the features of an edition',
    `edition = "2023"; option features.field_presence = IMPLICIT; option features.message_encoding = DELIMITED;
    message M { int32 a = 1; int32 b = 2 [features.field_presence = EXPLICIT]; N c = 3; map<bool, N> d = 4; repeated int32 e = 5;
      repeated int32 f = 6 [features.repeated_field_encoding = EXPANDED]; } message N {}`,
    { a: 0, b: 0, c: {}, d: { true: {} }, e: [1], f: [1] },
    '10001b1c2204080112002a01013001',
  ],
])('the SDK writes and reads Protobuf with %s', (_, schema, value, bytes) => {
  for (const text of [canonical(formats.PROTOBUF, schema), schema])
    expect(roundTrip('PROTOBUF', text, value)).toEqual([`00${bytes}`, value]);
});

test('the SDK keeps every digit of a long inside an Avro default', () => {
  const schema = record('{"name":"a","type":{"type":"array","items":"long"},"default":[9223372036854775807]}');
  expect(roundTrip('AVRO', canonical(formats.AVRO, schema), {})[1]).toEqual({ a: [2n ** 63n - 1n] });
});

test.each(hostileCases.filter(({ type, outcome }) => type !== 'JSON' && outcome === 'accepted'))(
  'the SDK loads $type with $name',
  ({ type, schema }) => {
    expect(() => codecs[type as keyof typeof codecs].encoder(sourceWith(canonical(formats[type], schema)), {})).not.toThrow();
  },
);

test('the SDK needs a reference for a field whose type is in descriptor.proto', () => {
  const text = canonical(formats.PROTOBUF, holding('google/protobuf/descriptor', 'google.protobuf.FileDescriptorSet'));
  expect(() => roundTrip('PROTOBUF', text, {})).toThrow('google.protobuf.FileDescriptorSet');
  const name = 'google/protobuf/descriptor.proto';
  const references = {
    [name]: canonical(formats.PROTOBUF, readFileSync(createRequire(import.meta.url).resolve(`protobufjs/${name}`), 'utf8')),
  };
  expect(protobuf.decoder(sourceWith(text, references), undefined, {})(Uint8Array.of(0, 10, 0))).toEqual({ a: { file: [] } });
});

test.each<[keyof typeof codecs, string, string, object]>([
  ['AVRO', 'must be letters', record('{"name":"a-b","type":"int"}'), { 'a-b': 1 }],
  ['AVRO', 'not a string', record('{"name":"a","type":{"type":["null","int"]}}'), { a: 1 }],
  ['AVRO', 'already defined', record(`{"name":"a","type":${record('')}}`), { a: {} }],
  ['PROTOBUF', 'line 1: groups', 'message M { oneof o { group MyPart = 1 { optional int32 a = 2; } } }', { myPart: { a: 1 } }],
  ['PROTOBUF', 'found "/"', 'option (any) = { [example.com/p.N]: {} }; message M {}', {}],
  ['AVRO', 'null twice', record('{"name":"a","type":["null","null","int"]}'), { a: 1 }],
  ['PROTOBUF', 'is unknown', holding('validate/validate', 'int32'), { a: 1 }],
  [
    'PROTOBUF',
    '"2024"',
    'edition = "2024"; import option "o"; export message M { local enum E { Z = 0; } E a = 1; }',
    { a: 'Z' },
  ],
])("the SDK uses another registry's %s schema that ours rejects with '%s'", (type, reason, schema, value) => {
  expect(() => canonical(formats[type], schema)).toThrow(reason);
  expect(roundTrip(type, schema, value)[1]).toEqual(value);
});

test('Connect sees a map where the stored text declares its entry as a message', () => {
  const text = canonical(formats.PROTOBUF, proto3('message M { map<string, int32> a = 1; message N {} }'));
  expect(protobufMapping.read(text).fields).toMatchObject([{ field: 'a', type: 'map', values: { type: 'int32' } }]);
});

test('Connect sees an optional field in an Avro union whose null has attributes', () => {
  const text = canonical(formats.AVRO, record('{"name":"a","type":[{"type":"null","doc":"none"},"int"]}'));
  expect(avroMapping.read(text).fields).toEqual([{ field: 'a', type: 'int32', optional: true }]);
});
