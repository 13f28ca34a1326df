import { expect, test } from 'vitest';
import { servingThread } from './budgets.js';

test.each([1, 2, 3, 4, 5, 7, 31, 32, 64])(
  'with %d shards a gateway dials at most four threads, and all threads serve',
  (length) => {
    const all = Array.from({ length }, (_, index) => index);
    const dialed = all.map((gateway) => all.map((shard) => servingThread(gateway, shard, length)));
    for (const threads of dialed) expect(new Set(threads).size).toBe(Math.min(length, 4));
    expect(new Set(dialed.flat())).toEqual(new Set(all));
    if (length <= 4) expect(dialed).toEqual(all.map(() => all));
  },
);
