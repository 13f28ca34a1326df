import { expect, test } from 'vitest';
import { linear, logarithmic } from './scale.js';

test('a linear scale runs from zero to the largest value', () => {
  const scale = linear(730, [100, 200]);
  expect([0, 365, 730].map(scale.at)).toEqual([100, 150, 200]);
  expect(scale.ticks).toEqual([0, 200, 400, 600]);
});

test('an empty range does not divide by zero', () => {
  expect(linear(0, [0, 10]).at(0)).toBe(0);
  expect(logarithmic(5, 5, [0, 10]).at(5)).toBe(0);
});
