import { symlinkSync } from 'node:fs';
import { type Client, connect } from '@millrace/client';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SdkLoad } from '../../e2e/cluster/sdk-load.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';

// Node 3 of three keeps its data on a small disk of its own.

removeDirectoriesAfterwards();

const partitionsCount = 6;
const patience = { timeout: 30_000 };
let disk: FaultyDisk;
let client: Client;
let load: SdkLoad;

beforeEach(async () => {
  disk = new FaultyDisk(256);
  const cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB'] });
  symlinkSync(disk.path, cluster.dataOf(3));
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
  client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: partitionsCount });
  load = new SdkLoad(client, 't', partitionsCount);
  await load.progress();
});

afterEach(async () => {
  load.stop();
  await client.destroy();
  killAll();
  await disk.remove();
});

async function partitionsOfNode3(): Promise<{ readonly led: number; readonly inSync: number }> {
  const { partitions } = await client.admin.describeTopic('t');
  return {
    led: partitions.filter(({ leaderId }) => leaderId === 3).length,
    inSync: partitions.filter(({ inSyncReplicas }) => inSyncReplicas.includes(3)).length,
  };
}

test('when one disk fails under load, the other nodes take over and no write fails', async () => {
  expect(await partitionsOfNode3()).toEqual({ led: 2, inSync: partitionsCount });
  disk.fail();
  await expect.poll(partitionsOfNode3, patience).toEqual({ led: 0, inSync: 0 });
  await load.progress();
  await load.finish();
});

test('a node with a full disk hands over its partitions, and is back in sync once it has space', async () => {
  disk.fill(4096);
  await expect.poll(partitionsOfNode3, patience).toEqual({ led: 0, inSync: 0 });
  await load.progress();
  disk.empty();
  await expect.poll(partitionsOfNode3, patience).toEqual({ led: 0, inSync: partitionsCount });
  await load.finish();
});
