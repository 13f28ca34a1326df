import { expect, test } from 'vitest';
import { simulateTransactions } from '../../support/transactions/simulation.js';

test.for([1, 2, 3, 4, 5, 6, 7, 8])('transactions stay atomic under random faults, and none hangs: seed %i', async (seed) => {
  const { violations, endedCount } = await simulateTransactions(seed);
  expect(violations).toEqual([]);
  expect(endedCount).toBeGreaterThan(10);
});
