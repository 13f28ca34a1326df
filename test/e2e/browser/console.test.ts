import type { Client } from '@millrace/client';
import type { Page } from 'playwright-core';
import { beforeEach, expect, test } from 'vitest';
import { holdOpen } from '../../support/transactions.js';
import { connected, createTopic, jumpTo, offsetsOf, produce, records, rowOf, waitUntilLive } from './console-page.js';
import { useConsole } from './console-suite.js';

// The console's main tasks on a single node. Its details are in console.long.test.ts.

const suite = useConsole();
let client: Client;
let page: Page;

beforeEach(() => {
  ({ client, page } = suite);
});

test('the cluster page shows a single node as its own healthy controller', async () => {
  await page.keyboard.press('l');
  await page.getByRole('status', { name: 'Cluster health' }).filter({ hasText: 'Healthy' }).waitFor();
  const rows = await page.getByRole('table', { name: 'Nodes' }).getByRole('row').allInnerTexts();
  expect(rows.slice(1)).toEqual([expect.stringMatching(/this node\s+Active\s+Controller\s/)]);
  const addresses = await page.getByRole('table', { name: 'Versions and addresses' }).getByRole('row').allInnerTexts();
  expect(addresses.slice(1)).toEqual([expect.stringContaining(suite.node.kafka)]);
});

test('creates a topic, lists it with its usage, and deletes it', async () => {
  await createTopic(page, 'listed', 3);
  await produce(page, 'one');
  await page.getByRole('link', { name: 'Partitions' }).click();
  const partitions = page.getByRole('table', { name: 'Partitions' });
  await expect.poll(() => partitions.getByRole('row').count()).toBe(4);
  await page.getByRole('navigation', { name: 'Topic' }).getByRole('link', { name: 'Settings' }).click();
  await page.getByRole('searchbox', { name: 'Filter settings' }).fill('retention.ms');
  await page
    .getByRole('table', { name: 'Settings', exact: true })
    .getByRole('row', { name: /7 days/ })
    .first()
    .waitFor();
  await page.getByRole('link', { name: 'Topics', exact: true }).click();
  const row = page.getByRole('table', { name: 'Topics' }).getByRole('row', { name: /listed/ });
  await expect
    .poll(() => row.getByRole('cell').allInnerTexts())
    .toEqual(['3', '1', expect.stringMatching(/\/s$/), expect.stringMatching(/ B$/), expect.any(String), 'fsync']);
  await row.getByRole('link', { name: 'listed' }).click();
  await page.getByRole('button', { name: 'Delete topic' }).click();
  const dialog = page.getByRole('dialog', { name: 'Delete listed' });
  expect(await dialog.getByRole('button', { name: 'Delete' }).isDisabled()).toBe(true);
  await dialog.getByLabel('Type “listed” to confirm').fill('listed');
  await dialog.getByRole('button', { name: 'Delete' }).click();
  await page.getByRole('status', { name: 'Last action' }).filter({ hasText: 'deleted' }).waitFor();
  await expect.poll(() => page.getByRole('link', { name: 'listed' }).count()).toBe(0);
});

test("changes a setting, shows the node's error for an invalid value, and resets it", async () => {
  await createTopic(page, 'configured');
  await page.getByRole('navigation', { name: 'Topic' }).getByRole('link', { name: 'Settings' }).click();
  await page.getByRole('searchbox', { name: 'Filter settings' }).fill('retention.ms');
  const row = page
    .getByRole('table', { name: 'Settings', exact: true })
    .getByRole('row')
    .filter({ has: page.getByRole('rowheader', { name: 'retention.ms', exact: true }) });
  const shown = async () => (await row.getByRole('cell').allInnerTexts()).slice(0, 2);
  await expect.poll(shown).toEqual(['7 days', 'default']);
  await row.getByRole('button', { name: 'Change retention.ms', exact: true }).click();
  const dialog = page.getByRole('dialog', { name: 'Change retention.ms' });
  expect(await dialog.getByRole('button', { name: 'Reset to default' }).count()).toBe(0);
  await dialog.getByRole('textbox', { name: 'Value' }).fill('a week');
  await dialog.getByRole('button', { name: 'Change', exact: true }).click();
  await dialog.getByRole('alert').filter({ hasText: 'retention.ms' }).waitFor();
  await dialog.getByRole('textbox', { name: 'Value' }).fill('3600000');
  await dialog.getByRole('button', { name: 'Change', exact: true }).click();
  await page
    .getByRole('status', { name: 'Last action' })
    .filter({ hasText: 'Set retention.ms of configured to 3600000' })
    .waitFor();
  await expect.poll(shown).toEqual(['1 hour', 'set for this topic']);
  const { configs } = await client.admin.describeTopic('configured');
  expect(configs.find(({ name }) => name === 'retention.ms')).toMatchObject({ value: '3600000', source: 'topic' });

  await page.getByRole('searchbox', { name: 'Filter settings' }).fill('');
  await page.getByRole('checkbox', { name: 'Set for this topic' }).check();
  await row.getByRole('button', { name: 'Change retention.ms', exact: true }).click();
  await dialog.getByRole('button', { name: 'Reset to default' }).click();
  await page.getByRole('checkbox', { name: 'Set for this topic' }).uncheck();
  await expect.poll(shown).toEqual(['7 days', 'default']);
});

test('produces a record, shows it live, and displays it in every format', async () => {
  await createTopic(page, 'seen');
  await waitUntilLive(page);
  await produce(page, '{"state":"paid","sum":12}', 'customer-42', { trace: 'abc' });
  await rowOf(page, 'customer-42').click();
  const record = page.getByRole('complementary', { name: 'Record' });
  const value = record.getByRole('region', { name: 'Value' });
  await value.getByText('"state": "paid"').waitFor();
  await value.getByRole('button', { name: 'Hex' }).click();
  await value.getByText('00000000  7b 22 73 74').waitFor();
  await value.getByRole('button', { name: 'Text' }).click();
  await value.getByText('{"state":"paid","sum":12}', { exact: true }).waitFor();
  await record.getByRole('region', { name: 'Key' }).getByText('customer-42').waitFor();
  await record.getByRole('table', { name: 'Headers' }).getByRole('row', { name: 'trace abc' }).waitFor();
  await page.keyboard.press('Escape');
  await expect.poll(() => record.count()).toBe(0);
});

test('reads compressed records, loading each codec on demand', async () => {
  await createTopic(page, 'compressed');
  await waitUntilLive(page);
  for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    const producer = client.producer({ compression });
    await producer.send({ topic: 'compressed', value: `${compression} ${'again '.repeat(100)}` });
    await producer.close();
    await rowOf(page, compression).waitFor();
  }
});

test('the filter applies to both existing and new records', async () => {
  await createTopic(page, 'filtered');
  await waitUntilLive(page);
  const producer = client.producer();
  for (const value of ['even first', 'odd first']) await producer.send({ topic: 'filtered', value });
  await rowOf(page, 'odd first').waitFor();
  await page.getByRole('searchbox', { name: 'Filter records' }).pressSequentially('value:odd -never');
  await expect.poll(() => rowOf(page, 'even').count()).toBe(0);
  await Promise.all(
    Array.from({ length: 20 }, (_, index) =>
      producer.send({ topic: 'filtered', value: index % 2 === 0 ? `even ${index}` : `odd ${index}` }),
    ),
  );
  await producer.close();
  await rowOf(page, 'odd 19').waitFor();
  expect(await rowOf(page, 'even').count()).toBe(0);
  await page.getByText('Showing 11 of 11 matching, 22 received').waitFor();
  await jumpTo(page, 'Beginning');
  await page.getByText('11 found in 22 records').waitFor();
  await expect.poll(() => rowOf(page, 'odd').count()).toBe(11);
});

test('shows no new records while paused, and misses none after resuming', async () => {
  await createTopic(page, 'paused');
  await waitUntilLive(page);
  const producer = client.producer();
  await producer.send({ topic: 'paused', value: 'before' });
  await rowOf(page, 'before').waitFor();
  await page.keyboard.press(' ');
  await page.getByRole('status', { name: 'Reading' }).filter({ hasText: 'Paused' }).waitFor();
  for (let index = 0; index < 30; index++) await producer.send({ topic: 'paused', value: `while ${index}.` });
  await producer.close();
  await page.getByRole('link', { name: 'Partitions' }).waitFor();
  expect(await rowOf(page, 'while').count()).toBe(0);
  await page.getByRole('button', { name: 'Resume' }).click();
  await rowOf(page, 'while 29.').waitFor();
  await page.getByText('Showing 31 of 31 received').waitFor();
});

test('jumps to an offset and to a time, and explains invalid targets', async () => {
  await createTopic(page, 'places');
  const start = Date.UTC(2026, 0, 1);
  const producer = client.producer();
  const sent = Array.from({ length: 3_000 }, (_, index) =>
    producer.send({ topic: 'places', value: `record ${index}.`, timestamp: start + index * 1000 }),
  );
  await Promise.all(sent);
  await producer.close();
  await jumpTo(page, 'Offset', '1,500');
  await rowOf(page, 'record 1500.').waitFor();
  expect(await rowOf(page, 'record 1499.').count()).toBe(0);
  await page.getByRole('status', { name: 'Reading' }).filter({ hasText: 'Page full' }).waitFor();
  await page.getByText('Showing 1,000 of 1,000 received').waitFor();
  await page.getByRole('button', { name: 'Next page' }).click();
  await page.getByText('Showing 1,500 of 1,500 received').waitFor();
  await waitUntilLive(page);
  await jumpTo(page, 'Time', new Date(start + 2_990_000).toISOString());
  await rowOf(page, 'record 2990.').waitFor();
  await page.getByText('Showing 10 of 10 received').waitFor();
  await jumpTo(page, 'Offset', '5000');
  await rowOf(page, 'Offset 5,000 does not exist yet').waitFor();
  await jumpTo(page, 'Time', 'some day');
  await page.getByRole('alert').filter({ hasText: 'Enter a time' }).waitFor();
});

test("shows the node's health and load", async () => {
  await page.getByRole('link', { name: 'Node', exact: true }).click();
  await page.getByRole('status', { name: 'Readiness' }).filter({ hasText: 'Ready' }).waitFor();
  const facts = page.getByRole('table', { name: 'Node' });
  await facts.getByRole('row', { name: /WebSocket connections [1-9]/ }).waitFor();
  await facts.getByRole('row', { name: /Disk free .* [GT]iB/ }).waitFor();
  const producer = client.producer();
  await producer.send({ topic: 'load', value: 'x' });
  await producer.close();
  await page
    .getByRole('figure', { name: 'Throughput' })
    .getByText(/In.*\/s/)
    .waitFor();
  await page.getByRole('figure', { name: 'Produce latency' }).getByText('p99').waitFor();
});

test('a topic opens on its newest records in time order, and continues live without a gap or a duplicate', async () => {
  await client.admin.createTopic('history', { partitions: 2 });
  const producer = client.producer();
  const send = (index: number) =>
    producer.send({ topic: 'history', partition: index % 2, value: `old ${index}.`, timestamp: index });
  await Promise.all(Array.from({ length: 5_000 }, (_, index) => send(index)));
  await page.getByRole('link', { name: 'history' }).click();
  await rowOf(page, 'old 4999.').waitFor();
  await page.getByText('Showing 200 of 200 received').waitFor();
  await send(5_000);
  await producer.close();
  await rowOf(page, 'old 5000.').waitFor();
  await page.getByText('Showing 201 of 201 received').waitFor();
  const values = await records(page)
    .getByText(/^old \d+\.$/)
    .allInnerTexts();
  expect(values.slice(-5)).toEqual(['old 4996.', 'old 4997.', 'old 4998.', 'old 4999.', 'old 5000.']);
});

test('resumes without gaps or duplicates after the node is killed under load and restarted', async () => {
  await createTopic(page, 'restarted');
  await waitUntilLive(page);
  const producer = client.producer({ lingerMs: 0 });
  const sent: Promise<unknown>[] = [];
  const send = async (count: number) => {
    for (let index = 0; index < count; index++) {
      sent.push(producer.send({ topic: 'restarted', value: `record ${sent.length}.` }));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  };
  await send(50);
  await rowOf(page, 'record 49.').waitFor();
  const backgroundSend = send(100);
  await suite.node.kill('SIGKILL');
  await page.getByRole('status', { name: 'Connection' }).filter({ hasText: 'Reconnecting' }).waitFor();
  await page.getByRole('alert').filter({ hasText: 'Lost connection to the node' }).waitFor();
  // The last known rows stay on screen.
  expect(await rowOf(page, 'record 49.').count()).toBe(1);
  await suite.restartNode();
  await connected(page).waitFor();
  await backgroundSend;
  await Promise.all(sent);
  await producer.close();
  await rowOf(page, 'record 149.').waitFor();
  await page.getByText('Showing 150 of 150 received').waitFor();
  const last = (await offsetsOf(page)).slice(-10);
  expect(last).toEqual(['140', '141', '142', '143', '144', '145', '146', '147', '148', '149']);
});

test('the transactions page shows what a transaction holds back and aborts it, and the record list then skips its records', async () => {
  await client.admin.createTopic('invoices', { partitions: 1 });
  await client.producer().send({ topic: 'invoices', value: 'kept' });
  const lost = { topic: 'invoices', value: 'lost' };
  await holdOpen(client.producer({ transactionalId: 'billing' }), [lost, lost]);
  await page.getByRole('link', { name: 'Transactions' }).click();
  const row = page.getByRole('table', { name: 'Open transactions' }).getByRole('row').filter({ hasText: 'billing' });
  await expect
    .poll(() => row.allInnerTexts().then(String))
    .toMatch(/Ongoing\s+\d+ s\s+1 min\s+\d+\s+2\s+invoices-0 held at offset 1, with 2 waiting/);
  await row.getByRole('button', { name: 'Abort billing' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Abort', exact: true }).click();
  await page.getByRole('heading', { name: 'No open transactions' }).waitFor();

  await page.goto(`${suite.node.url}/#/topics/invoices/records`);
  await waitUntilLive(page);
  await jumpTo(page, 'Beginning');
  await rowOf(page, 'kept').waitFor();
  await waitUntilLive(page);
  expect(await offsetsOf(page)).toEqual(['0']);
});

test("the group pages show a group's members and lag, preview a reset before making it, and delete the group", async () => {
  await client.admin.createTopic('parcels', { partitions: 1 });
  const producer = client.producer();
  await Promise.all(['a', 'b', 'c'].map((value) => producer.send({ topic: 'parcels', value })));
  await client.admin.resetGroupOffsets('couriers/1', { to: { offset: 1 }, topics: [{ topic: 'parcels' }] });
  const member = client.consumer({ group: 'couriers/1', topics: ['parcels'] });
  await page.getByRole('link', { name: 'Groups' }).click();
  await page.getByRole('link', { name: 'couriers/1' }).click();
  await page.getByRole('table', { name: 'Members' }).getByText('parcels:0').waitFor();
  const lag = page.getByRole('figure', { name: 'Lag' });
  await lag.getByText('Total 2').waitFor();
  expect(await page.getByRole('button', { name: 'Reset offsets' }).isDisabled()).toBe(true);
  await member.close();

  await page.getByRole('button', { name: 'Reset offsets' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Reset to').selectOption('A shift');
  await dialog.getByLabel('Records').fill('-1');
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await dialog.getByRole('row', { name: 'parcels-0 1 0 -1' }).waitFor();
  expect((await client.admin.describeGroup('couriers/1')).partitions).toMatchObject([{ offset: 1 }]);
  await dialog.getByRole('button', { name: 'Reset', exact: true }).click();
  await lag.getByText('Total 3').waitFor();

  await page.getByRole('button', { name: 'Delete group' }).click();
  await dialog.getByRole('button', { name: 'Delete', exact: true }).click();
  await page.getByRole('heading', { name: 'Groups', level: 1 }).waitFor();
  expect((await client.admin.listGroups()).map(({ groupId }) => groupId)).not.toContain('couriers/1');
});

test("a topic lists its groups, and a group's page skips the record at its offset unless the group has moved", async () => {
  await client.admin.createTopic('receipts', { partitions: 1 });
  const producer = client.producer();
  await Promise.all(['first', 'second', 'third', 'fourth'].map((value) => producer.send({ topic: 'receipts', value })));
  const commit = (offset: number) => client.admin.commitOffsets('clerks', [{ topic: 'receipts', partition: 0, offset }]);
  await commit(0);
  await page.goto(`${suite.node.url}/#/topics/receipts/groups`);
  await page.getByRole('link', { name: 'clerks' }).click();
  const dialog = page.getByRole('dialog');
  await page.getByRole('button', { name: 'Skip a record of receipts-0' }).click();
  await dialog.getByText('first', { exact: true }).waitFor();
  await commit(2);
  await dialog.getByRole('button', { name: 'Skip this record' }).click();
  await dialog.getByRole('alert').getByText('is now 2, not 0').waitFor();
  await dialog.getByRole('button', { name: 'Cancel' }).click();

  await page.getByRole('link', { name: '2', exact: true }).waitFor();
  await page.getByRole('button', { name: 'Skip a record of receipts-0' }).click();
  await dialog.getByText('third', { exact: true }).waitFor();
  await dialog.getByRole('button', { name: 'Skip this record' }).click();
  await page.getByRole('link', { name: '3', exact: true }).waitFor();
});
