import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { schemaTypes } from '@millrace/client/internal/registry/schema';
import { type SchemaRegistry, schemaRegistry } from '@millrace/client/registry';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { countersSchema, order, orderSchema } from '../../support/order-schemas.js';
import { launch } from './chromium.js';
import { column, openConsole, rowOf } from './console-page.js';

// SCREENSHOT_DIRECTORY names a directory for pictures of the views.

const patiently = { timeout: 30_000 };
let browser: Browser;
let gateway: string;
let origin: string;
let client: Client;
let registry: SchemaRegistry;

/** A page of another origin whose policy forbids `eval`. */
const server = createServer((_, response) => {
  response.writeHead(200, { 'content-type': 'text/html', 'content-security-policy': `script-src ${gateway} 'nonce-page'` });
  response.end(`<script type="module" nonce="page">
    import { connect, MillraceError } from '${gateway}/sdk.js';
    import { schemaRegistry } from '${gateway}/sdk-registry.js';
    window.roundTrip = async (topic, schema, value) => {
      const [client, registry] = [await connect('${gateway}'), schemaRegistry('${gateway}')];
      await client.admin.createTopic(topic);
      await client.producer({ valueSerializer: await registry.serializer({ topic, schema }) }).send({ topic, value });
      const isSdkError = await registry.getVersion('missing').catch((error) => error instanceof MillraceError);
      for await (const record of client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: registry.deserializer() }))
        return { value: record.value, isSdkError };
    };
  </script>`);
});

removeDirectoriesAfterwards();
beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  browser = await launch();
  gateway = new URL((await startNode(await newDirectory(), ['--shards', '1', '--origins', origin])).url).origin;
  client = await connect(gateway);
  registry = schemaRegistry(gateway);
});
afterAll(async () => {
  await browser?.close();
  await client?.close();
  server.close();
  killAll();
});

async function screenshot(page: Page, name: string): Promise<void> {
  const directory = process.env['SCREENSHOT_DIRECTORY'];
  if (directory !== undefined) await page.screenshot({ path: join(directory, `${name}.png`) });
}

test('a plain page round-trips all three formats without eval, and loads each when it is first used', async () => {
  const page = await browser.newPage();
  const scripts: string[] = [];
  page.on('request', (request) => request.resourceType() === 'script' && scripts.push(new URL(request.url()).pathname));
  await page.goto(origin);
  expect(scripts.splice(0).sort()).toEqual(['/sdk-registry.js', '/sdk.js']);
  for (const type of schemaTypes) {
    const value = type === 'JSON' ? order : { ...order, price: { cents: 2n ** 60n + 1n } };
    const args = [`page-${type}`, await orderSchema(registry, type), value];
    expect(await page.evaluate((given) => Reflect.get(globalThis, 'roundTrip')(...given), args)).toEqual({
      value,
      isSdkError: true,
    });
    expect(scripts.splice(0)).toEqual([expect.stringContaining(`/sdk-${type.toLowerCase()}`)]);
  }
});

test('the console shows and filters decoded records, and leaves other binary data alone', async () => {
  const topic = 'mixed';
  await client.admin.createTopic(topic, { partitions: 1 });
  await client.producer().send({ topic, value: '\0binary data' });
  const { page, problems } = await openConsole(browser, `${gateway}/#/topics/${topic}`);
  await rowOf(page, '␀binary data').waitFor();
  for (const type of schemaTypes) {
    const valueSerializer = await registry.serializer({ subject: `order-${type}`, schema: await orderSchema(registry, type) });
    await client.producer({ valueSerializer }).send({ topic, value: { ...order, item: type } });
    await rowOf(page, `"item":"${type}"`).waitFor();
  }
  await rowOf(page, 'PROTOBUF').click();
  const value = page.getByRole('region', { name: 'Value' });
  await value.getByText(/^Protobuf, schema ID \d+$/).waitFor();
  expect(JSON.parse((await value.locator('pre').textContent()) ?? '')).toEqual({ ...order, item: 'PROTOBUF' });
  await screenshot(page, 'records');
  // The bytes of Avro and Protobuf have only the symbol's number.
  await page.getByRole('searchbox').fill('value:paid');
  await rowOf(page, 'binary data').waitFor({ state: 'detached' });
  expect(await rowOf(page, '"item"').count()).toBe(3);
  expect(problems).toEqual([]);
});

test('the console lists subjects and compares versions', async () => {
  for (const names of [
    ['views', 'clicks'],
    ['views', 'likes'],
  ])
    await registry.register('site/counters', countersSchema(...names));
  const { page, problems } = await openConsole(browser, gateway);
  await page.getByRole('link', { name: 'Schemas', exact: true }).click();
  await page.getByLabel('Filter subjects').fill('site');
  await expect.poll(() => column(page.getByRole('table', { name: 'Subjects' }), 'Latest version'), patiently).toEqual(['2']);
  await screenshot(page, 'subjects');
  await page.getByRole('link', { name: 'site/counters' }).click();
  await page.getByText('"likes"').waitFor();
  await page.getByLabel('Compare with').selectOption('1');
  await page.getByText('from version 1 to version 2: 1 added, 1 removed').waitFor();
  expect(await page.getByRole('deletion').textContent()).toContain('"clicks"');
  expect(await page.getByRole('insertion').textContent()).toContain('"likes"');
  await screenshot(page, 'diff');
  expect(problems).toEqual([]);
});

test('a page of another origin calls the admin API through /sdk-admin.js, and gets the error classes of /sdk.js', async () => {
  const page = await browser.newPage();
  await page.goto(origin);
  const outcome = await page.evaluate(`(async () => {
    const [{ adminClient }, { UnknownTopicError }] = await Promise.all([import('${gateway}/sdk-admin.js'), import('${gateway}/sdk.js')]);
    const admin = adminClient('${gateway}');
    return [await admin.stopRebalance(), await admin.describeShards({ topic: 'none' }).catch((error) => error instanceof UnknownTopicError)];
  })()`);
  expect(outcome).toEqual([{ isRunning: false }, true]);
});
