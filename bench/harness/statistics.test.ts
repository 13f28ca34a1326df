import { expect, test } from 'vitest';
import { interleave, median, ratiosPerRun, spreadOf } from './statistics.js';

test('computes medians, and takes the median of per-run ratios', () => {
  expect([median([3, 1, 2]), median([4, 1, 2, 3])]).toEqual([2, 2.5]);
  expect(median([])).toBeNaN();
  // The machine was half as fast for both variants in the second run.
  expect(median(ratiosPerRun([10, 20, 12], [10, 20, 10], (value) => value))).toBe(1);
});

test('the spread is the largest deviation from the median, and undefined for one value', () => {
  expect([spreadOf([90, 100, 120]), spreadOf([0, 0]), spreadOf([5])]).toEqual([expect.closeTo(0.2), 0, undefined]);
});

test('alternates which variant goes first', async () => {
  const order: string[] = [];
  await interleave(['a', 'b'], 3, async (variant) => {
    order.push(variant);
  });
  expect(order.join('')).toBe('abbaab');
});
