import { expect, test } from 'vitest';
import { dueMsOf } from './schedule.js';

test('groups records into 20 ms slots, and schedules rare records individually', () => {
  expect([0, 19, 20, 39, 1000].map((index) => dueMsOf(index, 1000))).toEqual([0, 0, 20, 20, 1000]);
  expect([0, 1, 2, 20].map((index) => dueMsOf(index, 2))).toEqual([0, 500, 1000, 10_000]);
});
