import { test } from 'vitest';
import { simulateRandomFaults } from '../../support/control-plane/random-faults.js';
import { simulateRandomMembership } from '../../support/control-plane/random-membership.js';
import { simulateRandomRecovery } from '../../support/control-plane/random-recovery.js';

// SEEDS=FIRST-LAST selects other seeds, and SEEDS=N-N replays one.
const [first = 100, last = 299] = process.env['SEEDS']?.split('-').map(Number) ?? [];
const seeds = Array.from({ length: last - first + 1 }, (_, index) => first + index);

test.for(seeds)(
  'the control plane stays consistent under random faults and heals: seed %i',
  async (seed) => void (await simulateRandomFaults(seed, 150)),
);

test.for(seeds)(
  'nodes join, are drained and are removed under random faults: seed %i',
  async (seed) => void (await simulateRandomMembership(seed, 150)),
);

test.for(seeds.slice(0, 40))(
  'ten nodes recover from a lost quorum with the best copy of every partition: seed %i',
  async (seed) => void (await simulateRandomRecovery(seed)),
);
