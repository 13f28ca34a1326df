import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { jsonTokens, tokensMax } from './json-tokens.js';

const joined = (source: string) =>
  jsonTokens(source)
    .map(({ text }) => text)
    .join('');

test('distinguishes keys, strings and literals, also in JSON that is cut off', () => {
  const colored = jsonTokens('{"a" : "b\\":1", "n":[-1.5e3,null],"cut":"12 tr').filter(({ kind }) => kind !== 'plain');
  expect(colored.map(({ kind, text }) => `${kind} ${text}`)).toEqual([
    'key "a"',
    'string "b\\":1"',
    'key "n"',
    'literal -1.5e3',
    'literal null',
    'key "cut"',
    'string "12 tr',
  ]);
});

test('never changes the text', async () => {
  await fc.assert(fc.property(fc.oneof(fc.json(), fc.string()), (source) => joined(source) === source));
});

test('limits the number of tokens in a large value', () => {
  const source = JSON.stringify(new Array(100_000).fill(1));
  expect(jsonTokens(source).length).toBeLessThanOrEqual(tokensMax);
  expect(joined(source)).toBe(source);
});
