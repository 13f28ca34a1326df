import { gzipSync } from 'node:zlib';
import { connect } from '@millrace/client';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { batchAround, codecIds, encodedRecord, headersBomb, sealed, zerosBomb } from '../../support/hostile-batches.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { launch } from './chromium.js';
import { jumpTo, offsetsOf, openConsole, rowOf, waitUntilLive } from './console-page.js';

removeDirectoriesAfterwards();

let browser: Browser;
beforeAll(async () => {
  browser = await launch();
});
afterAll(async () => {
  await browser?.close();
  killAll();
});

test('the console shows a notice or a truncated record for a decompression bomb, and the records after it', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '1']);
  const admin = await connect(node.gateway);
  await admin.admin.createTopic('bombs');
  await admin.close();
  const { page, problems } = await openConsole(browser, node.url);
  await page.getByRole('link', { name: 'bombs' }).click();
  await waitUntilLive(page);
  const producer = await Client.open(Number(new URL(node.url).port));
  const manyHeaders = batchAround(encodedRecord({ headersCount: 7_000_000 }), 'zstd');
  for (const batch of [manyHeaders, zerosBomb(), headersBomb(), batchOf(['harmless'], Date.now())]) {
    await producer.produce('bombs', batch);
  }
  producer.close();

  // The page decompresses live records itself.
  await rowOf(page, 'harmless').waitFor();
  expect(await rowOf(page, 'exceeds the limit of 16777216 bytes').count()).toBe(2);
  await rowOf(page, 'exceeds the limit').first().locator('xpath=preceding-sibling::*[1]').click();
  await page.getByText('Showing the first 100 of 7,000,000 headers.').waitFor();

  // The node truncates stored ones.
  await jumpTo(page, 'Beginning');
  await expect.poll(() => offsetsOf(page), { timeout: 20_000 }).toEqual(['0', '1', '2', '3']);
  await rowOf(page, 'harmless').locator('xpath=preceding-sibling::*[1]').click();
  await page.getByText('Showing the first 100 of 31,000,000 headers.').waitFor();
  await page.keyboard.press('k');
  await page.getByText('Showing the first 64 KiB of 60 MiB.').waitFor();
  expect(problems).toEqual([]);
});

test('sdk.js reads gzip data with many members, which the browser itself rejects', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '1']);
  const { page } = await openConsole(browser, node.url);
  const admin = await connect(node.gateway);
  await admin.admin.createTopic('members');
  await admin.close();
  const members = [...encodedRecord({ valueSize: 20_000 })].map((byte) => gzipSync(Uint8Array.of(byte)));
  const batch = batchAround(Buffer.concat(members));
  batch.writeInt16BE(codecIds.gzip, 21);
  await (await Client.open(Number(new URL(node.url).port))).produce('members', sealed(batch));
  const size = await page.evaluate(`import('/sdk.js').then(async ({ connect }) => {
    const client = await connect(location.host);
    const { read } = await import('/sdk-low-level.js');
    for await (const { value } of read(client, { topic: 'members', partition: 0 })) return value.length;
  })`);
  expect(size).toBe(20_000);
});
