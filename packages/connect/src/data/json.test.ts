import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJson, restoreTypes, stringifyJson } from './json.js';

test('JSON survives parsing and writing unchanged, beside integers beyond 2^53 and strings of digits', () => {
  fc.assert(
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
