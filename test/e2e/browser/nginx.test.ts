import { spawn } from 'node:child_process';
import dns from 'node:dns';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, type ConnectOptions, connect, text } from '@millrace/client';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { initSecureCluster } from '../../support/security/init.js';
import { launch, trusting } from './chromium.js';

// The nginx recipe of the docs, in front of three secured nodes. Only its addresses and file names are replaced.

removeDirectoriesAfterwards();
afterAll(killAll);

const guide = readFileSync(new URL('../../../docs/operating/public-gateway.md', import.meta.url), 'utf8');
const recipe = /```nginx\n(.*?)```/s.exec(guide)?.[1] ?? '';
const server = recipe.slice(recipe.indexOf('server {'));
/** Further servers, by their ports. All but the first have a mistake. */
const variants = {
  19444: server.replace('location /millrace/', 'location /'),
  19445: server.replace('Host $http_host', 'Host millrace'),
  19446: server.replace('$millrace_uri', ''),
  19447: server.replace('proxy_set_header Upgrade $http_upgrade;', ''),
  19448: server.replace('Host $http_host', 'Host localhost'),
};
const site = 'https://app.example:19443';
const patience = { timeout: 25_000 };
const authority = new TestAuthority();
const nodes = new Map<number, RunningNode>();
let cluster: Awaited<ReturnType<typeof initSecureCluster>>;
let backend: Client;
let token: string;
let page: Page;

async function start(nodeId: number): Promise<void> {
  const listeners = ['--gateway', `https://${cluster.gatewayOf(nodeId)}`, '--kafka', `SASL_SSL://${cluster.kafkaOf(nodeId)}`];
  nodes.set(nodeId, await cluster.start(nodeId, ...listeners, '--trusted-proxies', '127.0.0.1'));
}

beforeAll(async () => {
  cluster = await initSecureCluster([1, 2, 3], ['app.example']);
  const directory = await newDirectory();
  const identity = authority.issue({ hosts: ['app.example'] });
  const servers = Object.entries(variants).map(([port, each]) => each.replace('listen 443', `listen ${cluster.host}:${port}`));
  const config = [recipe.replace('listen 443', `listen ${cluster.host}:19443`), ...servers]
    .join('\n')
    .replace(/10\.0\.0\.(\d):9080/g, (_, nodeId) => cluster.gatewayOf(Number(nodeId)))
    .replaceAll('/etc/nginx/', `${directory}/`);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`).join(' ');
  const files = {
    'app.example.pem': identity.cert,
    'app.example.key': identity.key,
    'millrace-ca.pem': cluster.ca,
    'index.html': '<!doctype html>',
    'nginx.conf': `daemon off; master_process off; pid pid; events {} http { access_log off; root .; ${temporary}\n${config}}`,
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
  const nginx = spawn('nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'], {
    env: { PATH: `${process.env['PATH']}:/usr/sbin` },
    stdio: 'inherit',
  });
  afterwards.push(() => nginx.kill('SIGKILL') && once(nginx, 'exit'));
  const lookup = dns.lookup as (name: string, ...rest: unknown[]) => void;
  const mockedLookup = vi
    .spyOn(dns, 'lookup')
    .mockImplementation(((name, ...rest) =>
      lookup(name === 'app.example' ? cluster.host : name, ...rest)) as typeof lookup as never);
  afterwards.push(() => mockedLookup.mockRestore());

  await Promise.all(cluster.nodeIds.map(start));
  backend = await cluster.connect([1, 2, 3]);
  afterwards.push(() => backend.destroy());
  await backend.admin.createTopic('prices', { partitions: 3, replicationFactor: 3 });
  ({ token } = await backend.admin.issueToken({ readTopics: ['prices'] }));
  const browser = await launch([trusting(identity.cert), `--host-resolver-rules=MAP app.example ${cluster.host}`]);
  afterwards.push(() => browser.close());
  page = await browser.newPage();
}, 120_000);

const afterwards: (() => unknown)[] = [];
afterAll(() => Promise.all(afterwards.map((end) => end())));

async function visit(address: string, options: ConnectOptions = {}): Promise<Client> {
  const client = await connect(address, { ssl: { ca: authority.ca }, auth: { token }, directConnections: false, ...options });
  onTestFinished(() => client.destroy());
  return client;
}

/** Runs `body` in a page of the site, with the SDK as `sdk` and the visitor's login as `auth`. */
async function inPage(body: string, origin = site): Promise<unknown> {
  await page.goto(`${origin}/index.html`);
  // The nodes let only the site's own pages load the SDK from them, so the test passes the file on.
  await page.route('**/copy.js', (route) => route.fulfill({ path: 'dist/sdk/browser/sdk.js' }));
  const path = origin === site ? '/millrace/sdk.js' : '/copy.js';
  return page.evaluate(`import('${path}').then(async (sdk) => { const auth = { token: '${token}' }; ${body} })`);
}

test('a page loads the SDK and a codec, and uses WebSocket and REST, under the prefix', async () => {
  await backend.producer({ compression: 'lz4' }).send({ topic: 'prices', key: 'a', value: 'x'.repeat(1000) });
  const found = await inPage(`
    const client = await sdk.connect('${site}/millrace', { auth });
    const headers = { authorization: 'Bearer ' + auth.token };
    const latest = await fetch('/millrace/api/v1/topics/prices/latest?key=a', { headers });
    // If nginx decoded the slash, this would be the same request.
    const encoded = await fetch('/millrace/api/v1/topics/prices%2Flatest?key=a', { headers });
    for await (const { value } of client.consumer({ topics: ['prices'], from: 'beginning' }))
      return [value.length, latest.status, encoded.ok];`);
  expect(found).toEqual([1000, 200, false]);
});

test('without a prefix, the gateway is the whole site', async () => {
  expect((await visit('https://app.example:19444')).clusterId).toBe(backend.clusterId);
});

test.each([
  ['Host', 19445, '/millrace', /Host "millrace" is not a known name.*--gateway-advertised/],
  ['prefix in the proxy', 19446, '/millrace', /no gateway is at this path/],
  ['prefix in the address', 19443, '/other', /other\/v1 responded with HTTP 404: no gateway is at this path/],
  ['Upgrade header', 19447, '/millrace', /pass on the Upgrade and Connection headers/],
])('a wrong %s is explained, in Node and in a page', async (_, port, path, explanation) => {
  const origin = `https://app.example:${port}`;
  const failure = `return sdk.connect('${origin}${path}', { auth, connectTimeoutMs: 2000 }).catch(({ message }) => message)`;
  await Promise.all([
    expect(visit(origin + path, { connectTimeoutMs: 2000 })).rejects.toThrow(explanation),
    expect(inPage(failure, origin)).resolves.toMatch(explanation),
  ]);
});

test("a page learns that a rewritten Host has made its origin foreign, and that another site's path is wrong", async () => {
  const failure = (address: string) =>
    inPage(`return sdk.connect('${address}', { auth, connectTimeoutMs: 2000 }).catch(String)`, 'https://app.example:19448');
  expect(await failure('https://app.example:19448/millrace')).toContain('--origins https://app.example:19448');
  expect(await failure(`${site}/other`)).toContain('responds, but not as a gateway');
});

test('a page and other visitors leave a frozen node, and are handed over in a rolling restart', {
  timeout: 180_000,
}, async () => {
  await inPage(`
    globalThis.client = await sdk.connect('/millrace', { auth });
    globalThis.table = client.table('prices', { valueDeserializer: sdk.text.deserialize });`);
  const visitors = await Promise.all(Array.from({ length: 9 }, () => visit(`${site}/millrace`)));
  const tables = visitors.map((client) => client.table('prices', { valueDeserializer: text.deserialize }));
  const expectCurrent = async (value: string) => {
    await backend.producer().send({ topic: 'prices', key: 'b', value });
    const seen = async () => [await page.evaluate("table.get('b')"), ...tables.map((table) => table.get('b'))];
    await expect.poll(seen, patience).toEqual(Array(10).fill(value));
  };
  await expectCurrent('before');

  const frozenId = Number(await page.evaluate('client.nodeId'));
  const { pid } = nodes.get(frozenId) as RunningNode;
  await freeze(pid);
  // A client that only waits for its ping to time out takes longer than this poll.
  const nodeIds = async () => [await page.evaluate('client.nodeId'), ...visitors.map(({ nodeId }) => nodeId)];
  await expect.poll(async () => (await nodeIds()).filter((id) => id === frozenId || id === undefined), patience).toEqual([]);
  await expectCurrent('frozen');
  process.kill(pid, 'SIGCONT');
  const fenced = async () => (await backend.admin.describeCluster()).nodes.filter(({ state }) => state !== 'active');
  await expect.poll(fenced, patience).toEqual([]);

  // In a handover, the new connection is open before the task that reported the loss has ended.
  const gaps: number[] = [];
  for (const [index, client] of visitors.entries())
    client.onConnectionChange(() => queueMicrotask(() => client.isConnected || gaps.push(index)));
  for (const nodeId of cluster.nodeIds) {
    expect(await nodes.get(nodeId)?.kill('SIGTERM')).toBe(0);
    await start(nodeId);
    await expectCurrent(`restarted ${nodeId}`);
  }
  expect(gaps).toEqual([]);
});
