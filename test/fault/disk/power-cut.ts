import { symlinkSync } from 'node:fs';
import { afterEach, beforeEach } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';

// All three nodes crash, and the disk of node 2 loses records that it had synced.

export const configs = { usual: {}, migrated: { 'min.insync.replicas': '1' } };
export let disk: FaultyDisk;
export let cluster: ProcessCluster;

/** Gives each test of the calling file a new `cluster`, whose node 2 keeps its data on `disk`. */
export function useClusterWithFaultyDisk(): void {
  removeDirectoriesAfterwards();

  beforeEach(async () => {
    disk = new FaultyDisk(256);
    cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB'] });
    symlinkSync(disk.path, cluster.dataOf(2));
    await startNodes(1, 2, 3);
  });

  afterEach(async () => {
    killAll();
    await disk.remove();
  });
}

export const startNodes = (...nodes: readonly number[]) => Promise.all(nodes.map((nodeId) => cluster.start(nodeId)));

export async function crashAll(): Promise<void> {
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await disk.cutPower();
}
