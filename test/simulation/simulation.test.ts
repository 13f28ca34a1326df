import { afterAll, beforeAll, expect, test } from 'vitest';
import { directedPlans } from './directed-plans.mjs';
import { planCluster, planOf } from './plan.mjs';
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

test('late requests undo no later job or change, and jobs go on after a start with a wrong clock', async () => {
  const { violations, counts } = await simulator.run(directedPlans.lateRequests);
  expect(violations).toEqual([]);
  expect(counts).toMatchObject({ 'cancelled jobs': expect.toSatisfy((count) => count > 0) });
});

test('a late EndTxn does not end the next transaction', async () => {
  const { violations, counts } = await simulator.run(directedPlans.lateCommits);
  expect(violations).toEqual([]);
  expect(counts.transactions).toBeGreaterThan(0);
});

test('a leader that wakes up after it was replaced answers no get with an old value', async () => {
  const { violations } = await simulator.run(directedPlans.staleLeaders);
  expect(violations).toEqual([]);
});

test('a live table is never behind, a node that starts on a hung drive hands over, and no request is skipped early', async () => {
  const { violations } = await simulator.run(directedPlans.liveTables);
  expect(violations).toEqual([]);
});

test('tiered records stay readable and backups restore whole, through a crash and a bucket that applies requests late', async () => {
  const { violations, counts } = await simulator.run(directedPlans.backups);
  expect(violations).toEqual([]);
  for (const name of ['uploaded segments', 'backups', 'restores']) expect(counts[name], name).toBeGreaterThan(0);
});

test('a backup that ends between the markers of a commit restores none of that transaction', async () => {
  const { violations, counts } = await simulator.run(directedPlans.tornBackups);
  expect(violations).toEqual([]);
  expect(counts['restores']).toBeGreaterThan(0);
});

test('the schema registry stays linearizable, and mirrors copy exactly, while nodes on both sides fail', async () => {
  const { violations, counts } = await simulator.run(directedPlans.mirrors);
  expect(violations).toEqual([]);
  for (const name of ['registry responses', 'mirrored records']) expect(counts[name], name).toBeGreaterThan(0);
});

test('restricted clients get only what they may, also from a node that is cut off and after all nodes have crashed', async () => {
  const { violations, counts } = await simulator.run(directedPlans.access);
  expect(violations).toEqual([]);
  for (const protocol of ['the SDK', 'Kafka', 'REST'])
    for (const name of [`served over ${protocol}`, `denied over ${protocol}`]) expect(counts[name], name).toBeGreaterThan(0);
  expect(counts['writes under a quota']).toBeGreaterThan(0);
});

test('a get through any node takes one round trip between nodes, also for a key that its leader does not know', async () => {
  const base = planCluster(2062);
  const { violations, counts } = await simulator.run({
    ...base,
    nodes: Array.from({ length: 5 }, () => ({ shardsCount: 2, drivesCount: 1 })),
    network: { ...base.network, latencyMs: 15, isSteady: true },
    machines: { diskLatencyMs: 0.1, preemptionChance: 0 },
    load: { ...base.load, pauseMs: 2000, transactorsCount: 0, hasSingleNodeReaders: false, workloads: ['round-trips'] },
    episodes: [],
  });
  expect(violations).toEqual([]);
  expect(counts['timed gets']).toBe(400);
  expect(counts['most round trips of a get']).toBeLessThan(1.5);
});
