import { afterAll, beforeAll, expect, test } from 'vitest';
import { planOf } from './plan.mjs';
import { Simulator } from './simulator.mjs';

let simulator: Simulator;

beforeAll(async () => {
  simulator = await Simulator.build();
});

afterAll(() => simulator.close());

// Replay a failure with: npm run sim -- --target nodes --seed N --runs 1
test('short seeds lose nothing and recover, and a seed repeats its trace exactly after others have run', async () => {
  const outcomes = [];
  // In the repeated seed, the nodes exchange health reports, which describe their machines.
  for (const seed of [1070174, 1423, 195, 1070174]) {
    const { cpuMs: _, ...outcome } = await simulator.run(planOf(seed));
    expect(outcome.violations, `seed ${seed}`).toEqual([]);
    expect(Math.min(outcome.counts.records, outcome.counts.commits)).toBeGreaterThan(0);
    outcomes.push(outcome);
  }
  expect(outcomes.at(-1)).toEqual(outcomes[0]);
  expect(new Set(outcomes.map(({ digest }) => digest)).size).toBe(3);
});
