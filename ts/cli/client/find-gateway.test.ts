import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Address } from '@millrace/common/quantities';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findGateway } from './find-gateway.js';

const dead = { host: '127.0.0.1', port: 1 };

function node(state: 'healthy' | 'isolated' | 'frozen'): Promise<Address> {
  return serve((_, response) => {
    if (state !== 'frozen') response.end(JSON.stringify({ mustLogIn: false, isIsolated: state === 'isolated' }));
  });
}

async function serve(listener: RequestListener): Promise<Address> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
}

test('passes over dead, frozen and isolated nodes', async () => {
  const addresses = [dead, await node('frozen'), await node('isolated'), await node('healthy')];
  expect(await findGateway(addresses)).toBe(addresses[3]);
});

test('settles for an isolated node, and otherwise says why each address failed', async () => {
  const isolated = await node('isolated');
  const onIsolated = vi.fn();
  expect(await findGateway([isolated, dead], onIsolated)).toBe(isolated);
  expect(onIsolated).toHaveBeenCalledWith(isolated);
  const refused = { kind: 'unreachable', code: 'ECONNREFUSED' };
  expect(await findGateway([dead, { ...dead }])).toEqual([
    [dead, refused],
    [dead, refused],
  ]);
});

test('a node that does not respond in time is not taken for a foreign service', async () => {
  const address = await node('frozen');
  expect(await findGateway([address])).toEqual([[address, { kind: 'silent' }]]);
}, 15_000);

test.each([
  ['application/json', '{"error":{"message":"no controller"}}', 'no controller'],
  ['text/plain', 'starting\n', 'starting'],
  ['text/html', '<h1>No backend</h1>', 'it, or a proxy in front of it, responded with HTTP 503'],
])('a 503 with %s is an outage, and not a foreign web server', async (type, body, text) => {
  const address = await serve((_, response) => response.writeHead(503, { 'content-type': type }).end(body));
  expect(await findGateway([address])).toEqual([[address, { kind: 'unavailable', text, hasStatus: false }]]);
});
