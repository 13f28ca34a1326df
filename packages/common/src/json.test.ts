import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { exactJson, indentJson } from './json.js';

const roundTrip = (text: string) => {
  const result = exactJson(JSON.parse(text));
  return result.ok ? result.value : result.error;
};

test('round-trips JSON exactly and rejects numbers that would lose precision', () => {
  for (const text of ['9007199254740991', '1.5', '-0.25', '{"a":[1,null,true,"x"]}']) expect(roundTrip(text)).toBe(text);
  for (const text of ['9007199254740993', '{"id":12345678901234567890}', '[1e400]'])
    expect(roundTrip(text)).toContain('beyond 2^53');
});

test('rejects excessively nested JSON', () => {
  const depth = 400_000;
  expect(roundTrip('['.repeat(depth) + ']'.repeat(depth))).toBe('the JSON is nested too deeply');
});

test('preserves numbers, keys and strings exactly as written', () => {
  expect(indentJson('{"id":9007199254740993,"one": 1.0,"id":[ ],"text":"a, {\\"b\\": 1}"}')).toBe(
    '{\n  "id": 9007199254740993,\n  "one": 1.0,\n  "id": [],\n  "text": "a, {\\"b\\": 1}"\n}',
  );
});

test('matches JSON.stringify with an indent of 2 for any value', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 6 }), fc.constantFrom(undefined, 1, 7), (value, space) => {
      expect(indentJson(JSON.stringify(value, null, space))).toBe(JSON.stringify(value, null, 2));
    }),
  );
});

test('deep nesting does not blow up the output size', () => {
  const source = `${'['.repeat(5_000)}1${']'.repeat(5_000)}`;
  expect(indentJson(source).length).toBeLessThan(100 * source.length);
});
