import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJson, stringifyJson } from './json.js';

test('JSON survives parsing and writing unchanged, beside integers beyond 2^53 and strings of digits', () => {
  fc.assert(
    fc.property(fc.json(), fc.bigInt(), (json, integer) => {
      const texts = [`[${json},${integer},"\\"${integer}"]`, `{"__proto__":${integer},"a":"[${integer}]"}`, `${integer}`];
      for (const text of texts) expect(stringifyJson(parseJson(text))).toBe(text);
    }),
  );
});
