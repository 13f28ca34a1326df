import { readFileSync } from 'node:fs';
import { InvalidSchemaError, SchemaBudget } from '@millrace/protocol/schemas/source';
import { expect, test } from 'vitest';
import { mutated, SeededRandom } from '../../../tools/fuzz/mutations.js';
import { builtInFiles } from '../../../ts/services/registry/protobuf/built-in.js';
import { protobuf, serializeProtobuf } from '../../../ts/services/registry/protobuf/protobuf.js';
import { brokenRules, canonical, sourceWith } from '../../support/registry/formats.js';

const message = (body: string) => `message M { ${body} } message N {} enum E { Z = 0; }`;
const serialized = (text: string) => serializeProtobuf(sourceWith(text), new SchemaBudget());

test.each([
  ['int32 a = 1;', 'E renamed = 1; string b = 2;', ''],
  ['string a = 1; int32 b = 2;', 'repeated bytes a = 1;', ''],
  ['int32 a = 1;', 'sint32 a = 1;', 'FIELD_SCALAR_KIND_CHANGED M.a'],
  ['bytes a = 1;', 'N a = 1;', 'FIELD_KIND_CHANGED M.a'],
  ['M a = 1;', 'N a = 1;', 'FIELD_NAMED_TYPE_CHANGED M.a'],
  ['repeated int32 a = 1;', 'int32 a = 1;', 'FIELD_NUMERIC_LABEL_CHANGED M.a'],
  ['', 'required int32 a = 1;', 'REQUIRED_FIELD_ADDED M.a'],
  ['required int32 a = 1;', '', 'REQUIRED_FIELD_REMOVED M.a'],
  ['message I {}', '', 'MESSAGE_REMOVED M.I'],
  ['map<string, E> a = 1; map<bool, N> b = 2;', 'map<string, int64> renamed = 1;', ''],
  ['map<string, E> a = 1;', 'map<string, float> a = 1;', 'FIELD_SCALAR_KIND_CHANGED M.a.value'],
  ['N a = 1;', 'oneof o { N a = 1; N b = 2; }', ''],
  ['oneof o { N a = 1; N b = 2; }', 'oneof o { N a = 1; }', 'ONEOF_FIELD_REMOVED M.b'],
  ['N a = 1; N b = 2;', 'oneof o { N a = 1; N b = 2; }', 'MULTIPLE_FIELDS_MOVED_TO_ONEOF M.o'],
  ['oneof o { N a = 1; } N b = 2;', 'oneof o { N a = 1; N b = 2; }', 'FIELD_MOVED_TO_EXISTING_ONEOF M.o'],
])('reading { %s } as { %s } breaks the rules "%s"', (writer, reader, rules) => {
  expect(brokenRules(protobuf, message(reader), message(writer))).toBe(rules);
});

test('a changed package, and a changed field of an imported message, are incompatible', () => {
  expect(brokenRules(protobuf, 'package a;', 'package b;')).toBe('PACKAGE_CHANGED');
  const using = (type: string) => sourceWith('import "m"; message Outer { M m = 1; }', { m: message(`${type} a = 1;`) });
  expect(protobuf.compare(using('int32'), using('string'), new SchemaBudget())).toMatchObject([{ path: 'M.a' }]);
});

test('comments, relative names and the spelling of options make no difference, and neither does sending a descriptor', () => {
  const file = (field: string) => `syntax = "proto3"; package p; import "confluent/meta.proto"; message M { ${field} }`;
  const text = canonical(protobuf, file("M a = 0x1 [(confluent.field_meta).tags = 'PII']; // comment\n"));
  expect(text).toContain('.p.M a = 1 [(confluent.field_meta) = { tags: "PII" }];');
  expect(canonical(protobuf, file('p.M a = 1 [json_name = "a", (confluent.field_meta) = { tags: ["PII"] }];'))).toBe(text);
  expect(canonical(protobuf, serialized(text))).toBe(text);
});

test('normalizing sorts fields, but keeps the index of every message', () => {
  const source = sourceWith('message Z { map<bool, Z> m = 2; message B {} map<bool, Z> a = 1; } message A {}');
  const { normalized } = protobuf.canonicalize(source, new SchemaBudget());
  expect(normalized).toMatch(/message Z.*message MEntry.*message B.*map<bool, .Z> a = 1.*m = 2.*message A /s);
});

test('every built-in file can be imported without a reference', () => {
  const imports = [...builtInFiles.keys()].map((name) => `import "${name}";`).join(' ');
  expect(canonical(protobuf, imports + message('confluent.type.Decimal a = 1; google.type.Month b = 2;'))).toContain(
    '.google.type.Month',
  );
});

test.each([
  [message('X a = 1;'), 'M.a uses the type "X"'],
  [message('N a = 1; N b = 1;'), 'the number 1 is used twice'],
  [message('reserved 1 to 3; N a = 3;'), 'is reserved'],
  [message('\nN a = 1'), 'line 2: expected ";"'],
  ['import "/etc/passwd";', 'add a reference'],
  ['nonsense', 'neither the text'],
])('%j is invalid: %s', (schema, reason) => {
  expect(() => canonical(protobuf, schema)).toThrow(reason);
});

test.each(['utf8', 'base64'] as const)(
  'a damaged schema in %s is rejected, or gives a text that is its own canonical form',
  (encoding) => {
    const fixture = readFileSync(new URL('../../fixtures/registry/options.proto', import.meta.url), 'utf8');
    const bytes = Buffer.from(encoding === 'utf8' ? fixture : serialized(fixture), encoding);
    const random = new SeededRandom(1);
    const accepted: string[] = [];
    for (let round = 0; round < 400; round++) {
      try {
        accepted.push(canonical(protobuf, Buffer.from(mutated(Uint8Array.from(bytes), bytes, random)).toString(encoding)));
      } catch (error) {
        if (!(error instanceof InvalidSchemaError)) throw error;
      }
    }
    expect(accepted.length).toBeGreaterThan(0);
    for (const text of accepted) expect(canonical(protobuf, text)).toBe(text);
  },
);
