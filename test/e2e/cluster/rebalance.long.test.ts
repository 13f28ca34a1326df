import { connect } from '@millrace/client';
import type { NodeUsage } from '@millrace/protocol/admin/node-usage';
import { afterAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('cluster rebalance gives a new node its share while a producer and a consumer carry on', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { size: 4, votersCount: 3 });
  await Promise.all([1, 2, 3].map((nodeId) => cluster.start(nodeId)));
  const client = await connect(cluster.gateways.slice(0, 3));
  await client.admin.createTopic('t', { partitions: 12 });
  const load = new SdkLoad(client, 't', 12);
  await load.progress();
  await cluster.start(4);
  const cli = commandsAt(cluster.addressesOf(4).gateway);

  const plan = await cli.out(['cluster', 'rebalance']);
  expect(plan).toMatch(/\n +1 +12 -> 9 +4 -> 3 /);
  expect(plan).toMatch(/\n +4 +0 -> 9 +0 -> 3 +0 B -> \d/);
  expect(plan).toMatch(/copying 9 replicas with .*\nto run this plan, add --execute\n$/);
  expect(await cli.out(['cluster', 'rebalance', '--execute', '--moves-per-node', '2'])).toMatch(/\nrebalanced in /);

  const { nodes } = await client.admin.describeCluster();
  expect(nodes.map(({ replicas, leaders }) => [replicas, leaders])).toEqual(Array(4).fill([9, 3]));
  expect(await cli.out(['cluster', 'rebalance'])).toMatch(/\nnothing to move\n$/);
  await load.progress();
  await load.finish();
  await client.close();

  const usage = (await (await fetch(`${cluster.node(2).url}/api/v1/cluster/usage`)).json()) as { nodes: NodeUsage[] };
  expect(usage.nodes.map(({ dataSize, diskSize }) => dataSize > 0 && diskSize > dataSize)).toEqual(Array(4).fill(true));
  const total = (name: string) => async () => {
    const pages = await Promise.all(cluster.nodeIds.map((nodeId) => metricsOf(cluster.node(nodeId).url)));
    return pages.reduce((sum, page) => sum + totalOf(name, page), 0);
  };
  await expect.poll(total('millrace_rebalance_completed_moves_total'), { timeout: 20_000 }).toBeGreaterThanOrEqual(9);
  await expect.poll(total('millrace_replication_throttled_bytes_total'), { timeout: 20_000 }).toBeGreaterThan(0);
}, 120_000);
