import { expect, test } from 'vitest';
import { smallInteger } from './small-integer.js';

test('returns every number unchanged', () => {
  const numbers = [0, 1, -1, 2 ** 31 - 1, -(2 ** 31), 2 ** 31, 2 ** 32 + 5, 2 ** 53, 0.5, -1.25, Number.POSITIVE_INFINITY];
  expect(numbers.map(smallInteger)).toEqual(numbers);
  expect(smallInteger(Number.NaN)).toBeNaN();
  expect(smallInteger(new Float64Array([7])[0] ?? 0)).toBe(7);
});
