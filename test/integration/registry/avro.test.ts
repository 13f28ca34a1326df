import { expect, test } from 'vitest';
import { avro } from '../../../ts/services/registry/avro/avro.js';
import { brokenRules, canonical } from '../../support/registry/formats.js';

const record = (...fields: readonly object[]) => ({ type: 'record', name: 'R', fields });
const holding = (type: unknown) => record({ name: 'a', type });
const enumOf = (...symbols: readonly string[]) => ({ type: 'enum', name: 'E', symbols });

test.each([
  ['int', 'long', ''],
  ['long', 'int', 'TYPE_MISMATCH a'],
  ['string', ['null', 'bytes'], ''],
  [['null', 'R', 'int'], ['null', 'R'], 'MISSING_UNION_BRANCH a'],
  [enumOf('X', 'Y'), ['null', enumOf('X')], 'MISSING_ENUM_SYMBOLS a'],
  [enumOf('X', 'Y'), { ...enumOf('X'), default: 'X' }, ''],
  [enumOf('X'), { ...enumOf('X'), name: 'F' }, 'NAME_MISMATCH a'],
  [enumOf('X'), { ...enumOf('X'), name: 'F', aliases: ['E'] }, ''],
  [{ type: 'array', items: 'int' }, { type: 'array', items: 'null' }, 'TYPE_MISMATCH a[]'],
])('reading %j as %j breaks the rules "%s"', (writer, reader, rules) => {
  expect(brokenRules(avro, holding(reader), holding(writer))).toBe(rules);
});

test('a default of the wrong type does not make a new field readable', () => {
  expect(brokenRules(avro, record({ name: 'a', type: 'int', default: null }), record())).toBe(
    'READER_FIELD_MISSING_DEFAULT_VALUE a',
  );
});

test('the canonical text keeps 64-bit defaults and custom attributes, and names a referenced type without defining it', () => {
  const fields = '{"name":"a","type":"long","default":9223372036854775807,"z":1.0,"1":2},{"name":"b","type":"E"}';
  const text = `{"type":"record","name":"R","fields":[${fields}]}`;
  expect(canonical(avro, text, { E: enumOf('X') })).toBe(text);
});

test.each([
  [holding('Missing'), 'field a: the type "Missing" is not defined'],
  [holding(['int', 'int']), 'contains int twice'],
  [holding(record()), 'R is already defined'],
  [record({ name: 'a;exit()', type: 'int' }), 'must be letters'],
  ['"int" 1', 'expected the end at character 7'],
])('%j is invalid: %s', (schema, message) => {
  expect(() => canonical(avro, schema)).toThrow(message);
});
