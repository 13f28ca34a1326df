import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { decodedSizeMax, keyTerm, parseQuery, parseTerms, quoted } from './record-query.js';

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
  ['"state":"paid"', true],
  ['-key=customer-42', false],
  ['key="customer-"*', true],
  ['header.Trace=abc', true],
  ['header.trace=abc', false],
  ['header.Trace=ab', false],
  ['-header.Trace=abc', false],
  ['"two wor', true],
  ['"', true],
])('%j: %j', (query, expected) => {
  expect(parseQuery(query).matches(record)).toBe(expected);
});

test('a null key or value matches no text', () => {
  const empty = { key: null, value: null, headers: [] };
  expect(parseQuery('null').matches(empty)).toBe(false);
  expect(parseQuery('-null').matches(empty)).toBe(true);
});

test('searches the valid parts of bytes that are not UTF-8', () => {
  expect(parseQuery('ok').matches({ key: null, value: new Uint8Array([0xff, 0x6f, 0x6b, 0xfe]), headers: [] })).toBe(true);
});

test('parses field prefixes, quotes and negation', () => {
  expect(parseTerms('a -key:"b c"')).toEqual([
    { kind: 'text', place: 'any', text: 'a', isExcluded: false },
    { kind: 'text', place: 'key', text: 'b c', isExcluded: true },
  ]);
  expect(parseQuery(' "" ').isEmpty).toBe(true);
});

const withValue = (text: string) => ({ key: null, value: bytes(text), headers: [] });
const order = withValue(
  '{"id":9007199254740993,"total":12.5,"price":"9.50","paid":true,"note":null,"day":"2026-01-31","a.b":1,"lines":[{"sku":"x y"},{"sku":"z"}],"tags":["new"]}',
);

test.each([
  ['value.id=9007199254740993', true],
  ['value.id=9007199254740992', false],
  ['value.total=12.50', true],
  ['value.total>12 value.total<=12.5', true],
  ['value.total>12.5', false],
  ['value.total > 12 value.paid == true', true],
  ['value.paid!=true', false],
  ['value.paid != false key!=a header.b!=c', true],
  ['value.price<10', true],
  ['value.paid=true value.note=null', true],
  ['value.note<1', false],
  ['value.day>=2026-01-02', true],
  ['value."a.b"=1', true],
  ['value.lines.sku="x y" value.lines.sku=z', true],
  ['value.lines.0.sku=z', false],
  ['value.tags=new', true],
  ['value.missing=1', false],
  ['-value.missing=1', true],
  ['value.constructor.name=Object', false],
])('%j: %j', (query, expected) => {
  expect(parseQuery(query).matches(order)).toBe(expected);
});

test.each([
  ['text', 'plain text'],
  ['invalid JSON', '{"a":'],
  ['too large', `{"a":1,"b":"${'x'.repeat(decodedSizeMax)}"}`],
])('a value that is %s has no fields, and is reported once', (_, value) => {
  let reportsCount = 0;
  const decoder = { textOf: () => undefined, onUndecoded: () => reportsCount++ };
  expect([parseQuery('-value.b=2 value.a=1').matches(withValue(value), decoder), reportsCount]).toEqual([false, 1]);
});

test.each([
  ['müller', '"M\\u00fcller"'],
  ['müller', '"M\\u00DCLLER"'],
  ['😀', '"\\ud83d\\uDE00"'],
  ['a/b', '"a\\/b"'],
  ['"say \\"hi\\""', '"say \\"hi\\""'],
  ['"a\\nb\\tc"', '"a\\nb\\tc"'],
  ['C:\\new', '"C:\\\\new"'],
  ['C:\\new', 'C:\\new'],
  ['M\\u00fcller', '"M\\u00fcller"'],
  ['at&t', '"\\u0041T\\u0026T"'],
  ['müller', JSON.stringify(JSON.stringify('"M\\u00fcller"'))],
  ['müller', 'Mu\u0308ller'],
  ['müller', '"Mu\\u0308ller"'],
  ['mu\u0308ller', 'Müller'],
  ['한글', '한글'.normalize('NFD')],
  ['ΟΔΟΣ', 'ΟΔΟΣΤΡΩΜΑ'],
  ['straße', 'STRASSE'],
  ['istanbul', 'İstanbul'],
  ['ışık', 'IŞIK'],
])('the text %s is found in %s, in each part of a record', (term, text) => {
  const parts = {
    key: { key: bytes(text) },
    value: { value: bytes(text) },
    header: { headers: [{ name: 'a', value: bytes(text) }] },
  };
  for (const [place, part] of Object.entries(parts)) {
    const matches = (query: string) => parseQuery(query).matches({ key: null, value: null, headers: [], ...part });
    expect([term, `${place}:${term}`, `-${term}`].map(matches)).toEqual([true, true, false]);
  }
});

test.each([
  ['value.für=Müller', '{"f\\u00fcr":"M\\u00fcller"}'],
  ['value.a=Müller', '{"a":"Mu\\u0308ller"}'],
  ['value.a=Mu\u0308ller', '{"a":"Müller"}'],
  ['value.für=1', '{"fu\u0308r":1}'],
  ['value.body.name=Müller', JSON.stringify({ body: '[{"name":"M\\u00fcller"}]' })],
  ['value.a=1', JSON.stringify('{"a":1}')],
  ['value.a=1', '\ufeff{"a":1}'],
  ['value.a=1', '{"a":[[1]]}'],
  ['value.id>9007199254740992', '{"id":9007199254740993}'],
])('the field %s is found in %s', (term, text) => {
  expect([term, `-${term}`].map((query) => parseQuery(query).matches(withValue(text)))).toEqual([true, false]);
});

test.each([
  ['escapes in a huge value', 'müller', `${' '.repeat(decodedSizeMax)}M\\u00fcller`],
  ['escapes nested too deeply', 'müller', `M${'\\'.repeat(256)}u00fcller`],
  ['too many strings with JSON', 'value.a=-1', JSON.stringify(Array.from({ length: 300 }, (_, a) => JSON.stringify({ a })))],
])('a record with %s is reported as undecoded', (_, query, value) => {
  const decoder = { textOf: () => undefined, onUndecoded: vi.fn() };
  expect(parseQuery(query).matches(withValue(value), decoder)).toBe(false);
  expect(decoder.onUndecoded).toHaveBeenCalled();
});

test('any key, header name and header value can be written in a query', async () => {
  const text = fc.oneof(fc.string(), fc.constantFrom('thé ☕', 'a\nb', '\ufeffa', '\0'));
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array(), fc.string().map(bytes)), fc.string(), text, (key, name, value) => {
      const query = parseQuery(`${keyTerm(key)} header.${quoted(name)}=${quoted(value)}`);
      expect([query.keys, query.conditionsCount]).toEqual([{ keys: [key], keyPrefixes: [] }, 1]);
      expect(query.matches({ key, value: null, headers: [{ name, value: bytes(value) }] })).toBe(true);
    }),
  );
});
