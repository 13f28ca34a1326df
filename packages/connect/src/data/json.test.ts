import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJson, restoreTypes, stringifyJson } from './json.js';

test('JSON survives parsing and writing unchanged, beside integers beyond 2^53 and strings of digits', async () => {
  await fc.assert(
    fc.property(fc.json(), fc.bigInt(), (json, integer) => {
      const texts = [`[${json},${integer},"\\"${integer}"]`, `{"__proto__":${integer},"a":"[${integer}]"}`, `${integer}`];
      for (const text of texts) expect(stringifyJson(parseJson(text))).toBe(text);
    }),
  );
});

test('a value that does not fit its schema is not turned into a number or into bytes', () => {
  const restored = ['NaN', '-Infinity', '', 'abc', true].map((value) => restoreTypes(value, { type: 'double' }));
  expect(restored).toEqual([Number.NaN, Number.NEGATIVE_INFINITY, '', 'abc', true]);
  expect(() => restoreTypes('19.99', { type: 'bytes' })).toThrow('base64');
});

test('a number that a double would round keeps its text, and any other fraction is a number', () => {
  for (const wide of [
    '0.12345678901234567890',
    '-1234567890123456.7',
    '9.007199254740993e15',
    '1e400',
    '1E-400',
    '9'.repeat(1001),
  ])
    for (const text of [wide, `{"a":[${wide}],"b":" ${wide},"}`]) expect(stringifyJson(parseJson(text))).toBe(text);
  expect(parseJson('[0.30000000000000004,1.50000000000000000000,0.00000000000000000,1e300]')).toEqual([0.1 + 0.2, 1.5, 0, 1e300]);
  expect(restoreTypes(parseJson('0.10000000000000001'), { type: 'double' })).toBe(0.1);
  expect(String(restoreTypes(parseJson('0.10000000000000001'), { type: 'double' }, true))).toBe('0.10000000000000001');
  for (const invalid of ['01.2345678901234567891', '1.2345678901234567891.1']) expect(() => parseJson(invalid)).toThrow();
});
