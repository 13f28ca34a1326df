import { expect, test } from 'vitest';
import { simulateTransactions } from '../../support/transactions/simulation.js';

// SEEDS=FIRST-LAST selects other seeds, and SEEDS=N-N replays one.
const [first = 100, last = 299] = process.env['SEEDS']?.split('-').map(Number) ?? [];

test.for(Array.from({ length: last - first + 1 }, (_, index) => first + index))(
  'transactions stay atomic under random faults, and none hangs: seed %i',
  async (seed) => expect((await simulateTransactions(seed)).violations).toEqual([]),
);
