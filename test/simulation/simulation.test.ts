import { afterAll, beforeAll, expect, test } from 'vitest';
import { type FaultKind, planCluster, planOf, remoteNodeId } from './plan.mjs';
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
  const base = planCluster(2062);
  const episodeOf = (kind: FaultKind, victim: number, choice: number) => ({
    faults: [{ kind, victim, atMs: 500, forMs: 14_000, choice }],
    startsHealthy: true,
  });
  const { violations, counts } = await simulator.run({
    ...base,
    nodes: base.nodes.map(() => ({ shardsCount: 1, drivesCount: 1 })),
    load: {
      ...base.load,
      pauseMs: 1000,
      largeShare: 0,
      transactorsCount: 0,
      hasSingleNodeReaders: false,
      workloads: ['schedule', 'changes'],
    },
    episodes: [episodeOf('late-bytes', 2, 7919), episodeOf('late-bytes', 3, 15_838), episodeOf('start-ahead', 1, 1)],
  });
  expect(violations).toEqual([]);
  expect(counts).toMatchObject({ 'cancelled jobs': expect.toSatisfy((count) => count > 0) });
});

test('a live table is never behind, a node that starts on a hung drive hands over, and no request is skipped early', async () => {
  const base = planCluster(2062);
  const fault = (kind: FaultKind, victim: number, atMs: number, forMs: number, choice = 1) => ({
    kind,
    victim,
    atMs,
    forMs,
    choice,
  });
  const elections = [4000, 5000, 6000].map((atMs) => fault('elect', 1, atMs, 1, 47_514));
  const { violations } = await simulator.run({
    ...base,
    // With four nodes, writes go on while a node without a replica is cut off.
    nodes: Array.from({ length: 4 }, () => ({ shardsCount: 1, drivesCount: 1 })),
    load: {
      ...base.load,
      pauseMs: 1000,
      largeShare: 0,
      transactorsCount: 0,
      hasSingleNodeReaders: true,
      workloads: ['requests'],
    },
    episodes: [
      { faults: [fault('isolate-peers', 3, 500, 5000), fault('pause', 3, 1900, 3000)], startsHealthy: true },
      { faults: [fault('restart', 1, 100, 1500), ...elections], lasting: fault('hang', 1, 1000, 1), startsHealthy: true },
      { faults: [fault('start-ahead', 1, 100, 1000)], startsHealthy: true },
    ],
  });
  expect(violations).toEqual([]);
});

test('tiered records stay readable and backups restore whole, through a crash and a bucket that applies requests late', async () => {
  const base = planCluster(2062);
  const { violations, counts } = await simulator.run({
    ...base,
    nodes: base.nodes.map(() => ({ shardsCount: 1, drivesCount: 1 })),
    load: {
      ...base.load,
      pauseMs: 1000,
      largeShare: 0,
      transactorsCount: 0,
      hasSingleNodeReaders: false,
      workloads: ['backups'],
    },
    episodes: [
      {
        faults: [
          // This choice makes half of the PUTs late.
          { kind: 'bucket-errors', victim: 1, atMs: 6000, forMs: 5000, choice: 32 },
          { kind: 'kill', victim: 1, atMs: 8000, forMs: 8000, choice: 1 },
        ],
        startsHealthy: true,
      },
    ],
  });
  expect(violations).toEqual([]);
  for (const name of ['uploaded segments', 'backups', 'restores']) expect(counts[name], name).toBeGreaterThan(0);
});

test('the schema registry stays linearizable, and mirrors copy exactly, while nodes on both sides fail', async () => {
  const base = planCluster(2062);
  const faultOf = (kind: FaultKind, victim: number, atMs: number) => ({ kind, victim, atMs, forMs: 3000, choice: 1 });
  const faults = [faultOf('kill', 1, 500), faultOf('restart', remoteNodeId, 2000), faultOf('isolate-peers', 2, 5000)];
  const { violations, counts } = await simulator.run({
    ...base,
    nodes: base.nodes.map(() => ({ shardsCount: 1, drivesCount: 1 })),
    load: {
      ...base.load,
      pauseMs: 1000,
      largeShare: 0,
      transactorsCount: 0,
      hasSingleNodeReaders: false,
      workloads: ['schemas', 'mirror-in'],
    },
    episodes: [{ faults, startsHealthy: true }],
  });
  expect(violations).toEqual([]);
  for (const name of ['registry responses', 'mirrored records']) expect(counts[name], name).toBeGreaterThan(0);
});

test('restricted clients get only what they may, also from a node that is cut off and after all nodes have crashed', async () => {
  const base = planCluster(2062);
  const episodeOf = (kind: FaultKind, forMs: number) => ({
    faults: [{ kind, victim: 2, atMs: 500, forMs, choice: 1 }],
    startsHealthy: true,
  });
  const { violations, counts } = await simulator.run({
    ...base,
    security: { isolationMsMax: 5000 },
    nodes: base.nodes.map(() => ({ shardsCount: 1, drivesCount: 1 })),
    load: { ...base.load, pauseMs: 1000, largeShare: 0, transactorsCount: 0, hasSingleNodeReaders: false, workloads: ['access'] },
    episodes: [episodeOf('isolate-peers', 15_000), episodeOf('kill-all', 2000)],
  });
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
