// The console's pages on a secured cluster: what they do, what axe-core finds on them, and what happens when their node dies.

import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { schemaRegistry } from '@millrace/client/registry';
import { type Application, start } from '@millrace/streams';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { tokenFor, userAuth } from '../../support/security/web-clients.js';
import { wordCount } from '../../support/streams.js';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';
import { launch } from './chromium.js';
import { type ConsolePage, column, connected, expectAccessible, openConsole, rowOf, waitUntilLive } from './console-page.js';

removeDirectoriesAfterwards();

const patience = { timeout: 60_000 };
const traceId = '4bf92f3577b34da6a3ce929d0e0e4736';
let browser: Browser;
let cluster: ProcessCluster;
let client: Client;
let auth: { readonly token: string };
let application: Application;
let opened: ConsolePage;

/** Fills the cluster with a record that has everything to follow, groups on both sides of it, dead letters and an application. */
beforeAll(async () => {
  const options = [...(await securityOptions()), ...smallInternalTopics];
  [browser, cluster] = await Promise.all([launch(), ProcessCluster.start(await newDirectory(), { options })]);
  auth = await tokenFor(cluster.node(1).url, userAuth('admin'));
  client = await connect(cluster.gateways, { auth });
  for (const topic of ['orders', 'emails', 'lines', 'word-counts', 'logs'])
    await client.admin.createTopic(topic, { partitions: 1 });
  const schema = JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'cents', type: 'int' }] });
  const id = await schemaRegistry(cluster.gateways, { auth }).register('orders-value', { type: 'AVRO', schema });
  const order = { topic: 'orders', key: 'order-1', value: Uint8Array.of(0, 0, 0, 0, id, 84) };
  const producer = client.producer();
  await producer.send(order);
  const headers = { traceparent: `00-${traceId}-00f067aa0ba902b7-01` };
  await client.producer({ transactionalId: 'checkout' }).transaction((transaction) => transaction.send({ ...order, headers }));
  for (const [group, offset] of Object.entries({
    billing: 2,
    shipping: 1,
    'a-group-with-a-very-long-name-for-the-warehouse-in-rotterdam': 0,
  }))
    await client.admin.commitOffsets(group, [{ topic: 'orders', partition: 0, offset }]);

  for (const key of ['ann', 'ben'])
    await producer.send({ topic: 'emails', key, value: `Dear ${key}`, headers: { tenant: 'eu' } });
  const queue = client.queue({ group: 'mailers', topics: ['emails'], from: 'beginning', deadLetterTopic: 'dlq.emails' });
  const jobs = queue[Symbol.asyncIterator]();
  for (const _ of [0, 1]) await (await jobs.next()).value.reject();
  await queue.close();

  const stateDirectory = join(await newDirectory(), 'state');
  application = await start(wordCount(), {
    applicationId: 'counter',
    bootstrap: cluster.gateways,
    client: { auth },
    stateDirectory,
  });
  await client.admin.createAcls([{ principal: 'User:alice', resourceType: 'topic', resourceName: 'orders', operation: 'read' }]);
  await client.admin.setQuotas({ user: 'bob' }, { producer_byte_rate: 1_000_000 });
}, 180_000);

afterEach(async () => {
  expect(opened.problems).toEqual([]);
  await opened.page.context().close();
});

afterAll(async () => {
  await browser?.close();
  client?.destroy();
  killAll();
});

async function open(hash: string, token = auth.token): Promise<Page> {
  opened = await openConsole(browser, `${new URL(cluster.node(1).url).origin}/${hash}`, token);
  return opened.page;
}

const click = (name: string | RegExp) => opened.page.getByRole('button', { name, exact: true }).first().click();
const submit = (name: string) => opened.page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
const cells = (table: string, heading: string) =>
  expect.poll(() => column(opened.page.getByRole('table', { name: table, exact: true }), heading), patience);

test('a record shows its groups, transaction, schema and trace', async () => {
  const page = await open('#/groups/shipping');
  await page.getByRole('table', { name: 'Partitions' }).getByRole('link', { name: '1', exact: true }).click();
  const detail = page.getByRole('complementary', { name: 'Record' });
  await detail.getByText('Committed (checkout, epoch').waitFor();
  await detail.getByText(traceId, { exact: true }).waitFor();
  await expect
    .poll(() => detail.getByRole('table', { name: 'Progress of the groups' }).getByRole('cell').allInnerTexts(), patience)
    .toEqual(['Not passed: 1 offset before it', 'Passed', 'Not passed: this is its next record']);
  await detail.getByRole('link', { name: 'orders-value version 1' }).waitFor();
  await expectAccessible(page);
});

test("the Rows tab shows a state topic's current rows by page and by prefix", async () => {
  await client.admin.createTopic('shelf', { kind: 'state', partitions: 3 });
  const [producer, keys] = [client.producer(), Array.from({ length: 60 }, (_, index) => `item-${100 + index}`)];
  for (const value of ['old', 'new']) await Promise.all(keys.map((key) => producer.send({ topic: 'shelf', key, value })));
  const page = await open('#/topics/shelf/rows');
  await cells('Rows', 'Key').toEqual(keys.slice(0, 50));
  await click('Next');
  await cells('Rows', 'Key').toEqual(keys.slice(50));
  await page.getByRole('textbox', { name: 'Key prefix' }).fill('item-101');
  await cells('Rows', 'Value').toEqual(['new']);
  await expectAccessible(page);
});

test('a user who may not describe groups is told that the lists may be incomplete', async () => {
  const page = await open('#/topics/orders/groups', (await tokenFor(cluster.node(1).url, userAuth('alice'))).token);
  for (const hash of ['#/topics/orders/groups', '#/groups', '#/topics/orders/records?partition=0&offset=1', '#/streams']) {
    await page.evaluate(`location.hash = '${hash}'`);
    await page.getByText('This list may be incomplete').waitFor();
    expect(await page.getByText(/No group reads|No groups yet/).count()).toBe(0);
  }
});

test("on a phone, the lag is on screen in the lists of groups and on a group's page", async () => {
  const page = await open('#/groups');
  await page.setViewportSize({ width: 390, height: 800 });
  for (const [hash, table] of [
    ['#/groups', 'Groups'],
    ['#/groups/shipping', 'Partitions'],
    ['#/topics/orders/groups', 'Groups'],
  ] as const) {
    await page.evaluate(`location.hash = '${hash}'`);
    await cells(table, 'Lag').toContain('2');
    const box = await page.getByRole('columnheader', { name: 'Lag' }).boundingBox();
    expect((box?.x ?? Number.NaN) + (box?.width ?? 0), hash).toBeLessThan(390);
    await expectAccessible(page);
  }
});

test("a queue's dead letters are sent again with their headers, and its configs take durations", async () => {
  const page = await open('#/groups/mailers');
  await cells('Dead letters', 'Value').toEqual(['Dear ben', 'Dear ann']);
  await page.getByLabel('Select emails-0 at 0').check();
  await click('Send again…');
  await expectAccessible(page);
  await submit('Send');
  await page.getByText('sent again at 2').waitFor();
  const [copy, ...others] = (await fetch(client, { topic: 'emails', partition: 0, offset: 2 })).records;
  const texts = [copy?.key, copy?.value, copy?.headers[0]?.value].map((bytes) => Buffer.from(bytes ?? []).toString());
  expect([texts, copy?.headers.length, others]).toEqual([['ann', 'Dear ann', 'eu'], 1, []]);

  await click('Change share.record.lock.duration.ms');
  await page.getByLabel('Value').fill('45s');
  await expectAccessible(page);
  await submit('Change');
  await page.getByRole('row').filter({ hasText: '45 secondsset for this group' }).waitFor();
  await page.getByRole('status', { name: 'Last action' }).waitFor({ state: 'hidden' });
});

test('a state topic is created with its kind, and a compacted topic gains partitions only after a confirmation', async () => {
  await client.admin.createTopic('rows', { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  const page = await open('#/topics');
  await page.getByRole('button', { name: 'Create topic' }).first().click();
  await page.getByRole('dialog').getByLabel('Name').fill('stock');
  await page.getByLabel('Kind').selectOption('state');
  await submit('Create');
  await page.getByRole('heading', { name: 'stock', level: 1 }).waitFor();
  await page.getByText('state', { exact: true }).waitFor();

  await page.evaluate("location.hash = '#/topics/rows/partitions'");
  await click('Add partitions');
  await page.getByLabel('New total').fill('2');
  expect(await page.getByRole('dialog').getByRole('button', { name: 'Add' }).isDisabled()).toBe(true);
  await page.getByLabel('a deleted key can come back').check();
  await submit('Add');
  await cells('Partitions', 'Log start').toEqual(['0', '0']);
});

test('partitions are added, and a trim deletes only the records of its preview', async () => {
  const producer = client.producer();
  const write = () => producer.send({ topic: 'logs', partition: 0, value: 'line' });
  await Promise.all([write(), write()]);
  const page = await open('#/topics/logs/partitions');
  await click('Add partitions');
  await page.getByLabel('New total').fill('1');
  await submit('Add');
  await page.getByRole('alert').getByText('Enter a total above 1').waitFor();
  await expectAccessible(page);
  await page.getByLabel('New total').fill('2');
  await submit('Add');
  await cells('Partitions', 'Log start').toEqual(['0', '0']);

  await click('Trim records');
  await page.getByRole('textbox', { name: 'Time' }).fill('3d');
  await submit('Preview');
  await cells('Changes', 'Offsets deleted').toEqual(['0', '0']);
  await page.getByRole('combobox', { name: 'Delete' }).selectOption('All records');
  await submit('Preview');
  await cells('Changes', 'Offsets deleted').toEqual(['2', '0']);
  await expectAccessible(page);
  await write();
  await submit('Delete records');
  await cells('Partitions', 'Log start').toEqual(['2', '0']);
});

test('a Streams application is listed with its instance and topics, also once it has stopped', async () => {
  const page = await open('#/streams');
  await cells('Streams applications', 'Instances').toEqual([application.status().address]);
  await cells('Streams applications', 'Input topics').toEqual(['lines']);
  await expectAccessible(page);
  await application.close();
  await cells('Streams applications', 'State').toEqual(['Stopped']);
  await cells('Streams applications', 'Internal topics').toEqual([expect.stringContaining('counts-changelog')]);
});

/**
 * Each page, with the buttons that open its dialogs. The tests of connectors, mirrors, drives and reassignments check the rest.
 */
const pages: Readonly<Record<string, readonly (string | RegExp)[]>> = {
  overview: [],
  topics: ['Create topic', 'Keyboard shortcuts'],
  'topics/orders/records': ['Produce record', 'Delete topic'],
  'topics/orders/records?q=key%3Dorder-1': [],
  'topics/orders/partitions': [],
  'topics/orders/groups': [],
  'topics/orders/settings': ['Change retention.ms'],
  'topics/missing/records': [],
  groups: [],
  'groups/shipping': ['Skip a record of orders-0', 'Reset offsets', 'Delete group'],
  'groups/mailers': [],
  schemas: [],
  'schemas/orders-value': [],
  transactions: [/^Abort/],
  mirrors: [],
  connectors: [],
  cluster: ['Rebalance…', 'Drain node 2'],
  backups: [],
  node: [],
  settings: ['Change connections-max'],
  users: ['Create user', 'Delete bob'],
  acls: ['Create ACL', /^Delete/],
  quotas: ['Set quota', /^Delete/],
  nowhere: [],
};

test.each(Object.entries(pages))(
  'axe-core finds nothing on #/%s and its dialogs',
  { timeout: 120_000 },
  async (path, buttons) => {
    const transaction =
      path === 'transactions' && (await holdOpen(client.producer({ transactionalId: 'slow' }), [{ topic: 'logs', value: '' }]));
    const page = await open(`#/${path}`);
    await expectAccessible(page);
    for (const button of buttons) {
      await click(button);
      await page.getByRole('dialog').waitFor();
      await expectAccessible(page);
      await page.keyboard.press('Escape');
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    }
    if (transaction) await transaction.commit();
  },
);

test('axe-core finds nothing on the runbooks and the login page', async () => {
  const page = await open('#/topics');
  await page.goto(new URL('/runbooks.html', page.url()).href);
  await expectAccessible(page);
  const login = await page.context().newPage();
  await login.goto(cluster.node(1).url);
  await login.getByRole('heading', { name: 'Log in to Millrace' }).waitFor();
  await expectAccessible(login);
}, 120_000);

test('when its node dies, the console moves to another with its login, misses no record, and talks only to the nodes', async () => {
  const page = await open('#/topics/lines/records');
  await waitUntilLive(page);
  await cluster.node(1).kill('SIGKILL');
  // The page has not decoded lz4 yet, and its own node can no longer serve any code.
  await client.producer({ compression: 'lz4' }).send({ topic: 'lines', value: `written meanwhile ${'.'.repeat(500)}` });
  await page.getByRole('alert').getByText('The console has moved to node').waitFor();
  await rowOf(page, 'written meanwhile').waitFor(patience);
  await expectAccessible(page);

  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await cells('Nodes', 'State').toEqual([expect.stringMatching(/^Down/), 'Active', 'Active']);
  await page.getByRole('link', { name: 'Schemas', exact: true }).click();
  await page.getByRole('link', { name: 'orders-value' }).waitFor(patience);
  await page.getByRole('link', { name: 'Users', exact: true }).click();
  await click('Create user');
  await page.getByRole('dialog').getByLabel('Name').fill('carol');
  await page.getByRole('dialog').getByLabel('Password').fill(password);
  await submit('Create');
  await page.getByRole('cell', { name: 'User:carol' }).waitFor();
  expect(cluster.gateways).toEqual(expect.arrayContaining([...opened.hosts]));

  // Logging out reloads the page, which only a running node can serve. There, `openConsole` logs the page in again.
  await click('Log out');
  await page.waitForURL((url) => url.host !== cluster.addressesOf(1).gateway);
  await connected(page).waitFor();
}, 180_000);
