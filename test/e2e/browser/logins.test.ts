// Follows docs/logins.md with a real OpenID provider.

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Client, connect, defineTopic } from '@millrace/client';
import { build } from 'esbuild';
import Provider from 'oidc-provider';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { blocksOf, runInShell } from '../../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';
import { launch } from './chromium.js';

const [carts, tasks] = [defineTopic('carts', { kind: 'state' }), defineTopic('tasks', { kind: 'state' })];
const teams: Record<string, readonly string[]> = { ann: ['red'], admin: ['blue'] };
const patience = { timeout: 60_000 };
const [site, identity] = [createServer(), createServer()];
let [origin, issuer, directory] = ['', '', ''];
let browser: Browser;
let node: RunningNode;
let backend: Client;

const urlOf = (server: Server) =>
  once(server.listen(0, '127.0.0.1'), 'listening').then(() => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);

const block = (heading: string, language: string, index = 0) =>
  blocksOf(heading, 'docs/logins.md', language)
    [index]?.replace('https://id.example', issuer)
    .replace('wss://broker.example:9080', node.gateway) ?? expect.unreachable();

async function type(...lines: string[]): Promise<string> {
  const setUp = [
    `set -e; export MILLRACE_BOOTSTRAP=${node.gateway} MILLRACE_USER=admin MILLRACE_PASSWORD='${password}'`,
    `millrace() { "${process.execPath}" "${join(root, 'dist/cli/main.js')}" "$@"; }`,
  ];
  const { code, stdout, stderr } = await runInShell(directory, [...setUp, ...lines]);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

async function bundle(contents: string, platform: 'browser' | 'node'): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: root },
    bundle: true,
    format: 'esm',
    platform,
    write: false,
  });
  return outputFiles[0]?.text ?? '';
}

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  [origin, issuer, directory] = await Promise.all([urlOf(site), urlOf(identity), newDirectory()]);
  [browser, node] = await Promise.all([launch(), startSecuredNode(['--shards', '1', '--origins', origin])]);
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  for (const topic of [carts, tasks]) await backend.admin.ensureTopic(topic);
  for (const key of ['red/1', 'blue/1']) await backend.update(tasks, key, () => 'open');
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'shop',
        redirect_uris: [origin],
        token_endpoint_auth_method: 'none',
        grant_types: ['authorization_code', 'refresh_token'],
      },
    ],
    clientBasedCORS: () => true,
    issueRefreshToken: () => true,
    extraTokenClaims: (_, token) => ({ teams: teams[Object(token).accountId] }),
    features: {
      resourceIndicators: {
        defaultResource: () => origin,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: 'openid', audience: 'shop', accessTokenFormat: 'jwt' }),
      },
    },
  });
  identity.on('request', provider.callback());
  const script = await bundle(block('Log in from the page', 'js'), 'browser');
  site.on('request', ({ url }, response) => {
    if (url === '/page.js') response.setHeader('content-type', 'text/javascript').end(script);
    else
      response.setHeader('content-type', 'text/html').end('<!doctype html><body><script type="module" src="/page.js"></script>');
  });
  return async () => {
    await Promise.all([browser.close(), backend.destroy()]);
    for (const server of [site, identity]) server.close().closeAllConnections();
  };
}, 120_000);

test("users log in at the provider, and each page shows its user's teams as they change", { timeout: 200_000 }, async () => {
  await type(block('Set the rules', 'sh'));
  const logIn = async (name: string) => {
    const page = await (await browser.newContext()).newPage();
    // The provider's own pages name a web font.
    await page.route(/^https:/, (route) => route.abort());
    await page.goto(origin, { waitUntil: 'commit' });
    await page.locator('[name=login]').fill(name);
    await page.locator('[name=password]').fill('any');
    await page.getByRole('button', { name: 'Sign-in' }).click();
    await page.getByRole('button', { name: 'Continue' }).click();
    return { page, shows: (keys: string) => expect.poll(() => page.locator('body').textContent(), patience).toBe(keys) };
  };
  const ann = await logIn('ann');
  await ann.shows('red/1');
  await (await logIn('admin')).shows('blue/1');
  expect((await backend.get(carts, 'ann/lamp'))?.value).toBe(1);

  for (const [now, keys] of [
    [['red', 'blue'], 'blue/1 red/1'],
    [['blue'], 'blue/1'],
  ] as const) {
    teams['ann'] = now;
    await ann.page.evaluate("dispatchEvent(new Event('focus'))");
    await ann.shows(keys);
  }
  const token = await ann.page.evaluate(
    "JSON.parse(Object.values(sessionStorage).find((each) => each.includes('access_token'))).access_token",
  );
  expect(await type(`TOKEN=${token}`, block('Log in from the page', 'sh'))).toContain('It may read topic tasks: blue/….');
});

test('a backend signs a token itself, which the CLI explains and revokes', async () => {
  await type(block('Sign tokens in your backend', 'sh'));
  const code = `${block('Sign tokens in your backend', 'js')}\nconsole.log(await tokenFor('bob', ['red']));`;
  writeFileSync(join(directory, 'sign.mjs'), await bundle(code, 'node'));
  expect(await type('node sign.mjs > token', 'millrace token explain < token')).toContain('It may read topic tasks: red/….');
  expect(await type('millrace visitor list')).toContain('own: for tokens of my-backend\n  read tasks: {teams}/…');
  expect(await type('millrace token revoke --subject bob', '! millrace token explain < token')).toMatch(
    /Visitor:own.*was revoked/s,
  );
  expect(await type('millrace visitor delete own', '! millrace token explain < token')).toContain('no rule set');
});
