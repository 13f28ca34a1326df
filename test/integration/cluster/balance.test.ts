// Balancing in the shipped control plane.

import { expect, test } from 'vitest';
import { manualBalancing } from '../../../ts/cluster/balance/settings.js';
import { type ControlPlaneCluster, withCluster } from '../../support/control-plane/cluster.js';
import type { NodeRun } from '../../support/control-plane/node-run.js';

const fourNodes = { votersCount: 3, learnersCount: 1 };

const anyRun = ({ runs }: ControlPlaneCluster) => runs[0] as NodeRun;
const imageOf = (cluster: ControlPlaneCluster) => (cluster.controller ?? anyRun(cluster)).controlPlane.image;
const partitionsOf = (cluster: ControlPlaneCluster) => imageOf(cluster).byName.get('t')?.partitions ?? [];
const movingOf = (cluster: ControlPlaneCluster) => partitionsOf(cluster).filter(({ reassignment }) => reassignment !== undefined);

function loadsOf(cluster: ControlPlaneCluster) {
  const partitions = partitionsOf(cluster);
  return cluster.nodes.map((nodeId) => ({
    replicas: partitions.filter(({ replicas }) => replicas.includes(nodeId)).length,
    leaders: partitions.filter(({ leader }) => leader === nodeId).length,
  }));
}

const even = Array(4).fill({ replicas: 6, leaders: 3 });

/** Creates 12 partitions, all on nodes 1 and 2 and led by node 1. */
async function createSkewedTopic(cluster: ControlPlaneCluster): Promise<void> {
  await cluster.heal();
  const topic = { name: 't', configs: {}, assignments: Array(12).fill([1, 2]) };
  cluster.command(anyRun(cluster), 'create t', (commands) => commands.createTopic(topic, false));
  await cluster.heal();
}

function startRebalance(cluster: ControlPlaneCluster): void {
  cluster.command(anyRun(cluster), 'rebalance', (commands) => commands.startRebalance({ movesPerNodeMax: 2, throttle: 1000 }));
  cluster.advanceUntil(() => movingOf(cluster).length > 0);
}

test('a rebalance keeps to its limits, and the next controller completes it', async () => {
  await withCluster(1, fourNodes, async (cluster) => {
    await createSkewedTopic(cluster);
    startRebalance(cluster);
    // All moves copy from node 1.
    expect(movingOf(cluster).map(({ reassignment }) => reassignment?.throttle)).toEqual([1000, 1000]);
    const { nodeId } = cluster.controller as NodeRun;
    cluster.crash(nodeId, 'kill');
    cluster.start(nodeId);
    await cluster.heal();
    cluster.advanceUntil(() => imageOf(cluster).rebalance === undefined);
    expect(loadsOf(cluster)).toEqual(even);
  });
});

test('a rebalance that is stopped starts no further move', async () => {
  await withCluster(2, fourNodes, async (cluster) => {
    await createSkewedTopic(cluster);
    startRebalance(cluster);
    cluster.command(anyRun(cluster), 'stop', (commands) => commands.stopRebalance());
    await cluster.advance(5000);
    expect(partitionsOf(cluster).filter(({ replicas }) => replicas.some((nodeId) => nodeId > 2))).toHaveLength(2);
  });
});

test('replicas are balanced automatically, but not while a node is down', async () => {
  await withCluster(3, { ...fourNodes, balance: { ...manualBalancing, replicaCheckMs: 3000 } }, async (cluster) => {
    await createSkewedTopic(cluster);
    cluster.crash(4, 'kill');
    await cluster.advance(7000);
    expect(loadsOf(cluster).map(({ replicas }) => replicas)).toEqual([12, 12, 0, 0]);
    await cluster.heal();
    cluster.advanceUntil(() => imageOf(cluster).rebalance !== undefined);
    cluster.advanceUntil(() => imageOf(cluster).rebalance === undefined);
    expect(loadsOf(cluster)).toEqual(even);
  });
});

test.for([
  { leaderCheckMs: 1000, leaders: 12 },
  { leaderCheckMs: undefined, leaders: 0 },
])(
  'with a check every $leaderCheckMs ms, a restarted node gets $leaders leaderships back',
  async ({ leaderCheckMs, leaders }) => {
    await withCluster(4, { ...fourNodes, balance: { ...manualBalancing, leaderCheckMs } }, async (cluster) => {
      await createSkewedTopic(cluster);
      cluster.crash(1, 'kill');
      cluster.advanceUntil(() => loadsOf(cluster)[1]?.leaders === 12);
      await cluster.heal();
      await cluster.advance(2000);
      expect(loadsOf(cluster)[0]).toEqual({ replicas: 12, leaders });
      expect(cluster.controller?.controlPlane.balanceCounts.electedLeaders).toBe(leaders);
    });
  },
);

test('a preferred leader that is out of sync when its link recovers does not wait for the periodic check', async () => {
  await withCluster(5, { ...fourNodes, balance: { ...manualBalancing, leaderCheckMs: 300_000 } }, async (cluster) => {
    await cluster.heal();
    const controller = cluster.controller as NodeRun;
    const [preferred = 0, other = 0] = cluster.nodes.filter((nodeId) => nodeId !== controller.nodeId);
    const topic = { name: 't', configs: {}, assignments: [[preferred, other, controller.nodeId]] };
    cluster.command(controller, 'create t', (commands) => commands.createTopic(topic, false));
    await cluster.heal();
    cluster.network.cut(preferred, other);
    cluster.advanceUntil(() => partitionsOf(cluster)[0]?.leader === controller.nodeId);
    cluster.crash(preferred, 'kill');
    cluster.network.unblockAll();
    cluster.advanceUntil(() => [...imageOf(cluster).nodes.values()].every(({ failingLinks }) => !failingLinks?.length));
    await cluster.heal();
    await cluster.advance(2000);
    expect(partitionsOf(cluster)[0]?.leader).toBe(preferred);
  });
});
