// test/conformance/cluster-resize.test.ts grows and shrinks a larger cluster.

import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a single node moves to another host under load, after a first drain is undone', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { size: 2, votersCount: 1 });
  await cluster.start(1);
  const cli = commandsAt(cluster.addressesOf(1).gateway);
  const client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: 6 });
  const load = new SdkLoad(client, 't', 6);
  await load.progress();
  await cluster.start(2);
  const refusal = { status: 1, stderr: expect.stringContaining('holds the last replica of t-0 and 5 more') };
  expect(await cli.run(['cluster', 'remove', '1'])).toMatchObject(refusal);
  const replicaCounts = async () => (await client.admin.describeCluster()).nodes.map(({ replicas }) => replicas);

  const slow = cli.run(['cluster', 'drain', '1', '--throttle', '1']);
  await expect.poll(async () => (await replicaCounts())[1], { timeout: 30_000 }).toBeGreaterThan(0);
  await cli.out(['cluster', 'drain', '1', '--undo']);
  expect(await slow).toMatchObject({ status: 1, stderr: expect.stringContaining('no longer leaving') });
  await load.progress();

  expect(JSON.parse(await cli.out(['cluster', 'drain', '1', '--json']))).toEqual({ nodeId: 1, state: 'drained' });
  await cli.out(['cluster', 'remove', '1']);
  expect(await cluster.node(1).exited).toBe(0);
  await load.progress();
  await cluster.node(2).kill('SIGKILL');
  await cluster.start(2);
  await load.progress();
  expect(await replicaCounts()).toEqual([6]);
  await load.finish();
  await client.close();
}, 180_000);
