import { expect, test } from 'vitest';
import { coresAllowed, coresTime, timeOfCores, timeOfQuota } from './cores.js';

const stat = `cpu  30 0 30 300 30 0 30 30 0 0
cpu0 10 0 10 100 10 0 10 10 0 0
cpu1 20 0 20 200 20 0 20 20 5 5
cpu10 99 0 99 99 99 0 99 99 0 0
intr 12 3`;

test('counts only the allowed cores, and does not count iowait as busy', () => {
  expect(timeOfCores(stat, [1])).toEqual({ busy: 80, all: 300 });
  expect(timeOfCores(stat, [0, 1])).toEqual({ busy: 120, all: 450 });
  expect(timeOfCores('', [0])).toEqual({ busy: 0, all: 0 });
});

test('reads throttled and total periods from cgroup statistics', () => {
  expect(timeOfQuota('usage_usec 7\nnr_periods 20\nnr_throttled 5\nthrottled_usec 9')).toEqual({ busy: 5, all: 20 });
  expect(timeOfQuota('usage_usec 7')).toEqual({ busy: 0, all: 0 });
});

test('reports non-zero busy time for this machine', () => {
  const { busy, all } = coresTime(coresAllowed());
  expect(busy).toBeGreaterThan(0);
  expect(all).toBeGreaterThan(busy);
});
