// Most control links of a large cluster carry nothing. Failures must be found all the same. Times are simulated.

import { expect, test } from 'vitest';
import { type ControlPlaneCluster, withCluster } from '../../support/control-plane/cluster.js';

const large = { votersCount: 3, learnersCount: 27 };
const nodeOf = (cluster: ControlPlaneCluster, nodeId: number) => cluster.controller?.controlPlane.image.nodes.get(nodeId);

async function settle(cluster: ControlPlaneCluster): Promise<void> {
  await cluster.heal();
  await cluster.advance(5000);
}

/** The most frames and dials that any node but the controller makes in 20 s. */
async function mostSent(cluster: ControlPlaneCluster): Promise<number> {
  const { sentCounts } = cluster.network;
  sentCounts.clear();
  await cluster.advance(20_000);
  sentCounts.delete(cluster.controller?.nodeId ?? 0);
  return Math.max(...sentCounts.values());
}

test('an idle node sends about as much among 30 nodes as among 6, also while a third of them is down', async () => {
  let amongSix = 0;
  await withCluster(1, { votersCount: 3, learnersCount: 3 }, async (cluster) => {
    await settle(cluster);
    amongSix = await mostSent(cluster);
  });
  await withCluster(1, large, async (cluster) => {
    await settle(cluster);
    expect(await mostSent(cluster)).toBeLessThan(1.2 * amongSix);
    for (const nodeId of cluster.nodes.slice(20)) cluster.crash(nodeId, 'kill');
    await cluster.advance(5000);
    expect(await mostSent(cluster)).toBeLessThan(2 * amongSix);
  });
});

test('a silent node is fenced after a session timeout, and its next run is not taken for a duplicate', async () => {
  await withCluster(2, large, async (cluster) => {
    await settle(cluster);
    cluster.crash(20, 'power cut');
    await cluster.advance(2600);
    expect(nodeOf(cluster, 20)?.state).toBe('active');
    await cluster.advance(600);
    expect(nodeOf(cluster, 20)?.state).toBe('fenced');

    // The other nodes still have quiet links to this one's previous run.
    const { runId } = nodeOf(cluster, 21) ?? {};
    cluster.crash(21, 'power cut');
    cluster.start(21);
    await cluster.advance(12_000);
    expect(nodeOf(cluster, 21)?.runId).not.toBe(runId);
    expect(nodeOf(cluster, 21)?.state).toBe('active');
    expect(cluster.nodes.filter((nodeId) => nodeOf(cluster, nodeId)?.failingLinks)).toEqual([]);
  });
});

test.for([
  ['replication has found it overdue', 5500],
  ['it is idle', 20_000],
] as const)('a cut link between two learners is recorded when %s', async ([reason, waitMs]) => {
  await withCluster(3, large, async (cluster) => {
    await settle(cluster);
    cluster.network.block(10, 20);
    const run = cluster.runs.find(({ nodeId }) => nodeId === 10);
    if (reason !== 'it is idle') run?.process.run(() => run.controlPlane.testLinksTo(20));
    await cluster.advance(waitMs);
    expect(nodeOf(cluster, 10)?.failingLinks).toEqual([{ to: 20, dropsLargePackets: false }]);
    cluster.network.unblockAll();
    await cluster.advance(20_000);
    expect(cluster.nodes.filter((nodeId) => nodeOf(cluster, nodeId)?.failingLinks)).toEqual([]);
  });
});
