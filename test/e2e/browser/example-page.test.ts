import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import type { Browser } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePort, root } from '../../support/cli/command-wrapper.js';
import { blocksOf } from '../../support/cli/readme.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';
import { launch } from './chromium.js';

// Tests the README's dashboard, and the SDK inside a page that a web server other than the node serves.

const server = createServer((_, reply) => reply.setHeader('content-type', 'text/html').end('<!doctype html>'));
const data = mkdtempSync(join(tmpdir(), 'millrace-page-'));
/** Starts a node with one shard, because the subject of these tests is the page. */
const startSmallNode = (name: string, options: readonly string[] = []) =>
  startNode(join(data, name), ['--shards', '1', ...options]);
let browser: Browser;
let origin: string;

beforeAll(async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  browser = await launch();
});

// Otherwise the pages and nodes of earlier tests would keep running.
afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  killAll();
});

afterAll(async () => {
  await browser?.close();
  server.close();
  rmSync(data, { recursive: true, force: true });
});

test('a page cannot import the SDK from a node that does not allow its origin', async () => {
  const node = await startSmallNode('b', ['--origins', 'https://other.example']);
  const page = await (await browser.newContext()).newPage();
  await page.goto(origin);
  const response = page.waitForResponse(`${node.url}/sdk.js`);
  await expect(page.evaluate(`import('${node.url}/sdk.js')`)).rejects.toThrow('sdk.js');
  expect((await response).status()).toBe(403);
});

test('a table in a page has the latest committed value of each key, live and across a node restart', async () => {
  const options = ['--origins', `https://other.example,${origin}`, ...smallInternalTopics];
  const node = await startSmallNode('c', options);
  const page = await (await browser.newContext()).newPage();
  const load = async () => {
    await page.goto(origin);
    await page.evaluate(`(async () => {
      const { connect, text } = await import('${node.url}/sdk.js');
      const client = await connect('${node.gateway}');
      await client.admin.ensureTopic('stock', { configs: { 'cleanup.policy': 'compact' } });
      window.stock = client.table('stock', { valueDeserializer: text.deserialize });
    })()`);
  };
  const status = (name: string) => expect.poll(() => page.evaluate('stock.status')).toBe(name);
  const expectRows = (...rows: string[]) =>
    expect.poll(() => page.evaluate(`[...stock].map((row) => row.join('\\t'))`)).toEqual(rows);
  await load();
  await status('live');
  const client = await connect(node.gateway, { reconnect: { maxMs: 100 } });
  const producer = client.producer();
  await Promise.all(['apples', 'pears'].map((key) => producer.send({ topic: 'stock', key, value: '1' })));
  await expectRows('apples\t1', 'pears\t1');

  await node.kill('SIGKILL');
  await status('stale');
  await startSmallNode('c', [...options, '--gateway', node.gateway]);
  await producer.send({ topic: 'stock', key: 'pears', value: null });
  // The browser's SDK commits one transaction and aborts another, which leaves a marker at the end of the partition.
  await page.evaluate(`(async () => {
    const { connect } = await import('${node.url}/sdk.js');
    const producer = (await connect('${node.gateway}')).producer({ transactionalId: 'page' });
    await producer.transaction((tx) => tx.send({ topic: 'stock', key: 'apples', value: '2' }));
    await producer.transaction((tx) => tx.send({ topic: 'stock', key: 'apples', value: '3' }).then(() => Promise.reject())).catch(() => {});
  })()`);
  await status('live');
  await expectRows('apples\t2');
  await load();
  await status('live');
  await expectRows('apples\t2');
  await client.close();
});

test('two tabs work on a queue, and the job of a closed tab goes to the other before its lock expires', async () => {
  const node = await startSmallNode('d', [
    '--origins',
    origin,
    '--group-share-record-lock-duration-ms',
    '600000',
    ...smallInternalTopics,
  ]);
  const client = await connect(node.gateway);
  await client.admin.createTopic('jobs', { partitions: 1 });
  // The SDK fetches each codec from the node.
  const codecs = ['gzip', 'snappy', 'lz4', 'zstd'] as const;
  for (const compression of codecs)
    await client.producer({ compression }).send({ topic: 'jobs', value: compression.padEnd(1000) });
  const openWorker = async () => {
    const page = await (await browser.newContext()).newPage();
    await page.goto(origin);
    await page.evaluate(`(async () => {
      const { connect, text } = await import('${node.url}/sdk.js');
      const options = { group: 'tabs', topics: ['jobs'], from: 'beginning', valueDeserializer: text.deserialize };
      window.queue = (await connect('${node.gateway}')).queue(options);
      window.take = async (method) => {
        const { value: job } = await queue[Symbol.asyncIterator]().next();
        await job[method]();
        return job.value.trim() + '/' + job.deliveryCount;
      };
    })()`);
    return { page, take: (method: string) => page.evaluate(`take('${method}')`) };
  };
  const [ann, ben] = await Promise.all([openWorker(), openWorker()]);
  expect([await ann.take('renew'), await ben.take('release'), await ben.take('reject'), await ben.take('acknowledge')]).toEqual([
    'gzip/1',
    'snappy/1',
    'snappy/2',
    'lz4/1',
  ]);
  // A tab that cannot load a codec stops at the first record, and gives it back.
  const offline = await openWorker();
  await offline.page.route('**/sdk-zstd.js', (route) => route.abort());
  await expect(offline.page.evaluate('queue.run({ eachMessage() {} })')).rejects.toThrow('sdk-zstd.js');
  expect(await ben.take('acknowledge')).toBe('zstd/2');
  await ann.page.close();
  expect(await ben.take('acknowledge')).toBe('gzip/2');
  expect((await client.admin.describeGroup('tabs')).partitions).toMatchObject([{ offset: 4, lag: 0 }]);
  await client.close();
});

test("the README's dashboard shows the changing prices of its two symbols, and no others", async () => {
  const port = `${await freePort()}`;
  const [commands = ''] = blocksOf('A live page');
  const [, options = ''] = /^npm start -- (.*)\nnode dashboard\.mjs /.exec(commands.replace('8000', port)) ?? [];
  const node = await startSmallNode('e', options.split(' '));
  const [program = ''] = blocksOf('A live page', 'README.md', 'js');
  const source = program.replace('8000', port).replaceAll('127.0.0.1:9080', node.gateway);
  const backend = spawn(process.execPath, ['--input-type=module', '--eval', source], { cwd: root, stdio: 'inherit' });
  onTestFinished(() => void backend.kill());
  const url = `http://127.0.0.1:${port}/`;
  await expect.poll(async () => (await fetch(url)).status).toBe(200);
  const page = await (await browser.newContext()).newPage();
  await page.goto(url);
  const shown = () => page.locator('pre').textContent();
  await expect.poll(shown).toMatch(/^S1,[\d.]+ S2,[\d.]+$/);
  await expect.poll(shown).not.toBe(await shown());
  expect(await shown()).toMatch(/^S1,[\d.]+ S2,[\d.]+$/);
});
