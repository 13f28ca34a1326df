import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { commandsAt, runCommand } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { NumberedTopics } from '../../support/numbered-topics.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a disk that returns to the clean stop before its last run loses no acknowledged record', { timeout: 180_000 }, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--journal', '8MiB', '--shards', '1'] });
  const startNodes = (...nodes: readonly number[]) => Promise.all(nodes.map((nodeId) => cluster.start(nodeId)));
  const topics = await NumberedTopics.create(cluster, { usual: {} });
  await topics.write(3);
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGTERM')));
  const snapshot = await newDirectory();
  cpSync(cluster.dataOf(1), snapshot, { recursive: true });

  await startNodes(1, 2);
  await topics.write(3);
  await Promise.all([1, 2].map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  cluster.wipe(1);
  cpSync(snapshot, cluster.dataOf(1), { recursive: true });

  // These two agree with each other, and neither knows of the last run.
  const majority = startNodes(1, 3);
  await Promise.race([majority, sleep(4000)]);
  await Promise.all([majority, startNodes(2)]);
  await topics.expectComplete();
});

test('a voter that returns after the others have lost its last metadata entry keeps its records', {
  timeout: 180_000,
}, async () => {
  const patience = { timeout: 60_000, interval: 200 };
  const options = ['--journal', '8MiB', '--shards', '1', '--controller-quorum-recovery-timeout-ms', '1000'];
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  let client = await connect(cluster.node(1).gateway);
  await client.admin.createTopic('t', { partitions: 1 });
  await client.producer().send({ topic: 't', value: 'first' });
  await cluster.node(3).kill('SIGTERM');
  await expect.poll(async () => (await client.admin.describeCluster()).nodes[2]?.state, patience).toBe('fenced');
  const snapshot = await newDirectory();
  cpSync(cluster.dataOf(1), snapshot, { recursive: true });

  // This takes one metadata entry, which drops node 3 as a candidate. No later entry records that one as committed.
  await client.producer().send({ topic: 't', value: 'acknowledged' });
  await Promise.all([client.destroy(), ...[1, 2].map((nodeId) => cluster.node(nodeId).kill('SIGKILL'))]);
  cluster.wipe(1);
  cpSync(snapshot, cluster.dataOf(1), { recursive: true });
  await Promise.all([1, 3].map((nodeId) => cluster.start(nodeId)));
  client = await connect(cluster.node(1).gateway);
  expect(await client.producer().send({ topic: 't', value: 'in its place' })).toMatchObject({ offset: 1 });
  await client.destroy();

  await cluster.start(2);
  await commandsAt(cluster.node(2).gateway).out(['cluster', 'status', '--wait']);
  const dropped = join(cluster.dataOf(2), 'dropped');
  const [file = ''] = readdirSync(dropped);
  expect((await runCommand(['log', 'dump', join(dropped, file), '--only-records'])).stdout).toContain('acknowledged');
});
