import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { launch } from './chromium.js';
import { column, connected, openConsole } from './console-page.js';

removeDirectoriesAfterwards();

let browser: Browser;
let cluster: ProcessCluster;
const patience = { timeout: 20_000 };

beforeAll(async () => {
  const optionsOf = () => ['--shards', '1', '--origins', `http://${cluster.addressesOf(3).gateway}`];
  cluster = await ProcessCluster.plan(await newDirectory(), { optionsOf });
  [browser] = await Promise.all([launch(), ...cluster.nodeIds.map((nodeId) => cluster.start(nodeId))]);
}, 60_000);

afterAll(async () => {
  await browser?.close();
  killAll();
});

test("a page's client moves to the next address when its node stops, and reads each record once", async () => {
  const page = await browser.newPage();
  await page.goto(`${cluster.node(3).url}/healthz`);
  await page.evaluate(`(async () => {
    const { connect, text } = await import('/sdk.js');
    const client = await connect(${JSON.stringify(cluster.gateways)}, { shuffleAddresses: false });
    await client.admin.createTopic('page', { partitions: 1 });
    const producer = client.producer();
    const consumer = client.consumer({ topics: ['page'], from: 'beginning', valueDeserializer: text.deserialize });
    const records = consumer[Symbol.asyncIterator]();
    globalThis.echo = async (value) => {
      await producer.send({ topic: 'page', value });
      return [(await records.next()).value.value, client.nodeId];
    };
    globalThis.finish = () => client.admin.deleteTopic('page').then(() => client.close());
  })()`);
  expect(await page.evaluate("echo('before')")).toEqual(['before', 1]);
  await cluster.node(1).kill('SIGTERM');
  expect(await page.evaluate("echo('after')")).toEqual(['after', 2]);
  await page.evaluate('finish()');
  await cluster.start(1);
});

test("the console shows another node's settings with their sources, and sets and deletes a value for that node", async () => {
  const { page, problems } = await openConsole(browser, `${cluster.node(1).url}/#/settings`);
  const row = (name: string) => page.getByRole('row').filter({ has: page.getByRole('rowheader', { name, exact: true }) });
  const dialog = page.getByRole('dialog', { name: 'Change connections-max' });
  const submit = async (value: string) => {
    await dialog.getByLabel('Value').fill(value);
    await dialog.getByRole('button', { name: 'Change', exact: true }).click();
  };
  await page.getByRole('combobox', { name: 'Node' }).selectOption('2');
  await row('node-id').filter({ hasText: '2given at the start' }).waitFor();
  await row('connections-max').getByRole('button').click();
  await dialog.getByLabel('Applies to').selectOption('Node 2 only');
  await submit('0');
  await dialog.getByRole('alert').filter({ hasText: 'must be between 1 and' }).waitFor();
  await submit('700');
  await row('connections-max').filter({ hasText: '700set for this node' }).getByRole('button').click();
  await submit('');
  await row('connections-max')
    .filter({ hasText: /\d{5}default/ })
    .waitFor();
  expect(problems).toEqual([]);
  await page.close();
});

test("the console shows a topic's replicas, points to the other nodes when its own dies, and shows the damage there", async () => {
  const { page, problems } = await openConsole(browser, cluster.node(1).url);
  await page.getByRole('button', { name: 'Create topic' }).first().click();
  const dialog = page.getByRole('dialog', { name: 'Create topic' });
  await dialog.getByLabel('Name').fill('pairs');
  await dialog.getByLabel('Partitions').fill('3');
  await dialog.getByLabel('Replication factor').fill('2');
  await dialog.getByRole('button', { name: 'Create' }).click();
  await page.getByRole('link', { name: 'Partitions', exact: true }).click();
  const partitions = page.getByRole('table', { name: 'Partitions' });
  await expect.poll(() => column(partitions, 'Follower lag'), patience).toEqual(['0', '0', '0']);
  const inSync = await column(partitions, 'In sync');
  expect(inSync).toEqual([0, 1, 2].map(() => expect.stringMatching(/^\d, \d$/)));
  // The followers' placement depends on the random topic ID, so a node has between one and three replicas.
  const replicasOn = (nodeId: number) => inSync.filter((nodeIds) => nodeIds.includes(String(nodeId))).length;

  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  const health = page.getByRole('status', { name: 'Cluster health' });
  const nodes = page.getByRole('table', { name: 'Nodes' });
  await expect.poll(() => column(nodes, 'Replicas'), patience).toEqual(cluster.nodeIds.map(replicasOn).map(String));
  expect([...(await column(nodes, 'Quorum'))].sort()).toEqual(['Controller', 'Voter', 'Voter']);
  await expect.poll(() => health.textContent(), patience).toBe('Healthy');

  const lostCount = replicasOn(1);
  await cluster.node(1).kill('SIGKILL');
  await page
    .getByRole('alert')
    .getByRole('link', { name: cluster.node(2).gateway })
    .click();
  await connected(page).waitFor();
  await expect
    .poll(() => health.textContent(), patience)
    .toBe(`${lostCount} partition${lostCount === 1 ? '' : 's'} rejecting writes`);
  expect(await column(nodes, 'State')).toEqual([expect.stringMatching(/^Down/), 'Active', 'Active']);
  const unhealthy = page.getByRole('table', { name: 'Unhealthy partitions' });
  expect(await column(unhealthy, 'Health')).toEqual(Array(lostCount).fill('Below minimum ISR'));

  // The other pages show the problem in the header, which must stay on one line.
  const header = page.getByRole('banner');
  const withoutWarning = await header.boundingBox();
  await header.getByRole('link', { name: 'Topics' }).click();
  await header.getByRole('link', { name: 'rejecting writes' }).waitFor();
  expect(await header.boundingBox()).toEqual(withoutWarning);
  expect(problems).toEqual([]);
});
