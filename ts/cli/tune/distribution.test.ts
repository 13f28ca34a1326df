import { expect, test } from 'vitest';
import { convolve, quantileOf, toDistribution } from './distribution.js';

test('summarizes the samples as 100 quantiles', () => {
  const samples = Array.from({ length: 1000 }, (_, index) => 999 - index);
  const spread = toDistribution(samples);
  expect([spread.length, spread[0], spread[99]]).toEqual([100, 5, 995]);
  expect(toDistribution([])).toEqual([]);
});

test('the sum of two latencies is high when either one is', () => {
  const mostlyQuick = (slow: number) => toDistribution([...Array.from({ length: 99 }, () => 1), slow]);
  const sums = convolve(mostlyQuick(10), mostlyQuick(20));
  expect(sums).toHaveLength(10_000);
  expect([0.5, 0.98, 0.985, 0.995, 1].map((share) => quantileOf(sums, share))).toEqual([2, 2, 11, 21, 30]);
  expect(quantileOf([], 0.5)).toBe(0);
});
