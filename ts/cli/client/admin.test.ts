import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { adminAt, adminAtAny } from './admin.js';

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
  expect(await adminAtAny([dead, isolated, await responding(200, { isRunning: true })]).describeRebalance()).toEqual({
    isRunning: true,
  });
});

test('a denied request is not sent to another node', async () => {
  const denying = await responding(403, { error: { name: 'cluster-authorization-failed', message: 'denied' } });
  await expect(adminAtAny([denying, await responding(200, {})]).describeRebalance()).rejects.toThrow('denied');
});

test.each([
  [400, { error: { name: 'invalid-replication-factor', message: 'too many' } }, 'invalid-request', /^too many$/],
  [503, { error: { name: 'no-controller', message: 'none' } }, 'unknown-error', /^127.0.0.1:\d+ returned HTTP 503: none$/],
  [404, {}, 'unknown-error', /the node is older than this CLI$/],
])('the error for HTTP %i has no hint, and no code of a usage error', async (status, body, code, message) => {
  const failing = adminAt(await responding(status, body)).describeRebalance();
  await expect(failing).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
});
