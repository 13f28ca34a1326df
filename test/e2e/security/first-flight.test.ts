import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect as connectTcp } from 'node:net';
import { connect } from '@millrace/client';
import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import { protocolsWith } from '@millrace/protocol/websocket';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { startFlightLimit } from '../../support/flight-limit.js';
import { Client } from '../../support/gateway/client.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { batchWith, dial, helloWith, logIn, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const authority = new TestAuthority();
let node: RunningNode;
let token: string;
const port = () => Number(new URL(node.url).port);
const bodiesOf = ({ messages }: Client) => messages.map(({ body }) => body);

beforeAll(async () => {
  node = await startSecuredNode([...authority.writeFiles(await newDirectory()), '--gateway', '127.0.0.1:0,https://127.0.0.1:0']);
  await rest(node.url, userAuth('admin'), 'POST /api/v1/topics/prices/records', { records: [{ value: 'first' }] });
  ({ token } = await tokenFor(node.url, userAuth('admin'), { subject: 'ann', readTopics: ['prices'] }));
});

async function upgradeWith(first: Uint8Array): Promise<Client> {
  const client = new Client(port(), { protocol: protocolsWith(first) });
  const [response] = await once(client.socket, 'upgrade');
  expect(response.headers['sec-websocket-protocol']).toBe('millrace.v1');
  await client.until(() => client.closed !== undefined || bodiesOf(client).includes('welcome'));
  return client;
}

test.for(['X25519:P-256:P-384', 'P-256:P-384', 'P-384:X25519'])(
  'a client that offers %s gets its first choice, and is logged in after three round trips',
  async (ecdhCurve) => {
    const relay = await startFlightLimit(new URL(node.urls[1] ?? '').host);
    relay.roundTripsMax = 3;
    const protocol = protocolsWith(encodeClientMessage({ requestId: 1, ...helloWith({ token }) }));
    const client = new Client(Number(relay.address.split(':')[1]), { protocol, tls: { ca: authority.ca, ecdhCurve } });
    await client.until(() => client.messages.length > 0);
    expect(bodiesOf(client)).toEqual(['welcome']);
  },
);

test('a Hello in the upgrade request has the same outcomes as one in a message', async () => {
  for (const auth of [{ token }, { token: `${token}x` }, undefined]) {
    const early = await upgradeWith(encodeClientMessage({ requestId: 1, ...helloWith(auth) }));
    const late = await logIn(node.gateway, auth);
    expect([bodiesOf(early), early.closed]).toEqual([bodiesOf(late), late.closed]);
  }
  expect((await upgradeWith(Uint8Array.of(0xff))).closed?.reason).toBe('malformed');
  expect((await upgradeWith(encodeClientMessage({ requestId: 1, ping: {} }))).closed?.reason).toBe('unexpected-message');
  const twice = await upgradeWith(encodeClientMessage({ requestId: 1, ...helloWith({ token }) }));
  void twice.request(helloWith({ token }));
  await twice.until(() => twice.closed !== undefined);
  expect(twice.closed?.reason).toBe('unexpected-message');
  expect(node.log.join()).not.toMatch(/millrace\.hello|eyJ/);
});

test('requests right behind Hello start in order after the login, under the limits of a logged-in client', async () => {
  const client = await dial(node.gateway);
  void client.request(helloWith(userAuth('admin')));
  const results = await Promise.all(['a', 'b'.repeat(200_000), 'c'].map((value) => client.produce('prices', batchWith(value))));
  expect(results.map((result) => result?.baseOffset)).toEqual([1, 2, 3]);
  expect(bodiesOf(client)[0]).toBe('welcome');
});

test('the SDK keeps a password out of the upgrade request, and a token too after a proxy has rejected it there', async () => {
  const offers: string[] = [];
  const proxy = createServer().on('upgrade', ({ rawHeaders, headers }, socket) => {
    offers.push(headers['sec-websocket-protocol'] ?? '');
    socket.on('error', () => undefined);
    if (offers.at(-1) !== 'millrace.v1') return void socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
    const upstream = connectTcp(port(), '127.0.0.1').on('error', () => undefined);
    upstream.write(`GET /v1 HTTP/1.1\r\n${rawHeaders.map((text, at) => text + (at % 2 === 0 ? ': ' : '\r\n')).join('')}\r\n`);
    socket.pipe(upstream).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  for (const auth of [{ username: 'admin', password }, { token }]) (await connect(address, { auth })).destroy();
  expect(offers).toEqual(['millrace.v1', expect.stringContaining('millrace.hello.'), 'millrace.v1']);
});
