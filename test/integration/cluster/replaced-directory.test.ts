// A data directory that returns after node 3 has joined the cluster with another one.

import { expect, test, vi } from 'vitest';
import { type ControlPlaneCluster, withCluster } from '../../support/control-plane/cluster.js';
import type { Disk, NodeRun } from '../../support/control-plane/node-run.js';

const threeVoters = { votersCount: 3, learnersCount: 0 };

const runOf = ({ runs }: ControlPlaneCluster) => runs.find(({ nodeId }) => nodeId === 3) as NodeRun;
const registered = ({ controller }: ControlPlaneCluster) => controller?.controlPlane.image.nodes.get(3);

/** Starts node 3 with an empty directory on a new host, and returns its previous directory. */
function replace(cluster: ControlPlaneCluster): Disk {
  const { disk } = runOf(cluster);
  cluster.wipe(3, 'power cut');
  cluster.start(3, `after-${disk.directoryId}`);
  return disk;
}

/** Replaces node 3, and stops as soon as the new directory has a member ID. Returns the previous directory. */
function replaceUntilAdmitted(cluster: ControlPlaneCluster): Disk {
  const old = replace(cluster);
  cluster.advanceUntil(() => runOf(cluster).log.state().member !== 3);
  for (const other of [1, 2]) cluster.network.cut(other, 3);
  return old;
}

/** Starts `old` in the place of the running node 3. It must exit, and leave the members and the node's directory as they are. */
async function expectRefused(cluster: ControlPlaneCluster, old: Disk): Promise<void> {
  const { disk } = runOf(cluster);
  const memberIds = () => cluster.controller?.log.members().map(({ member }) => member);
  const before = memberIds();
  const onFatal = vi.spyOn(cluster, 'onFatal').mockImplementation(() => undefined);
  cluster.restartWith(3, old);
  await cluster.advance(10_000);
  expect(registered(cluster)?.directoryId).toBe(disk.directoryId);
  expect(memberIds()).toEqual(before);
  expect(onFatal.mock.calls.map(([, message]) => message)).toEqual([
    expect.stringMatching(/^wrongUsage: node 3 now belongs to the host at after-disk/),
  ]);
  expect(runOf(cluster).roles.size).toBe(0);
  onFatal.mockRestore();
  cluster.restartWith(3, disk);
  await cluster.heal();
}

test.for(['intact', 'lost'])('a replaced directory whose metadata log is %s exits while its successor is down', async (log) => {
  await withCluster(1, threeVoters, async (cluster) => {
    await cluster.heal();
    cluster.createTopic(runOf(cluster), 't');
    await cluster.heal();
    const old = replace(cluster);
    await cluster.heal();
    // Neither a second replacement nor a restart makes the cluster forget the first directory.
    replace(cluster);
    await cluster.heal();
    cluster.crash(3, 'kill');
    await cluster.heal();
    await expectRefused(cluster, log === 'lost' ? { ...old, path: `${old.path}-blank` } : old);
  });
});

test('if the replacement dies before it registers, the old directory rejoins under a new member ID', async () => {
  await withCluster(3, threeVoters, async (cluster) => {
    await cluster.heal();
    const old = replaceUntilAdmitted(cluster);
    await cluster.advance(1000);
    expect(registered(cluster)?.directoryId).toBe(old.directoryId);
    const { member } = runOf(cluster).log.state();
    cluster.restartWith(3, old);
    await cluster.heal();
    expect(registered(cluster)?.directoryId).toBe(old.directoryId);
    expect(registered(cluster)?.memberId).toBeGreaterThan(member);
  });
});

test('a replacement that dies before it registers takes the node ID at its next start', async () => {
  await withCluster(4, threeVoters, async (cluster) => {
    await cluster.heal();
    const old = replaceUntilAdmitted(cluster);
    await cluster.advance(1000);
    expect(registered(cluster)?.directoryId).toBe(old.directoryId);
    cluster.crash(3, 'kill');
    await cluster.heal();
    await expectRefused(cluster, old);
  });
});
