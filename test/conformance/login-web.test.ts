import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { launch, trusting } from '../e2e/browser/chromium.js';
import { TestAuthority } from '../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { httpServerName } from '../support/gateway/http-server.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { aclOf, fieldsIn, setAcls } from '../support/security/kafka-acls.js';
import { connectAs, startSecuredNode } from '../support/security/secured-node.js';
import { batchWith, errorNamesIn, logIn, rest, userAuth } from '../support/security/web-clients.js';
import { type IdentityProvider, startIdentityProvider } from './identity-provider.js';

// Tokens of a real OpenID Connect provider over WebSocket and HTTP, and in Chromium.

removeDirectoriesAfterwards();
afterAll(killDrivers);
afterAll(killAll);

const authority = new TestAuthority();
const identity = authority.issue();
/** An application's site, which has another origin than the node. */
const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<title>Prices</title>'));
let origin: string;
let provider: IdentityProvider;

beforeAll(async () => {
  await once(site.listen(0, '127.0.0.1'), 'listening');
  origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  provider = await startIdentityProvider();
  return () => void site.close();
});

describe(httpServerName, () => {
  let node: RunningNode;
  const tokenOf = async (clientId: string) => ({ token: await provider.tokenOf(clientId) });
  const write = (value: string) =>
    rest(node.url, userAuth('admin'), 'POST /api/v1/topics/prices/records', { records: [{ value }] });

  beforeAll(async () => {
    const gateway = ['--gateway', '127.0.0.1:0,https://127.0.0.1:0', '--origins', origin];
    node = await startSecuredNode([...gateway, ...authority.writeFiles(await newDirectory(), identity), ...provider.options]);
    const readers = ['User:erin', 'User:page'].map((principal) => aclOf('topic', 'prices', 'read', { principal }));
    await setAcls(await connectAs(node.kafka, 'admin'), readers);
    await write('first');
    return () => node.kill('SIGTERM');
  });

  test("a provider's token has its subject's access over WebSocket and HTTP, and one for another audience has none", async () => {
    const [erin, wrongAudience] = [await tokenOf('erin'), await tokenOf('other-app')];
    const client = await logIn(node.gateway, erin);
    expect(fieldsIn(client.messages, /^principal$/)).toEqual(['User:erin']);
    expect(errorNamesIn(await client.request({ fetch: { topic: 'prices', offset: 0 } }))).toEqual([]);
    expect(errorNamesIn(await client.produce('prices', batchWith('forged')))).toEqual(['topic-authorization-failed']);
    expect((await logIn(node.gateway, wrongAudience)).closed?.code).toBe(4115);
    const read = 'GET /api/v1/topics/prices/partitions/0/records?offset=0';
    const responses = [
      await rest(node.url, erin, read),
      await rest(node.url, erin, 'DELETE /api/v1/topics/prices'),
      await rest(node.url, wrongAudience, read),
    ];
    expect(responses.map(({ status }) => status)).toEqual([200, 403, 401]);
    expect(node.log.join('\n')).not.toContain('eyJ');
  });

  test("a page in Chromium replaces the provider's tokens on one wss connection, and one that is not replaced expires", async () => {
    const browser = await launch([trusting(identity.cert)]);
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const sockets: string[] = [];
    page.on('websocket', (socket) => sockets.push(socket.url()));
    await page.goto(origin);
    const https = node.urls[1] ?? '';
    await page.evaluate(`import('${https}/sdk.js').then(async ({ connect, text }) => {
      const token = async () => {
        const headers = { authorization: 'Basic ' + btoa('page:any') };
        const body = new URLSearchParams({ grant_type: 'client_credentials' });
        return (await (await fetch('${provider.tokenUrl}', { method: 'POST', headers, body })).json()).access_token;
      };
      const client = await connect('${https}', { auth: { token } });
      const consumer = client.consumer({ topics: ['prices'], from: 'beginning', valueDeserializer: text.deserialize });
      globalThis.records = consumer[Symbol.asyncIterator]();
    })`);
    const nextValue = () => page.evaluate('records.next().then(({ value }) => value.value)');
    expect(await nextValue()).toBe('first');
    // This token is newer than the page's first one, so that one has expired too when this connection closes.
    const fixed = await logIn(node.gateway, await tokenOf('page'));
    await fixed.until(() => fixed.closed?.code === 4116);
    await write('later');
    expect(await nextValue()).toBe('later');
    expect(sockets).toEqual([`${https.replace('https', 'wss')}/v1`]);
  });
});
