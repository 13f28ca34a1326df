import { expect, test } from 'vitest';
import { exactJson } from './exact-json.js';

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
