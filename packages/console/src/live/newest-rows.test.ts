import { expect, test } from 'vitest';
import { mergeByTime } from './newest-rows.js';

test('merges partitions by timestamp without reordering the records of a partition', () => {
  const partition = (...times: number[]) => times.map((timestamp) => ({ timestamp }));
  const merged = mergeByTime([partition(1, 6, 2, 9), partition(), partition(3, 7)]);
  expect(merged.map(({ timestamp }) => timestamp)).toEqual([1, 3, 6, 2, 7, 9]);
});
