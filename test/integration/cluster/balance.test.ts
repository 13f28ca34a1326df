// Balancing in the shipped control plane, on simulated nodes.

import { expect, test } from 'vitest';
import { manualBalancing } from '../../../ts/cluster/balance/settings.js';
import type { NodeRun } from '../../support/control-plane/node-run.js';
import { type Simulation, simulate } from '../../support/control-plane/simulation.js';

const fourNodes = { votersCount: 3, learnersCount: 1 };

const anyRun = ({ runs }: Simulation) => runs[0] as NodeRun;
const imageOf = (simulation: Simulation) => (simulation.controller ?? anyRun(simulation)).controlPlane.image;
const partitionsOf = (simulation: Simulation) => imageOf(simulation).byName.get('t')?.partitions ?? [];
const movingOf = (simulation: Simulation) => partitionsOf(simulation).filter(({ reassignment }) => reassignment !== undefined);

function loadsOf(simulation: Simulation) {
  const partitions = partitionsOf(simulation);
  return simulation.nodes.map((nodeId) => ({
    replicas: partitions.filter(({ replicas }) => replicas.includes(nodeId)).length,
    leaders: partitions.filter(({ leader }) => leader === nodeId).length,
  }));
}

const even = Array(4).fill({ replicas: 6, leaders: 3 });

/** Creates 12 partitions, all on nodes 1 and 2 and led by node 1. */
async function createSkewedTopic(simulation: Simulation): Promise<void> {
  await simulation.heal();
  const topic = { name: 't', configs: {}, assignments: Array(12).fill([1, 2]) };
  simulation.command(anyRun(simulation), 'create t', (commands) => commands.createTopic(topic, false));
  await simulation.heal();
}

function startRebalance(simulation: Simulation): void {
  simulation.command(anyRun(simulation), 'rebalance', (commands) =>
    commands.startRebalance({ movesPerNodeMax: 2, throttle: 1000 }),
  );
  simulation.advanceUntil(() => movingOf(simulation).length > 0);
}

test('a rebalance keeps to its limits, and the next controller completes it', async () => {
  await simulate(1, fourNodes, async (simulation) => {
    await createSkewedTopic(simulation);
    startRebalance(simulation);
    // All moves copy from node 1.
    expect(movingOf(simulation).map(({ reassignment }) => reassignment?.throttle)).toEqual([1000, 1000]);
    const { nodeId } = simulation.controller as NodeRun;
    simulation.crash(nodeId, 'kill');
    simulation.start(nodeId);
    await simulation.heal();
    simulation.advanceUntil(() => imageOf(simulation).rebalance === undefined);
    expect(loadsOf(simulation)).toEqual(even);
  });
});

test('a rebalance that is stopped starts no further move', async () => {
  await simulate(2, fourNodes, async (simulation) => {
    await createSkewedTopic(simulation);
    startRebalance(simulation);
    simulation.command(anyRun(simulation), 'stop', (commands) => commands.stopRebalance());
    await simulation.advance(5000);
    expect(partitionsOf(simulation).filter(({ replicas }) => replicas.some((nodeId) => nodeId > 2))).toHaveLength(2);
  });
});

test('replicas are balanced automatically, but not while a node is down', async () => {
  await simulate(3, { ...fourNodes, balance: { ...manualBalancing, replicaCheckMs: 3000 } }, async (simulation) => {
    await createSkewedTopic(simulation);
    simulation.crash(4, 'kill');
    await simulation.advance(7000);
    expect(loadsOf(simulation).map(({ replicas }) => replicas)).toEqual([12, 12, 0, 0]);
    await simulation.heal();
    simulation.advanceUntil(() => imageOf(simulation).rebalance !== undefined);
    simulation.advanceUntil(() => imageOf(simulation).rebalance === undefined);
    expect(loadsOf(simulation)).toEqual(even);
  });
});

test.for([
  { leaderCheckMs: 1000, leaders: 12 },
  { leaderCheckMs: undefined, leaders: 0 },
])(
  'with a check every $leaderCheckMs ms, a restarted node gets $leaders leaderships back',
  async ({ leaderCheckMs, leaders }) => {
    await simulate(4, { ...fourNodes, balance: { ...manualBalancing, leaderCheckMs } }, async (simulation) => {
      await createSkewedTopic(simulation);
      simulation.crash(1, 'kill');
      simulation.advanceUntil(() => loadsOf(simulation)[1]?.leaders === 12);
      await simulation.heal();
      await simulation.advance(2000);
      expect(loadsOf(simulation)[0]).toEqual({ replicas: 12, leaders });
      expect(simulation.controller?.controlPlane.balanceCounts.electedLeaders).toBe(leaders);
    });
  },
);
