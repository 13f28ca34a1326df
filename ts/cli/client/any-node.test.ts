import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { requestAnyNode } from './any-node.js';

const request = { method: 'GET', path: '/' } as const;

async function gateway(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
}

const responding = (status: number, body: object) =>
  gateway((_, response) => response.writeHead(status).end(JSON.stringify(body)));

test('a request passes over a node that has died and one that has no controller', async () => {
  const dead = await gateway(({ socket }) => socket.destroy());
  const isolated = await responding(503, { error: { name: 'no-controller', message: 'no controller' } });
  expect(await requestAnyNode([dead, isolated, await responding(200, { isRunning: true })], request)).toEqual({
    isRunning: true,
  });
});

test('a denied request is not sent to another node', async () => {
  const denying = await responding(403, { error: { name: 'cluster-authorization-failed', message: 'denied' } });
  await expect(requestAnyNode([denying, await responding(200, {})], request)).rejects.toThrow('denied');
});
