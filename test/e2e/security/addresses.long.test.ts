// One address takes all that it can from the HTTP server.

import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { getFrom, socketFrom, tlsFrom, upgradeHeaders } from '../../support/security/from-address.js';
import { connectAsAdmin, initSecure, startInitialized } from '../../support/security/init.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const [attacker, other, proxy] = ['127.0.8.1', '127.0.8.2', '127.0.9.1'];
const start = async (options: string) => startNode(join(await newDirectory(), 'data'), options.split(' '));

async function statusesOf(count: number, get: () => ReturnType<typeof getFrom>): Promise<readonly number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) statuses.push((await get()).status);
  return statuses;
}

test('the limit counts plain HTTP connections, WebSockets and forwarded clients', async () => {
  const { url } = await start(`--connections-per-address-max 4 --trusted-proxies ${proxy}`);
  expect(await statusesOf(2, () => getFrom(attacker, `${url}/healthz`))).toEqual([200, 200]);
  expect(await statusesOf(3, () => getFrom(attacker, `${url}/v1`, upgradeHeaders))).toEqual([101, 101, 0]);
  const forwarded = { ...upgradeHeaders, 'x-forwarded-for': [other, '192.0.2.1'] };
  expect(await statusesOf(5, () => getFrom(proxy, `${url}/v1`, forwarded))).toEqual([101, 101, 101, 101, 503]);
  expect(await statusesOf(6, () => getFrom(proxy, `${url}/healthz`, { 'x-forwarded-for': other }))).not.toContain(503);
  expect((await getFrom(proxy, `${url}/healthz`, { 'x-forwarded-for': attacker })).status).toBe(503);
  expect((await getFrom(other, `${url}/healthz`)).status).toBe(200);
});

const floods = {
  'idle HTTP connections': 'GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n',
  'unfinished heads': 'GET /healthz HTTP/1.1\r\nhost: 127.0',
  'unfinished bodies': `POST /api/v1/topics HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 99999\r\n\r\n${'x'.repeat(32_000)}`,
};

// The node has one shard, because each data thread has pools of its own.
test.each(Object.entries(floods))('without a limit, 1,200 %s of one address leave room for another', async (_, bytes) => {
  const { url } = await start('--shards 1 --memory 256MiB');
  for (let index = 0; index < 1200; index++) (await socketFrom(attacker, url)).write(bytes);
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ records: [{ value: 'x'.repeat(100_000) }] });
  expect((await fetch(`${url}/api/v1/topics/orders/records`, { method: 'POST', headers, body })).status).toBe(200);
  expect((await getFrom(other, `${url}/metrics`)).status).toBe(200);
});

test('with the defaults of init, silent connections and HTTP connections of one address leave room for others', async () => {
  const directory = join(await newDirectory(), 'node');
  await initSecure(directory, '--host', await reserveHost(), '--kafka-port', '19112', '--gateway-port', '19212');
  const node = await startInitialized(directory, '--shards', '1');
  const inBatches = async (count: number, open: () => Promise<unknown>) => {
    for (let opened = 0; opened < count; opened += 100) await Promise.all(Array.from({ length: 100 }, open));
  };
  await inBatches(1100, async () => (await tlsFrom(attacker, node.url)).write(floods['idle HTTP connections']));
  for (const url of [node.url, node.kafka]) await inBatches(1200, () => socketFrom(attacker, url));
  expect((await getFrom(other, `${node.url}/readyz`)).status).toBe(200);
  expect((await getFrom(other, `${node.url}/v1`, upgradeHeaders)).status).toBe(101);
  (await connectAsAdmin(node, directory)).close();
}, 180_000);
