import type { Client } from '@millrace/client';
import { produce as produceApi } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import type { Page } from 'playwright-core';
import { beforeEach, expect, test } from 'vitest';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { createTopic, exportedLines, jumpTo, records, rowOf, shownCounts, waitForState, waitUntilLive } from './console-page.js';
import { useConsole } from './console-suite.js';

// The console's details on a single node, and its behavior with many records.

const suite = useConsole();
let client: Client;
let page: Page;

beforeEach(() => {
  ({ client, page } = suite);
});

test('the topic list moves back a page when its last page becomes empty', async () => {
  const names = Array.from({ length: 51 }, (_, number) => `paged-${number}`);
  await Promise.all(names.map((name) => client.admin.createTopic(name)));
  await page.getByRole('searchbox', { name: 'Filter topics' }).fill('paged-');
  const links = page.getByRole('table', { name: 'Topics' }).getByRole('link');
  await expect.poll(() => links.count()).toBe(50);
  await page.getByRole('button', { name: 'Next' }).click();
  await expect.poll(() => links.count()).toBe(1);
  await client.admin.deleteTopic('paged-0');
  await expect.poll(() => links.count()).toBe(50);
  await Promise.all(names.slice(1).map((name) => client.admin.deleteTopic(name)));
});

test("shows an invalid name at its field, and shows the node's errors", async () => {
  await page.getByRole('button', { name: 'Create topic' }).first().click();
  const dialog = page.getByRole('dialog', { name: 'Create topic' });
  await dialog.getByLabel('Name').fill('no spaces');
  await dialog.getByRole('button', { name: 'Create' }).click();
  await dialog.getByRole('alert').filter({ hasText: '249 letters' }).waitFor();
  await dialog.getByLabel('Name').fill('fine');
  await dialog.getByLabel('Settings').fill('retention.msx=5');
  await dialog.getByRole('button', { name: 'Create' }).click();
  await dialog.getByRole('alert').filter({ hasText: 'retention.ms' }).waitFor();
});

test('key= terms are evaluated on the node, which sends no other records', async () => {
  await createTopic(page, 'keyed');
  await waitUntilLive(page);
  await page.getByRole('searchbox', { name: 'Filter records' }).fill('key=ann key=user:*');
  const producer = client.producer();
  for (const key of ['ann', 'anna', 'ben', 'user:1']) await producer.send({ topic: 'keyed', key, value: `of ${key}` });
  await producer.close();
  await jumpTo(page, 'Beginning');
  await rowOf(page, 'of user:1').waitFor();
  await page.getByText('2 found in 4 records').waitFor();
  // The live view starts with the four newest records. After those, the node sends only the matches.
  await jumpTo(page, 'Newest (live)');
  await waitUntilLive(page);
  for (const key of ['ben', 'ann']) await client.producer().send({ topic: 'keyed', key, value: 'later' });
  await page.getByText('Showing 3 of 3 matching, 5 received').waitFor();
});

test('a jump to a time merges all partitions, pages in both directions, and has a URL', async () => {
  await client.admin.createTopic('timeline', { partitions: 6 });
  const start = Date.UTC(2026, 0, 1);
  const producer = client.producer();
  const send = (index: number) =>
    producer.send({ topic: 'timeline', partition: index % 6, value: `${index}`, timestamp: start + index * 1000 });
  await Promise.all(Array.from({ length: 9_000 }, (_, index) => send(index)));
  await producer.close();
  const listed = async () => (await exportedLines(page, 'JSON')).map((line) => Number(JSON.parse(line).value));
  const numbers = (first: number, length: number) => Array.from({ length }, (_, index) => first + index);
  await page.getByRole('link', { name: 'timeline' }).click();
  await waitUntilLive(page);
  await jumpTo(page, 'Time', new Date(start + 1_500_000).toISOString());
  await waitForState(page, 'Page full');
  expect(await listed()).toEqual(numbers(1_500, 1_000));
  await page.reload();
  await waitForState(page, 'Page full');
  await page.getByRole('button', { name: 'Older' }).click();
  await page.getByText('Showing 2,000 of').waitFor();
  await page.getByRole('button', { name: 'Newer' }).click();
  await page.getByText('Showing 3,000 of').waitFor();
  expect(await listed()).toEqual(numbers(500, 3_000));

  await page.goto(`${suite.node.url}/#/topics/timeline/records?partition=2&offset=100`);
  await page.getByRole('region', { name: 'Value' }).getByText('602', { exact: true }).waitFor();
  // A search from there covers earlier records and other partitions too.
  await page.getByRole('searchbox', { name: 'Filter records' }).fill('value:111');
  await page.keyboard.press('Enter');
  await page.getByText('18 found in 9,000 records').waitFor();
});

test('supports keyboard navigation, themes and the shortcut list', async () => {
  await createTopic(page, 'keys');
  await waitUntilLive(page);
  const producer = client.producer();
  for (let index = 0; index < 3; index++) await producer.send({ topic: 'keys', value: `row ${index}.` });
  await producer.close();
  await rowOf(page, 'row 2.').waitFor();
  await page.getByRole('heading', { name: 'keys', level: 1 }).click();
  await page.keyboard.press('j');
  const record = page.getByRole('complementary', { name: 'Record' });
  await record.getByText('row 0.').waitFor();
  await page.keyboard.press('ArrowDown');
  await record.getByText('row 1.').waitFor();
  await page.keyboard.press('k');
  await record.getByText('row 0.').waitFor();
  await page.keyboard.press('?');
  await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).getByText('Pause or resume').waitFor();
  await page.keyboard.press('Escape');
  const backgroundColor = () => page.evaluate('getComputedStyle(document.body).backgroundColor');
  await page.getByRole('combobox', { name: 'Theme' }).selectOption('Dark');
  const dark = await backgroundColor();
  await page.getByRole('combobox', { name: 'Theme' }).selectOption('Light');
  await expect.poll(backgroundColor).not.toBe(dark);
  await page.keyboard.press('Escape');
  await page.getByRole('heading', { name: 'keys', level: 1 }).click();
  await page.keyboard.press('n');
  await page.getByRole('heading', { name: 'Node', level: 1 }).waitFor();
});

test('the throughput chart and the connection count include Kafka clients', async () => {
  await client.admin.createTopic('by-kafka', { configs: { durability: 'buffered' } });
  await page.getByRole('link', { name: 'Node', exact: true }).click();
  const socket = await KafkaSocket.open(suite.node.kafka);
  const topicData = [{ name: 'by-kafka', partitionData: [{ index: 0, records: batchOf(['x'.repeat(500_000)]) }] }];
  const topics = [{ topic: 'by-kafka', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 600_000 }] }];
  const transferAndReadLegend = async () => {
    await socket.request(produceApi, 9, { acks: -1, timeoutMs: 10_000, topicData });
    await socket.request(fetchApi, 4, { replicaId: -1, maxWaitMs: 0, minBytes: 0, maxBytes: 1 << 20, topics });
    return page.getByRole('figure', { name: 'Throughput' }).textContent();
  };
  // The console's own traffic is a few KiB/s.
  const large = /In (\d{3,} Ki|[\d.]+ Mi)B\/s.*Out (\d{3,} Ki|[\d.]+ Mi)B\/s/;
  await expect.poll(transferAndReadLegend, { timeout: 20_000 }).toMatch(large);
  await page.getByRole('table', { name: 'Node' }).getByRole('row', { name: 'Kafka connections 1' }).waitFor();
  socket.close();
});

test('lists internal topics last, and offers no changes to them', async () => {
  await client.admin.createTopic('zebra');
  const socket = await KafkaSocket.open(suite.node.kafka);
  await socket.request(findCoordinator, 1, { key: 'group', keyType: 0 });
  socket.close();
  const links = page.getByRole('table', { name: 'Topics' }).getByRole('link');
  await expect
    .poll(async () => (await links.allInnerTexts()).slice(-2), { timeout: 20_000 })
    .toEqual(['zebra', '__consumer_offsets']);
  await links.last().click();
  await waitUntilLive(page);
  expect(await page.getByRole('button', { name: /Delete topic|Produce record/ }).count()).toBe(0);
});

test('at 50,000 records per second, samples, indicates it, and stays responsive', { timeout: 300_000 }, async () => {
  await createTopic(page, 'fast', 4);
  await waitUntilLive(page);
  // With a filter, every record is examined, not only those shown.
  await page.getByRole('searchbox', { name: 'Filter records' }).fill('number');
  const producer = client.producer({ lingerMs: 10 });
  const perTick = 2_500;
  let sent = 0;
  let isOver = false;
  const load = (async () => {
    for (let tick = 0; tick < 100 && !isOver; tick++) {
      const until = performance.now() + 50;
      for (let index = 0; index < perTick; index++) {
        const full = producer.write({ topic: 'fast', value: `number ${sent++} ${'x'.repeat(80)}` });
        if (full !== undefined) await full;
      }
      await new Promise((resolve) => setTimeout(resolve, Math.max(0, until - performance.now())));
    }
    await producer.close();
  })();
  await page.getByRole('status', { name: 'Reading' }).filter({ hasText: 'Live, sampled' }).waitFor();
  // The page must stay responsive under load: pause it and open a record.
  await expect.poll(async () => (await shownCounts(page)).received).toBeGreaterThan(50_000);
  await page.getByRole('button', { name: 'Pause' }).click();
  await page.getByRole('status', { name: 'Reading' }).filter({ hasText: 'Paused' }).waitFor();
  await rowOf(page, 'number').first().click();
  await page.getByRole('complementary', { name: 'Record' }).getByText('number').first().waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: 'Resume' }).click();
  await load;
  isOver = true;
  await expect.poll(async () => (await shownCounts(page)).received, { timeout: 180_000 }).toBe(sent);
  const { shown, received } = await shownCounts(page);
  expect(received).toBe(100 * perTick);
  expect(shown).toBeLessThan(received / 2);
  // Both the buffered rows and the rendered rows stay bounded.
  expect(Number(await records(page).getAttribute('aria-rowcount'))).toBeLessThanOrEqual(5_001);
  expect(await records(page).getByRole('row').count()).toBeLessThan(100);
  await page
    .getByRole('status', { name: 'Reading' })
    .filter({ hasText: /^Live$/ })
    .waitFor();
});

test("a queue's page links to its dead letters", async () => {
  await client.producer().send({ topic: 'chores', value: 'impossible' });
  const queue = client.queue({ group: 'workers', topics: ['chores'], from: 'beginning', deadLetterTopic: 'dlq.chores' });
  await (await queue[Symbol.asyncIterator]().next()).value.reject();
  await queue.close();
  await page.getByRole('link', { name: 'Groups' }).click();
  await page.getByRole('link', { name: 'workers' }).click();
  await page.getByRole('link', { name: 'dlq.chores' }).click();
  await page.getByText('impossible').waitFor();
});
