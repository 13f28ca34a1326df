import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { schemaRegistry } from '@millrace/client/registry';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { rest, tokenFor, userAuth } from '../../support/security/web-clients.js';
import { launch } from './chromium.js';
import { connected, createTopic } from './console-page.js';

removeDirectoriesAfterwards();

let browser: Browser;
let node: RunningNode;

beforeAll(async () => {
  [browser, node] = await Promise.all([launch(), startSecuredNode()]);
}, 60_000);

afterAll(async () => {
  await browser?.close();
  killAll();
});

async function openLogin(): Promise<Page> {
  const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
  await page.goto(node.url);
  await page.getByRole('heading', { name: 'Log in to Millrace' }).waitFor();
  return page;
}

async function submitLogin(page: Page, username: string, secret = password): Promise<void> {
  await page.getByLabel('Username').fill(username);
  await page.getByLabel('Password').fill(secret);
  await page.getByRole('button', { name: 'Log in' }).click();
}

test('the console asks for a login, keeps it across a reload, puts no secret in a URL or cookie, and logs out', async () => {
  const page = await openLogin();
  const urls: string[] = [];
  page.on('request', (request) => urls.push(request.url()));
  page.on('websocket', (socket) => urls.push(socket.url()));
  await submitLogin(page, 'admin', 'wrong');
  await page.getByRole('alert').waitFor();
  await submitLogin(page, 'admin');
  await connected(page).waitFor();
  await createTopic(page, 'prices');
  await page.reload();
  await connected(page).waitFor();
  expect(urls.filter((url) => url.includes('?'))).toEqual([]);
  expect(await page.context().cookies()).toEqual([]);
  expect(await page.evaluate('JSON.stringify([sessionStorage, localStorage])')).not.toContain(password);
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('Username').waitFor();
  expect(await page.evaluate('sessionStorage.length')).toBe(0);
});

test('a page on another site cannot use the login of the same browser', async () => {
  const page = await openLogin();
  await submitLogin(page, 'admin');
  await connected(page).waitFor();
  // Another port of the same host would get the console's cookies, if it had any.
  const form = `<form method="post" action="${node.url}/api/v1/topics" enctype="text/plain">
    <button name='{"name":"forged","configs":{"a":"' value='"}}'>Forge</button></form>`;
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end(form));
  await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void site.close());
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
  const forged = page.waitForResponse(`${node.url}/api/v1/topics`);
  await page.getByRole('button', { name: 'Forge' }).click();
  expect((await forged).status()).toBe(403);
  await page.waitForURL(`${node.url}/api/v1/topics`);
  // A navigation has no Origin header, so only the lack of credentials stops it.
  expect((await page.goto(`${node.url}/api/v1/topics`))?.status()).toBe(401);
  expect(await rest(node.url, userAuth('admin'), 'GET /api/v1/topics/forged')).toMatchObject({ status: 404 });
});

test('a token can be used to log in, and the login page returns when it expires', async () => {
  const page = await openLogin();
  await page.getByRole('button', { name: 'Use a token instead' }).click();
  await page.getByLabel('Token').fill((await tokenFor(node.url, userAuth('alice'), { lifetimeMs: 8_000 })).token);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('link', { name: 'Node', exact: true }).click();
  await page.getByRole('heading', { name: 'Not authorized' }).waitFor();
  await page.getByText('Your session has ended').waitFor();
});

test('the Node and Cluster pages keep naming the missing permission, and ask only once', async () => {
  const page = await openLogin();
  const denied: string[] = [];
  page.on('response', (response) => void (response.status() === 403 && denied.push(new URL(response.url()).pathname)));
  await submitLogin(page, 'alice');
  await connected(page).waitFor();
  // One poll per second, so the first requests' timeouts have fired after these.
  for (let polls = 0; polls < 7; polls += 1) await page.waitForResponse(`${node.url}/readyz`);
  for (const name of ['Node', 'Cluster']) {
    await page.getByRole('link', { name, exact: true }).click();
    expect(await page.getByRole('alert').textContent()).toContain('needs the describe permission on the cluster');
  }
  expect(denied.sort()).toEqual(['/api/v1/cluster', '/api/v1/cluster/health', '/api/v1/node']);
});

test('the console rejects an ACL that can never match, and warns of an unknown user', async () => {
  const page = await openLogin();
  await submitLogin(page, 'admin');
  await page.getByRole('link', { name: 'ACLs' }).click();
  await page.getByRole('button', { name: 'Create ACL' }).click();
  const dialog = page.getByRole('dialog');
  for (const [principal, topic, message] of [
    ['user:alice', 'secrets', 'use User:alice'],
    ['alice', 'sec*', 'use "sec" and the pattern "prefixed"'],
    ['alicee', 'secrets', 'there is no user alicee'],
  ] as const) {
    await dialog.getByLabel('Principal').fill(principal);
    await dialog.getByLabel('Resource name').fill(topic);
    await dialog.getByRole('button', { name: 'Create', exact: true }).click();
    await page.getByRole('alert').filter({ hasText: message }).waitFor();
  }
  await dialog.waitFor({ state: 'detached' });
  expect(await page.getByRole('cell', { name: /^sec/ }).allTextContents()).toEqual(['secrets']);
});

test('users and ACLs that are created and deleted in the console take effect', async () => {
  const page = await openLogin();
  await submitLogin(page, 'admin');
  const dialog = page.getByRole('dialog');
  const submit = async (name: string) => {
    await dialog.getByRole('button', { name, exact: true }).click();
    await dialog.waitFor({ state: 'detached' });
  };
  const statusOfWrite = async () =>
    (await rest(node.url, userAuth('carol'), 'POST /api/v1/topics/shop.orders/records', { records: [{ value: 'a' }] })).status;
  await rest(node.url, userAuth('admin'), 'POST /api/v1/topics', { name: 'shop.orders' });
  await page.getByRole('link', { name: 'Users' }).click();
  await page.getByRole('button', { name: 'Create user' }).click();
  await dialog.getByLabel('Name').fill('carol');
  await dialog.getByLabel('Password').fill(password);
  await submit('Create');
  expect(await statusOfWrite()).toBe(403);

  await page.getByRole('link', { name: 'ACLs' }).click();
  for (const operation of ['read', 'write']) {
    await page.getByRole('button', { name: 'Create ACL' }).click();
    await dialog.getByLabel('Principal').fill('carol');
    await dialog.getByLabel('Operation').selectOption(operation);
    await dialog.getByLabel('Resource name').fill('shop.');
    await dialog.getByLabel('Pattern').selectOption('prefixed');
    await submit('Create');
  }
  expect(await statusOfWrite()).toBe(200);
  await page.getByRole('button', { name: 'Delete allow User:carol write on topics starting with shop.' }).click();
  await submit('Delete');
  expect(await statusOfWrite()).toBe(403);
  expect(await page.getByRole('cell', { name: 'User:carol', exact: true }).count()).toBe(1);

  await page.getByRole('link', { name: 'Users' }).click();
  expect(await page.getByRole('button', { name: 'Delete admin' }).isDisabled()).toBe(true);
  await page.getByRole('button', { name: 'Delete carol' }).click();
  await submit('Delete');
  expect(await statusOfWrite()).toBe(401);
});

test('quotas are listed, set and deleted in the console, and an invalid limit changes nothing', async () => {
  const page = await openLogin();
  await submitLogin(page, 'admin');
  const dialog = page.getByRole('dialog');
  const stored = async () => (await rest(node.url, userAuth('admin'), 'GET /api/v1/quotas')).body;
  const submit = async (quota: string, fields: Readonly<Record<string, string>>) => {
    await dialog.getByLabel(/^Quota/).selectOption(quota);
    for (const [label, text] of Object.entries(fields)) await dialog.getByRole('textbox', { name: label }).fill(text);
    await dialog.getByRole('button', { name: 'Set', exact: true }).click();
  };
  const set = async (quota: string, fields: Readonly<Record<string, string>>) => {
    await page.getByRole('button', { name: 'Set quota' }).click();
    await submit(quota, fields);
    await dialog.waitFor({ state: 'detached' });
  };
  await page.getByRole('link', { name: 'Quotas' }).click();
  await set('producer_byte_rate', { User: 'bob', Limit: '1MiB' });
  await set('producer_byte_rate', { User: 'bob', Limit: '2 MiB' });
  await set('request_percentage', { User: 'bob', Limit: '12.5' });
  await set('max_connections', { User: '<default>', 'Client id': 'shop', Limit: '3' });
  await set('connection_creation_rate', { 'IP address': '192.0.2.1', Limit: '5' });
  const cells = page.getByRole('row').filter({ hasText: 'producer_byte_rate' }).getByRole('cell');
  expect(await cells.allTextContents()).toEqual(['bob', '–', '–', 'producer_byte_rate', '2 MiB/s', 'Delete']);

  await page.getByRole('button', { name: 'Set quota' }).click();
  for (const [Limit, problem] of [
    ['fast', 'not a number'],
    ['0', 'must be greater than 0'],
  ] as const) {
    await submit('producer_byte_rate', { User: 'bob', Limit });
    await dialog.getByRole('alert').filter({ hasText: problem }).waitFor();
  }
  await dialog.getByRole('button', { name: 'Cancel' }).click();

  await page.getByRole('button', { name: 'Delete request_percentage of user bob' }).click();
  await dialog.getByRole('button', { name: 'Delete', exact: true }).click();
  await dialog.waitFor({ state: 'detached' });
  expect(await stored()).toEqual({
    quotas: [
      { entity: { ip: '192.0.2.1' }, values: { connection_creation_rate: 5 } },
      { entity: { user: 'bob' }, values: { producer_byte_rate: 2 << 20 } },
      { entity: { user: null, clientId: 'shop' }, values: { max_connections: 3 } },
    ],
  });
});

test('the Schemas page uses the login, and lists only the subjects that the user may describe', async () => {
  const registry = schemaRegistry(node.url, { auth: { username: 'admin', password } });
  await registry.register('salaries-value', { type: 'AVRO', schema: '"int"' });
  for (const [user, text] of [
    ['admin', 'salaries-value'],
    ['alice', 'No schemas yet'],
  ] as const) {
    const page = await openLogin();
    await submitLogin(page, user);
    await page.getByRole('link', { name: 'Schemas', exact: true }).click();
    await page.getByText(text).waitFor();
  }
});
