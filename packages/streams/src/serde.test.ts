import { expect, test } from 'vitest';
import { serdes } from './serde.js';

test.each(['', 'key', '\x7f\x80', 'clé', '😀', 'twelve chars', 'thirteen char'])('the string %j is stored as UTF-8', (value) => {
  expect(serdes.string.serialize(value, 'topic')).toEqual(Buffer.from(value));
  expect(serdes.string.deserialize(new TextEncoder().encode(value), 'topic')).toBe(value);
});

test('a short string that is not UTF-8 is rejected', () => {
  expect(() => serdes.string.deserialize(Uint8Array.of(97, 0xff), 'topic')).toThrow('not valid UTF-8');
});
