import { randomBytes } from 'node:crypto';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../ts/sdk/node/index.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { launch } from './chromium.js';
import { column, openConsole } from './console-page.js';

removeDirectoriesAfterwards();

let browser: Browser;
let cluster: ProcessCluster;
const patience = { timeout: 60_000 };

/** Six partitions of 2 MiB each are on nodes 1 and 2, and node 3 is empty. */
beforeAll(async () => {
  const optionsOf = (nodeId: number) => ['--shards', '1', '--rack', `rack-${nodeId}`];
  cluster = await ProcessCluster.plan(await newDirectory(), { votersCount: 1, optionsOf });
  [browser] = await Promise.all([launch(), cluster.start(1), cluster.start(2)]);
  const client = await connect(cluster.gateways.slice(0, 2));
  await client.admin.createTopic('orders', { partitions: 6, replicationFactor: 2 });
  const producer = client.producer();
  for (let index = 0; index < 6 * 16; index++)
    await producer.send({ topic: 'orders', partition: index % 6, value: randomBytes(2 ** 17) });
  await client.close();
  await cluster.start(3);
}, 120_000);

afterAll(async () => {
  await browser?.close();
  killAll();
});

test("the cluster view shows each node's disk, and plans and runs a rebalance", async () => {
  const { page, problems } = await openConsole(browser, `${cluster.node(3).url}/#/cluster`);
  const nodes = page.getByRole('table', { name: 'Nodes' });
  await expect.poll(() => column(nodes, 'Data'), patience).toEqual(['12 MiB', '12 MiB', '0 B']);
  expect(await column(nodes, 'Disk')).toEqual(Array(3).fill(expect.stringMatching(/\d .iB free$/)));
  await expect.poll(() => column(nodes, 'Replication lag'), patience).toEqual(['0', '0', '0']);

  await page.getByRole('button', { name: 'Rebalance…' }).click();
  const dialog = page.getByRole('dialog', { name: 'Rebalance' });
  const plan = dialog.getByRole('table', { name: 'Plan' });
  await expect.poll(() => column(plan, 'Replicas'), patience).toEqual(['6 → 4', '6 → 4', '0 → 4']);
  await dialog.getByLabel('Throttle').fill('fast');
  await dialog.getByRole('button', { name: 'Start' }).click();
  expect(await dialog.getByRole('alert').textContent()).toContain('is not a throttle');
  await dialog.getByLabel('Throttle').fill('0');
  await dialog.getByRole('button', { name: 'Start' }).click();
  await expect.poll(() => column(nodes, 'Leaders'), patience).toEqual(['2', '2', '2']);
  await expect.poll(() => column(nodes, 'Data'), patience).toEqual(Array(3).fill(expect.stringMatching(/^8(\.\d+)? MiB$/)));

  await page.getByRole('button', { name: 'Rebalance…' }).click();
  await dialog.getByText('There is nothing to move.').waitFor();
  expect(await dialog.getByRole('button', { name: 'Start' }).isDisabled()).toBe(true);
  expect(problems).toEqual([]);
}, 240_000);

test('the cluster view drains a node, shows why it cannot drain another, and undoes the drain', async () => {
  const { page, problems } = await openConsole(browser, `${cluster.node(1).url}/#/cluster`);
  const nodes = page.getByRole('table', { name: 'Nodes' });
  const drain = async (nodeId: number) => {
    await page.getByRole('button', { name: `Drain node ${nodeId}` }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Drain' }).click();
  };
  await drain(3);
  await expect.poll(() => column(nodes, 'State'), patience).toEqual(['Active', 'Active', expect.stringMatching(/drained$/)]);
  expect(await column(nodes, 'Replicas')).toEqual(['6', '6', '0']);

  await drain(2);
  expect(await page.getByRole('dialog').getByRole('alert').textContent()).toContain('below the replication factor of 2');
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'Undo drain of node 3' }).click();
  await expect.poll(() => column(nodes, 'State'), patience).toEqual(['Active', 'Active', 'Active']);
  expect(problems).toEqual([]);
}, 240_000);
