import { expect, test } from 'vitest';
import { mergeDistributions } from './distribution.js';

test('merging adds the counts of equal buckets and concatenates the time series', () => {
  const first = {
    histogram: [
      [0.5, 1],
      [2, 3],
    ],
    timeSeries: [[[0, 1, 2, 3]]],
  } as const;
  const second = {
    histogram: [
      [0.25, 4],
      [2, 5],
    ],
    timeSeries: [[[0, 4, 5, 6]]],
  } as const;
  expect(mergeDistributions([first, second])).toEqual({
    histogram: [
      [0.25, 4],
      [0.5, 1],
      [2, 8],
    ],
    timeSeries: [[[0, 1, 2, 3]], [[0, 4, 5, 6]]],
  });
});
