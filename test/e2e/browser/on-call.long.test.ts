// The daily jobs of someone on call, on a secured cluster with a million records.

import { once } from 'node:events';
import { text } from '@millrace/client';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { type OnCall, ordersCount, startOnCall } from '../../support/on-call.js';
import { launch } from './chromium.js';
import { exportedLines, jumpTo, rowOf, waitForState, waitUntilLive } from './console-page.js';

removeDirectoriesAfterwards();

let browser: Browser;
let onCall: OnCall;

beforeAll(async () => {
  [browser, onCall] = await Promise.all([launch(), startOnCall()]);
}, 300_000);

afterAll(async () => {
  await browser?.close();
  await onCall?.client.close();
  killAll();
});

/** SCREENSHOT_DIRECTORY names a directory for pictures of the views. */
async function screenshots(page: Page, name: string): Promise<void> {
  const directory = process.env['SCREENSHOT_DIRECTORY'];
  if (directory === undefined) return;
  for (const [look, colorScheme, width] of [
    ['narrow', 'light', 390],
    ['dark', 'dark', 1280],
    ['light', 'light', 1280],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: `${directory}/${name}-${look}.png` });
  }
}

/**
 * Counts the bytes that the page receives, apart from the status of the cluster and the topic, whose total depends on elapsed
 * time.
 */
async function countReceived(page: Page): Promise<() => number> {
  const session = await page.context().newCDPSession(page);
  const polls = new Set<string>();
  let size = 0;
  session.on('Network.requestWillBeSent', ({ requestId, request }) => {
    if (/\/(readyz|api\/v1\/(cluster|node))$/.test(request.url)) polls.add(requestId);
  });
  session.on('Network.loadingFinished', ({ requestId, encodedDataLength }) => {
    if (!polls.has(requestId)) size += encodedDataLength;
  });
  session.on('Network.webSocketFrameReceived', ({ response }) => {
    const frame = Buffer.from(response.payloadData, 'base64');
    if (frame.includes('order-')) size += frame.length;
  });
  await session.send('Network.enable');
  return () => size;
}

const exportedValues = async (page: Page) => (await exportedLines(page, 'JSON')).map((line) => JSON.parse(line).value);

test('finds one order by its key with less than 100 KB sent to the browser, and shows its history', async () => {
  const { page, problems } = await onCall.open(browser, '#/topics');
  page.setDefaultTimeout(120_000);
  const receivedSize = await countReceived(page);
  await page.getByRole('link', { name: 'orders', exact: true }).click();
  await waitUntilLive(page);
  const versions = [0, 1, 2, 3].map((step) => onCall.orderAt(4 * Math.floor(ordersCount / 12) + step));
  await page.getByRole('searchbox', { name: 'Filter records' }).fill(`key=${versions[0]?.key}`);
  await page.keyboard.press('Enter');
  await waitForState(page, 'Done');
  await page.getByText(`4 found in ${ordersCount.toLocaleString('en-US')} records`).waitFor();
  expect(receivedSize()).toBeGreaterThan(1_000);
  expect(receivedSize()).toBeLessThan(100_000);
  expect(await exportedValues(page)).toEqual(versions.map(({ value }) => value));
  await rowOf(page, 'shipped').click();
  await screenshots(page, 'search');

  await page.getByRole('link', { name: 'History of this key' }).click();
  const history = page.getByRole('region', { name: 'Key history' });
  const states = async (role: 'insertion' | 'deletion') =>
    (await history.getByRole(role).allInnerTexts()).map((line) => line.split('"')[3]);
  await expect.poll(() => states('insertion'), { timeout: 120_000 }).toEqual(['delivered', 'shipped', 'paid']);
  expect(await states('deletion')).toEqual(['shipped', 'paid', 'placed']);
  await screenshots(page, 'key-history');
  expect(problems).toEqual([]);
  await page.context().close();
}, 300_000);

test('finds what was written in one second last night, and the URL shows the same on another node', async () => {
  const { page, problems } = await onCall.open(browser, '#/topics/orders/records');
  page.setDefaultTimeout(120_000);
  const chart = page.getByRole('figure', { name: 'Volume' }).getByRole('img');
  await chart.hover({ position: { x: 300, y: 20 } });
  await page.mouse.down();
  await chart.hover({ position: { x: 800, y: 20 } });
  await page.mouse.up();
  await waitForState(page, 'Page full');
  const draggedMs = Date.parse(new URLSearchParams(page.url().split('?')[1]).get('from') ?? '');
  const all = Array.from({ length: ordersCount }, (_, index) => onCall.orderAt(index).timestamp);
  const first = all.findIndex((timestamp) => timestamp >= draggedMs);
  expect(first / ordersCount).toBeCloseTo(300 / ((await chart.boundingBox())?.width ?? 0), 1);
  expect(await exportedValues(page)).toEqual(Array.from({ length: 1_000 }, (_, index) => onCall.orderAt(first + index).value));
  await screenshots(page, 'range');

  const fromMs = all[first] ?? 0;
  const form = page.getByRole('form', { name: 'Jump' });
  await form.getByRole('textbox', { name: 'From' }).fill(new Date(fromMs).toISOString());
  await form.getByRole('textbox', { name: 'Until' }).fill(new Date(fromMs + 1_000).toISOString());
  await page.keyboard.press('Enter');
  await waitForState(page, 'Done');
  const wanted = all.flatMap((timestamp, index) =>
    timestamp >= fromMs && timestamp < fromMs + 1_000 ? [onCall.orderAt(index).value] : [],
  );
  expect(await exportedValues(page)).toEqual(wanted);

  const shared = await onCall.open(browser, new URL(page.url()).hash, { nodeId: 2 });
  shared.page.setDefaultTimeout(120_000);
  await waitForState(shared.page, 'Done');
  expect(await exportedValues(shared.page)).toEqual(wanted);
  expect([...problems, ...shared.problems]).toEqual([]);
  for (const each of [page, shared.page]) await each.context().close();
}, 300_000);

test('a search by a field shows its progress, and continues after it was cancelled', async () => {
  const { page, problems } = await onCall.open(browser, '#/topics/orders/records');
  page.setDefaultTimeout(120_000);
  await waitUntilLive(page);
  // The second request is held back, so that the search is still running however fast the node is.
  await page.route('**/search', async (route) => {
    const { cursor } = route.request().postDataJSON();
    if (cursor === undefined) await route.continue({ postData: { ...route.request().postDataJSON(), limit: 1 } });
  });
  await page.getByRole('searchbox', { name: 'Filter records' }).fill('value.id<2 value.state=paid');
  await jumpTo(page, 'Beginning');
  await page.getByRole('progressbar', { name: 'Search progress' }).waitFor();
  await page.getByRole('button', { name: 'Cancel' }).click();
  await waitForState(page, 'Cancelled');
  await page.unrouteAll();
  await page.getByRole('button', { name: 'Continue' }).click();
  await waitForState(page, 'Done');
  expect(await exportedValues(page)).toEqual([1, 5].map((index) => onCall.orderAt(index).value));
  expect(problems).toEqual([]);
  await page.context().close();
}, 300_000);

test('a key-limited token finds only its own orders, and sees no counts of the others', async () => {
  const { token } = await onCall.client.admin.issueToken({
    subject: 'ann',
    readTopics: [{ topic: 'orders', keys: ['order-7'] }],
  });
  const { page, problems } = await onCall.open(browser, '#/topics/orders/records?q=paid&at=end', { login: { token } });
  page.setDefaultTimeout(120_000);
  await waitForState(page, 'Done');
  await page.getByText('1 found', { exact: true }).waitFor();
  expect(await exportedValues(page)).toEqual([onCall.orderAt(29).value]);
  await page.getByRole('figure', { name: 'Volume' }).waitFor({ state: 'detached' });
  await page.getByRole('searchbox', { name: 'Filter records' }).fill('key=order-8');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').filter({ hasText: 'the token may read only some keys' }).waitFor();
  expect(problems).toEqual([]);
  await page.context().close();
}, 300_000);

test('the topic opens on its newest order', async () => {
  const { page, problems } = await onCall.open(browser, '#/topics/orders/records');
  await rowOf(page, onCall.orderAt(ordersCount - 1).value).waitFor();
  expect(problems).toEqual([]);
  await page.context().close();
});

test('find why a group is stuck, and skip the record', { timeout: 180_000 }, async () => {
  const { client } = onCall;
  const patience = { timeout: 60_000 };
  // The group has 50 orders left in each partition. Its running member retries one order of partition 3 for ever.
  const ends = await client.admin.listOffsets('orders', 'end');
  const offsets = ends.map(({ partition, offset }) => ({ topic: 'orders', partition, offset: offset - 50 }));
  await client.admin.commitOffsets('shipping', offsets);
  const poison = (offsets[3]?.offset ?? 0) + 20;
  const processed = new Set<string>();
  let poisonValue = '';
  const member = client.consumer({
    group: 'shipping',
    topics: ['orders'],
    autoCommitIntervalMs: 100,
    valueDeserializer: text.deserialize,
  });
  onTestFinished(() => member.close());
  void member.run({
    concurrency: 64,
    async eachMessage({ partition, offset, value }, { signal }) {
      if (partition !== 3 || offset !== poison) return void processed.add(`${partition} ${offset}`);
      poisonValue = value ?? '';
      if (!signal.aborted) await once(signal, 'abort');
    },
  });
  const lags = async () => (await client.admin.describeGroup('shipping')).partitions.map(({ lag }) => lag);
  await expect.poll(lags, patience).toEqual([0, 0, 0, 30, 0, 0]);

  const { page, problems } = await onCall.open(browser, '#/overview');
  const named = /shipping.*30 records .* of partition 3, last commit .*member millrace-js/;
  await page.getByRole('list', { name: 'Consumers that are behind' }).getByText(named).waitFor(patience);
  await screenshots(page, 'consumers');
  await page.evaluate("location.hash = '#/topics/orders/groups'");
  await page.getByRole('row', { name: 'shipping 30' }).getByRole('link').click();
  const stuck = page.getByRole('table', { name: 'Partitions' }).getByRole('row').filter({ hasText: 'No progress' });
  await stuck.getByRole('link', { name: poison.toLocaleString('en-US') }).click(patience);
  const detail = page.getByRole('complementary', { name: 'Record' });
  await detail.getByRole('row', { name: 'shipping Not passed: this is its next record' }).getByRole('link').click();
  await page.getByRole('button', { name: 'Skip a record of orders-3' }).click();
  await page.getByRole('dialog').getByText(poisonValue).waitFor();
  await page.getByRole('button', { name: 'Skip this record' }).click();
  await page.getByText(`shipping skipped offset ${poison} of orders-3`).waitFor();

  await expect.poll(lags, patience).toEqual([0, 0, 0, 0, 0, 0]);
  expect([processed.size, processed.has(`3 ${poison}`)]).toEqual([6 * 50 - 1, false]);
  expect(problems).toEqual([]);
  await page.context().close();
});

// This test kills a node, so it comes last.
test('a failover is on the overview of a survivor, and on that of the node once it has restarted', async () => {
  const { cluster, admin } = onCall;
  const [{ leaderId: victim = 0 } = {}] = (await admin.describeTopic('orders')).partitions;
  const survivor = cluster.nodeIds.find((nodeId) => nodeId !== victim);
  const { page, problems } = await onCall.open(browser, '#/', { nodeId: survivor });
  await page.getByRole('heading', { name: 'Overview', level: 1 }).waitFor();
  const figuresOfVictim = async () =>
    (await admin.describeHistory({ node: victim })).points.filter(({ receivedRate }) => receivedRate !== undefined);
  await expect.poll(async () => (await figuresOfVictim()).length, { timeout: 60_000 }).toBeGreaterThan(1);
  const [firstPoint] = await figuresOfVictim();

  const killedMs = Date.now();
  await cluster.node(victim).kill('SIGKILL');
  const failover = new RegExp(`Node ${victim} failed over: \\d+ partitions? got a new leader`);
  const rowIn = (opened: Page, text: RegExp | string) =>
    opened.getByRole('table', { name: 'Events' }).getByRole('row').filter({ hasText: text });
  await rowIn(page, failover).waitFor();
  const link = (await rowIn(page, failover).getByRole('link').getAttribute('href')) ?? '';
  const failedMs = Number(/at=(\d+)/.exec(link)?.[1]);
  // The nodes' time is derived from the same system clock, but not to the millisecond.
  expect([failedMs > killedMs - 1000, failedMs < Date.now() + 1000]).toEqual([true, true]);
  expect(await page.locator('figure .mark.failover').count()).toBe(4);
  const throughput = page.getByRole('figure', { name: 'Throughput' });
  await throughput.hover();
  await throughput.getByText(/^\d{4}-\d\d-\d\d \d\d:/).waitFor();
  await page.getByText(`leave out node ${victim}, which does not respond`).waitFor();
  await page.getByRole('row', { name: `${victim} Unknown: the node does not respond` }).waitFor();
  const [runbook] = await Promise.all([
    page.waitForEvent('popup'),
    page.getByRole('link', { name: `Runbook: Node ${victim} down` }).click(),
  ]);
  expect(await runbook.locator(':target').textContent()).toBe('MillraceNodeFenced');

  await cluster.start(victim);
  const restarted = await onCall.open(browser, link, { nodeId: victim });
  await rowIn(restarted.page, `Node ${victim} restarted after a crash`).waitFor();
  expect(await rowIn(restarted.page, failover).count()).toBe(1);
  await restarted.page.getByRole('status', { name: 'Current problems' }).getByText('No current problems').waitFor();
  expect((await figuresOfVictim())[0]).toEqual(firstPoint);
  expect([...problems, ...restarted.problems]).toEqual([]);
  await Promise.all([page, restarted.page].map((each) => each.context().close()));
}, 180_000);
