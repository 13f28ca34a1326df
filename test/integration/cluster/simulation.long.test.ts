import { test } from 'vitest';
import { simulateRandomFaults } from '../../support/control-plane/random-faults.js';

// SEEDS=FIRST-LAST selects other seeds, and SEEDS=N-N replays one.
const [first = 100, last = 299] = process.env['SEEDS']?.split('-').map(Number) ?? [];

test.for(Array.from({ length: last - first + 1 }, (_, index) => first + index))(
  'the control plane stays consistent under random faults and heals: seed %i',
  async (seed) => void (await simulateRandomFaults(seed, 150)),
);
