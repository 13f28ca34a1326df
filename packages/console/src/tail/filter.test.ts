import { expect, test } from 'vitest';
import { parseFilter, parseTerms } from './filter.js';

const bytes = (text: string) => new TextEncoder().encode(text);
const record = {
  key: bytes('customer-42'),
  value: bytes('{"state":"PAID","note":"two words"}'),
  headers: [
    { name: 'Trace', value: bytes('abc') },
    { name: 'empty', value: null },
  ],
};

test.each([
  ['', true],
  ['   ', true],
  ['paid', true],
  ['PAID 42', true],
  ['paid refused', false],
  ['"two words"', true],
  ['"words two"', false],
  ['-refused', true],
  ['-paid', false],
  ['key:42', true],
  ['key:paid', false],
  ['key=customer-42', true],
  ['key=customer-4', false],
  ['key=Customer-42', false],
  ['key=customer-* paid', true],
  ['key=customer-* refused', false],
  ['key="customer-*"', false],
  ['key=other key="customer-42"', true],
  ['key=', true],
  ['value:paid', true],
  ['value:customer', false],
  ['header:trace', true],
  ['header:trace=abc', true],
  ['-header:trace=abc', false],
  ['header:paid', false],
  ['abc', true],
  ['"two wor', true],
  ['"', true],
])('%j: %j', (query, expected) => {
  expect(parseFilter(query).matches(record)).toBe(expected);
});

test('a null key or value matches no text', () => {
  const empty = { key: null, value: null, headers: [] };
  expect(parseFilter('null').matches(empty)).toBe(false);
  expect(parseFilter('-null').matches(empty)).toBe(true);
});

test('searches the valid parts of bytes that are not UTF-8', () => {
  expect(parseFilter('ok').matches({ key: null, value: new Uint8Array([0xff, 0x6f, 0x6b, 0xfe]), headers: [] })).toBe(true);
});

test('parses field prefixes, quotes and negation', () => {
  expect(parseTerms('a -key:"b c"')).toEqual([
    { place: 'any', text: 'a', isExcluded: false },
    { place: 'key', text: 'b c', isExcluded: true },
  ]);
  expect(parseFilter(' "" ').isEmpty).toBe(true);
});
