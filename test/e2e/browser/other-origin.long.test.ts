import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { launch } from './chromium.js';

// Tests a page that has its own copy of the SDK and its own origin, as under a development server.

const sdk = new URL('../../../dist/sdk/browser/sdk.js', import.meta.url);
const server = createServer(({ url }, response) => {
  if (url === '/sdk.js') response.setHeader('content-type', 'text/javascript').end(readFileSync(sdk));
  else response.setHeader('content-type', 'text/html').end('<!doctype html><title>app</title>');
});
let browser: Browser;
let page: Page;
let origin: string;

removeDirectoriesAfterwards();

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  browser = await launch();
  page = await browser.newPage();
  await page.goto(origin);
});

afterAll(async () => {
  await browser?.close();
  killAll();
  server.close();
});

/** The default timeout is an hour, so only an error that does not wait for it ends the call. */
function connectFromPage(gateway: string, connectTimeoutMs = 3_600_000): Promise<unknown> {
  return page.evaluate(`import('/sdk.js')
    .then(({ connect }) => connect('${gateway}', { connectTimeoutMs: ${connectTimeoutMs} }))
    .then((client) => client.close().then(() => 'connected'), ({ code, message, retriable }) => ({ code, message, retriable }))`);
}

test('connect fails at once with the --origins value to use, and the node logs that origin once', async () => {
  const node = await startNode(await newDirectory(), ['--log-level', 'info']);
  const rejected = { code: 'connection-rejected', retriable: false, message: expect.stringContaining(`--origins ${origin}`) };
  expect(await connectFromPage(node.gateway)).toEqual(rejected);
  expect(await connectFromPage(node.gateway)).toEqual(rejected);

  // The page can read that it was rejected, and nothing else.
  const read = (path: string) => page.evaluate(`fetch('${node.url}${path}').then(async (r) => [r.status, await r.text()])`);
  const rejection = await read('/api/v1/node');
  expect(rejection).toEqual([403, expect.stringContaining('is not allowed')]);
  expect(await read('/no/such/path')).toEqual(rejection);
  const put = `fetch('${node.url}/api/v1/log-level', { method: 'PUT' }).then(() => 'sent', () => 'blocked')`;
  expect(await page.evaluate(put)).toBe('blocked');

  await node.kill('SIGTERM');
  expect(node.log.filter((line) => line.includes(`--origins ${origin}`))).toHaveLength(1);
});

test('a node that is down is not reported as a rejection', async () => {
  expect(await connectFromPage(`127.0.0.1:${await freePort()}`, 500)).toMatchObject({
    code: 'connection-failed',
    retriable: true,
  });
});
